package fsm_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

// hostileName returns a name of 240 bytes.
func hostileName(kind string, n int) string {
	return fmt.Sprintf("%s%0*d", kind, 240-len(kind), n)
}

func hostileProfile(id, resources int) fsm.Profile {
	p := fsm.Profile{ID: id, Cores: ref(1), MemoryMB: 1}
	for i := range resources {
		p.Resources = append(p.Resources, fsm.ResourceAmount{Name: hostileName("r", i), Amount: 1})
	}
	return p
}

func hostileResources(names, addresses int) []fsm.Resource {
	var out []fsm.Resource
	for i := range names {
		r := fsm.Resource{Name: hostileName("r", i)}
		for j := range addresses {
			r.Addresses = append(r.Addresses, hostileName("a", j))
		}
		out = append(out, r)
	}
	return out
}

// The size of an application or worker is bounded, and a rejected command changes nothing.
func TestEntitiesAreBounded(t *testing.T) {
	m := machineOf(t, []fsm.Command{benchApp(1, 1, nil)})
	app := "app-20260102030405-0000"
	_, ok := m.View().Application(app)
	require.True(t, ok, "the application has an unexpected id")
	targets := func(profiles, resources int) fsm.SetTargets {
		c := fsm.SetTargets{AppID: app}
		for i := range profiles {
			c.Targets = append(c.Targets, fsm.ProfileTarget{Profile: hostileProfile(i+1, resources), Total: 1})
		}
		return c
	}
	big := benchWorker(1)
	big.Resources = hostileResources(1, 2000)
	many := benchWorker(2)
	many.Resources = hostileResources(1500, 1)
	for name, c := range map[string]struct {
		cmd     fsm.Command
		refused bool
	}{
		"64 resources":          {targets(1, fsm.MaxProfileResources), false},
		"65 resources":          {targets(1, fsm.MaxProfileResources+1), true},
		"255 more profiles":     {targets(fsm.MaxProfiles-1, 0), false},
		"256 more profiles":     {targets(fsm.MaxProfiles, 0), true},
		"more than 256 KiB":     {targets(20, fsm.MaxProfileResources), true},
		"4,096 profiles":        {targets(4096, 1), true},
		"worker with addresses": {big, true},
		"worker with resources": {many, true},
	} {
		t.Run(name, func(t *testing.T) {
			m := machineOf(t, []fsm.Command{benchApp(1, 1, nil)})
			before := m.View().Digest()
			err := m.Apply(m.View().Index()+1, 1, c.cmd).Err
			if !c.refused {
				require.NoError(t, err)
				return
			}
			require.ErrorIs(t, err, fsm.ErrTooLarge)
			assert.Equal(t, before, m.View().Digest(), "a refused command changed the state")
		})
	}
}

// hostileCommands generates commands with texts, lists and payloads of any size, valid or not. Core counts stay small,
// because the test is about the size of records, not their number.
type hostileCommands struct {
	t   *testing.T
	rng *rand.Rand
	m   *fsm.Machine
}

func (h *hostileCommands) text() string { return strings.Repeat("x", h.rng.IntN(fsm.MaxTextBytes+2)) }

func (h *hostileCommands) app() string {
	return fmt.Sprintf("app-20260102030405-%04d", h.rng.IntN(8))
}

func (h *hostileCommands) driver() string {
	return fmt.Sprintf("driver-20260102030405-%04d", h.rng.IntN(20))
}

func (h *hostileCommands) payload() []byte { return make([]byte, h.rng.IntN(fsm.MaxPayloadBytes+1)) }

func (h *hostileCommands) next(port int) fsm.Command {
	meta := fsm.Meta{Stamp: "20260102030405"}
	switch h.rng.IntN(12) {
	case 0:
		return fsm.RegisterApplication{Meta: meta, Name: h.text(), User: h.text(), UIURL: h.text(),
			Driver: fsm.Address{Host: "d", Port: port}, DefaultProfile: hostileProfile(0, h.rng.IntN(70)),
			Payload: h.payload()}
	case 1, 2:
		c := fsm.SetTargets{AppID: h.app()}
		for range h.rng.IntN(40) {
			c.Targets = append(c.Targets,
				fsm.ProfileTarget{Profile: hostileProfile(h.rng.IntN(400), h.rng.IntN(70)), Total: 50})
		}
		return c
	case 3, 4:
		id := h.rng.IntN(6)
		return fsm.RegisterWorker{ID: hostileName("w", id), Host: "h", Port: 1 + id,
			Address: fsm.Address{Host: "h", Port: 1 + id},
			Cores:   64, MemoryMB: 1 << 20, WebUIURL: h.text(),
			Resources: hostileResources(h.rng.IntN(70), 1+h.rng.IntN(20))}
	case 5, 6:
		return h.plan()
	case 7:
		return fsm.ExcludeWorker{
			AppID: h.app(), ExecID: -1, WorkerID: hostileName("w", h.rng.IntN(300)), Reason: h.text(),
		}
	case 8:
		return fsm.LeaderElected{NodeID: "n", Reason: h.text(),
			Settings: fsm.Settings{RetainedApplications: 4, RetainedDrivers: 4,
				RetainedExecutors: 10, LeaderHistory: 1 << 30}}
	case 9:
		return fsm.FinishApplication{AppID: h.app(), State: fsm.AppKilled, Reason: h.text()}
	case 10:
		return fsm.SubmitDriver{Meta: meta, Cores: 1, MainClass: h.text(), JarURL: h.text(),
			Name: h.text(), User: h.text(), Payload: h.payload(), Supervise: true,
			ResourceReqs: hostileProfile(0, h.rng.IntN(70)).Resources}
	}
	return h.driverCommand()
}

