package admin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"

	"raftmaster/fsm"
)

func expectDemand(t *testing.T, b *Backend, cores, memoryGiB float64) {
	t.Helper()
	reg := prometheus.NewPedanticRegistry()
	NewMetrics(reg, b)
	want := fmt.Sprintf("raftmaster_unmet_cores %g\nraftmaster_unmet_memory_bytes %g\n", cores, memoryGiB*(1<<30))
	got := ""
	for line := range strings.Lines(gather(t, reg)) {
		if strings.HasPrefix(line, "raftmaster_unmet_") {
			got += line
		}
	}
	assert.Equal(t, want, got)
}

func TestUnmetDemandOfApplications(t *testing.T) {
	for _, c := range []struct {
		name                            string
		executorCores, maxCores, target *int
		placed                          bool // the application has one executor with 2 cores
		cores, memoryGiB                float64
	}{
		{"whole executors up to the core limit", new(2), new(7), nil, false, 6, 3},
		{"partly served", new(2), new(7), nil, true, 4, 2},
		{"served", new(2), new(3), nil, true, 0, 0},
		{"executors of any size", nil, new(7), nil, true, 5, 1},
		{"no limit", new(2), nil, nil, false, 2, 1},
		{"no limit, running", new(2), nil, nil, true, 0, 0},
		{"dynamic allocation", new(2), nil, new(5), true, 8, 4},
		{"dynamic allocation, any size", nil, nil, new(5), false, 5, 5},
		{"dynamic allocation beyond the core limit", new(2), new(4), new(5), false, 4, 2},
		{"dynamic allocation, idle", new(2), nil, new(0), false, 0, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			w, meta := newWhyFixture(t), fsm.Meta{NowMillis: 600, Stamp: "20261130120001"}
			w.n.apply(t, fsm.FinishApplication{Meta: meta, AppID: w.app, State: fsm.AppFinished})
			app := w.n.apply(t, fsm.RegisterApplication{Meta: meta, Name: "a", Driver: fsm.Address{Host: "e", Port: 1},
				MaxCores: c.maxCores, DefaultCores: fsm.UnlimitedCores, InitialExecutorLimit: c.target,
				Payload: []byte{1}, DefaultProfile: fsm.Profile{Cores: c.executorCores, MemoryMB: 1024},
			}).(fsm.RegisterApplicationResult).AppID
			if c.placed {
				w.n.apply(t, fsm.PlaceExecutors{Meta: meta,
					Placements: []fsm.Placement{{AppID: app, WorkerID: "worker-1", Cores: 2, MemoryMB: 1024}}})
			}
			expectDemand(t, newBackend(w.n, w.local), c.cores, c.memoryGiB)
		})
	}
}

func TestUnmetDemandOfDrivers(t *testing.T) {
	w := newDriverFixture(t)
	w.submit()
	w.submit()
	w.placeDriver(w.id)
	expectDemand(t, w.backend(), 4, 2)
	w.maxDrivers = 2
	expectDemand(t, w.backend(), 2, 1)
}
