package fsm_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

// budgetMachine applies commands from one source.
type budgetMachine struct {
	*fsm.Machine
	t      *testing.T
	meta   fsm.Meta
	source string
}

func newBudgetMachine(t *testing.T, settings fsm.Settings) *budgetMachine {
	m := &budgetMachine{fsm.NewMachine(), t, fsm.Meta{NowMillis: 1, Stamp: "20260102030405"}, "192.0.2.1"}
	m.apply(fsm.LeaderElected{NodeID: "n", Settings: settings})
	return m
}

func (m *budgetMachine) apply(cmd fsm.Command) any {
	m.t.Helper()
	r := m.Apply(m.View().Index()+1, 1, cmd)
	require.NoError(m.t, r.Err)
	return r.Value
}

func (m *budgetMachine) addWorker(n, cores int) {
	host := fmt.Sprintf("ip-10-0-%d-%d.eu-west-1.compute.internal", n/256, n%256)
	m.apply(fsm.RegisterWorker{Meta: m.meta, Source: m.source, ID: "worker-20260102030405-" + host + "-40000",
		Host: host, Port: 40000,
		Address: fsm.Address{Host: host, Port: 40000}, Cores: cores, MemoryMB: 1 << 20,
		WebUIURL: "http://" + host + ":8081"})
}

func (m *budgetMachine) addApp(n int, name string, payload []byte) string {
	return m.apply(fsm.RegisterApplication{Meta: m.meta, Source: m.source, Name: name,
		Driver:         fsm.Address{Host: "d", Port: n + 1},
		DefaultProfile: fsm.Profile{Cores: new(1), MemoryMB: 1}, MaxCores: new(50), Payload: payload,
	}).(fsm.RegisterApplicationResult).AppID
}

func (m *budgetMachine) place() {
	for more := true; more; {
		plan := fsm.Plan(m.View(), fsm.PlanParams{SpreadOutApps: true})
		m.apply(fsm.PlaceExecutors{Placements: plan.Placements})
		more = plan.More
	}
}

// A hundredth of the default budget holds a hundredth of 10,000 workers, 1,000 applications and 50,000 executors.
func TestLargeClusterBehindOneAddressFitsTheDefaultBudget(t *testing.T) {
	m := newBudgetMachine(t, fsm.Settings{MaxStateBytes: fsm.DefaultMaxStateBytes / 100})
	for n := range 100 {
		m.addWorker(n, 8)
	}
	for n := range 10 {
		m.addApp(n, "app", make([]byte, 8<<10))
	}
	m.place()
	b, n := m.View().LargestBudget(), m.View().Totals().ExecutorsLaunching
	assert.Equal(t, 500, n, "executors placed with the budget %+v", b)
	assert.False(t, b.Crowded(), "the budget is crowded: %+v", b)
}

func TestEachSourceLeavesRoomForTheNext(t *testing.T) {
	b := fsm.Budget{Limit: fsm.DefaultMaxStateBytes}
	for source := range 10 {
		b.Held = 0
		require.True(t, b.Fits(4<<10), "no room for source %d: %+v", source, b)
		for b.Fits(1 << 10) {
			b = b.Add(1 << 10)
		}
		assert.LessOrEqual(t, b.Held, b.Limit-b.Used, "source %d holds more than is left", source)
		assert.True(t, b.Crowded(), "source %d raises no alarm: %+v", source, b)
	}
}

func TestAccountsSurviveASnapshot(t *testing.T) {
	m := newBudgetMachine(t, fsm.Settings{MaxStateBytes: 8 << 20})
	m.addWorker(0, 2)
	m.source = "192.0.2.2"
	m.addApp(0, "app", make([]byte, 100<<10))
	m.apply(fsm.SubmitDriver{Meta: m.meta, Source: m.source, Cores: 100, Payload: make([]byte, 100<<10)})
	m.place()
	var buf bytes.Buffer
	require.NoError(t, m.Snapshot().Write(&buf))
	restored, err := fsm.Restore(&buf)
	require.NoError(t, err)
	got, want := restored.View().LargestBudget(), m.View().Budget("192.0.2.2")
	assert.Equal(t, want, got)
	assert.GreaterOrEqual(t, got.Held, 400<<10)
	assert.Less(t, got.Held, got.Used)
	assert.Equal(t, 8<<20, got.Limit)
}

func TestHistoryCannotFillAQuotaOrEraseThatOfAnother(t *testing.T) {
	const many = 1 << 20
	m := newBudgetMachine(t, fsm.Settings{
		MaxStateBytes: 1 << 20, RetainedApplications: many, RetainedDrivers: many, RetainedExecutors: many,
	})
	m.addWorker(0, 4)
	run := func(text string) (appID, driverID string) {
		appID = m.addApp(0, text, nil)
		m.place()
		for e := range 4 {
			executor, _ := m.View().Executor(fsm.ExecutorKey{AppID: appID, ExecID: e})
			m.apply(fsm.ExecutorChanged{AppID: appID, ExecID: e, WorkerID: executor.WorkerID,
				State: fsm.ExecutorExited, ExitStatus: new(0), Message: &text})
		}
		m.apply(fsm.FinishApplication{AppID: appID, State: fsm.AppFinished})
		driverID = m.apply(fsm.SubmitDriver{Meta: m.meta, Source: m.source, JarURL: text}).(fsm.SubmitDriverResult).ID
		m.apply(fsm.RequestKillDriver{DriverID: driverID})
		return appID, driverID
	}
	wantRetained := func(appID, driverID string) {
		t.Helper()
		_, app := m.View().Application(appID)
		_, driver := m.View().Driver(driverID)
		assert.True(t, app, "%s is not retained", appID)
		assert.True(t, driver, "%s is not retained", driverID)
	}
	otherApp, otherDriver := run("other")
	m.source = "192.0.2.2"
	for range 100 {
		wantRetained(run(strings.Repeat("x", fsm.MaxTextBytes)))
	}
	wantRetained(otherApp, otherDriver)
	b := m.View().LargestBudget()
	assert.False(t, b.Crowded(), "history holds %+v", b)
	assert.NoError(t, fsm.Check(m.View()))
}