func (h *hostileCommands) plan() fsm.Command {
	plan := fsm.Plan(h.m.View(), fsm.PlanParams{})
	if plan.More && len(plan.Placements)+len(plan.Drivers) == 0 {
		h.t.Fatal("a single placement exceeds the command size")
	}
	var cmd fsm.Command = fsm.PlaceExecutors{Placements: plan.Placements}
	if len(plan.Drivers) > 0 {
		cmd = fsm.PlaceDrivers{Placements: plan.Drivers}
	}
	_, err := fsm.EncodeCommand(cmd)
	require.NoError(h.t, err)
	return cmd
}

func (h *hostileCommands) driverCommand() fsm.Command {
	d, ok := h.m.View().Driver(h.driver())
	switch {
	case !ok || d.WorkerID == "":
		return fsm.RequestKillDriver{DriverID: h.driver()}
	case h.rng.IntN(4) == 0:
		return fsm.RemoveWorker{ID: d.WorkerID, Reason: h.text()}
	}
	return fsm.DriverChanged{
		DriverID: d.ID, WorkerID: d.WorkerID, State: fsm.DriverStateFailed, Exception: h.text() + h.text(),
	}
}

// After any sequence of oversized commands, the state can still be written as a snapshot and restored.
func TestEveryAcceptedStateHasASnapshot(t *testing.T) {
	if testing.Short() {
		t.Skip("LEFT OUT under -short: a slow test")
	}
	t.Parallel()
	for seed := range uint64(3) {
		h := &hostileCommands{t: t, rng: rand.New(rand.NewPCG(seed, 7)), m: fsm.NewMachine()}
		m := h.m
		accepted, refused, drivers, executors := 0, 0, 0, 0
		for i := range uint64(400) {
			r := m.Apply(i+1, 1, h.next(1+int(i)))
			if r.Err != nil {
				refused++
				continue
			}
			accepted++
			switch placed := r.Value.(type) {
			case fsm.PlaceDriversResult:
				drivers += len(placed.Placed)
			case fsm.PlaceResult:
				executors += len(placed.Placed)
			}
		}
		require.GreaterOrEqual(t, accepted, 100, "accepted commands")
		require.GreaterOrEqual(t, refused, 10, "rejected commands")
		require.NotZero(t, drivers, "placed drivers")
		require.NotZero(t, executors, "placed executors")
		data := snapshotOf(t, m)
		restored, err := fsm.Restore(bytes.NewReader(data))
		require.NoError(t, err)
		assert.Equal(t, m.View().Digest(), restored.View().Digest(), "the restored state differs")
		assert.NoError(t, fsm.Check(restored.View()))
		t.Logf("%d accepted, %d refused, %d drivers and %d executors placed, %d bytes",
			accepted, refused, drivers, executors, len(data))
	}
}

// Excluding many workers does not grow an application's record without bound.
func TestExclusionsAreBounded(t *testing.T) {
	cmds := []fsm.Command{benchApp(1, 1, nil)}
	for i := range 1200 {
		w := benchWorker(i)
		w.ID = hostileName("w", i)
		cmds = append(cmds, w, fsm.ExcludeWorker{AppID: "app-20260102030405-0000", ExecID: -1, WorkerID: w.ID})
	}
	m := machineOf(t, cmds)
	a, _ := m.View().Application("app-20260102030405-0000")
	assert.InDelta(t, 1050, len(a.ExcludedWorkers), 50, "excluded workers")
}

// Values that end up in log lines and paths must not contain control characters.
func TestControlCharactersAreRefused(t *testing.T) {
	for name, change := range map[string]func(*fsm.RegisterWorker){
		"id": func(c *fsm.RegisterWorker) { c.ID += "\n" }, "host": func(c *fsm.RegisterWorker) { c.Host += "\r" },
		"RPC host": func(c *fsm.RegisterWorker) {
			c.Address.Host += "\x1b[1m"
		}, "URL": func(c *fsm.RegisterWorker) { c.WebUIURL += "\u0085" },
		"resource": func(c *fsm.RegisterWorker) {
			c.Resources = []fsm.Resource{{Name: "g\tpu", Addresses: []string{"0"}}}
		},
		"address": func(c *fsm.RegisterWorker) {
			c.Resources = []fsm.Resource{{Name: "gpu", Addresses: []string{"0\x7f"}}}
		},
	} {
		c := benchWorker(1)
		change(&c)
		assert.ErrorIs(t, fsm.NewMachine().Apply(1, 1, c).Err, fsm.ErrInvalidCommand, name)
	}
}

// Only the worker that runs an executor may report on it.
func TestReportFromOtherWorkerIsIgnored(t *testing.T) {
	m := machineOf(t, []fsm.Command{benchWorker(1), benchApp(1, 1, nil)})
	plan := fsm.Plan(m.View(), fsm.PlanParams{})
	require.NotEmpty(t, plan.Placements, "nothing was planned")
	index := m.View().Index()
	key := m.Apply(index+1, 1, fsm.PlaceExecutors{Placements: plan.Placements}).Value.(fsm.PlaceResult).Placed[0].Key
	for i, sender := range []string{"", "other-worker"} {
		r := m.Apply(index+2+uint64(i), 1, fsm.ExecutorChanged{
			AppID: key.AppID, ExecID: key.ExecID, WorkerID: sender, State: fsm.ExecutorExited,
		})
		_, alive := m.View().Executor(key)
		require.True(t, alive, "the report of %q was accepted", sender)
		assert.False(t, r.Value.(fsm.ExecutorChangedResult).Known, "the report of %q was accepted", sender)
		assert.Empty(t, r.Effects, "the report of %q was accepted", sender)
	}
}
