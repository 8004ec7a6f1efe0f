package drill

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/transport/adminapi"
)

// sampleState has two live workers, two applications with three executors, and a running and a waiting driver.
func sampleState() adminapi.DrillState {
	return adminapi.DrillState{
		StateIndex: 100, StateDigest: "d", NextApp: 7, NextDriver: 3,
		Workers: []adminapi.DrillWorker{
			{ID: "w1", Address: "h1:1", State: "ALIVE", Cores: 4, CoresUsed: 3, MemoryMB: 4096, MemoryUsedMB: 2560},
			{
				ID: "w2", Address: "h2:1", State: "ALIVE", Cores: 4, CoresUsed: 1, MemoryMB: 4096,
				MemoryUsedMB: 1024, Draining: true,
			},
			{ID: "w3", Address: "h3:1", State: "DEAD", Cores: 4, MemoryMB: 4096},
		},
		Apps: []adminapi.DrillApp{
			{
				ID: "a5", Number: 5, State: "RUNNING", Driver: "d:1", Cores: 2, MaxCores: 2, Executors: 2,
				NextExecutor: 4, Targets: []adminapi.DrillTarget{{Target: adminapi.Unlimited}},
			},
			{
				ID: "a6", Number: 6, State: "RUNNING", Driver: "d:2", Cores: 1, MaxCores: 9, Executors: 1,
				NextExecutor: 1, Targets: []adminapi.DrillTarget{{Target: 3}},
			},
		},
		Executors: []adminapi.DrillExecutor{
			{AppID: "a5", ID: 1, WorkerID: "w1", State: "RUNNING", Cores: 1, MemoryMB: 1024, LaunchedMillis: 11},
			{AppID: "a5", ID: 3, WorkerID: "w2", State: "RUNNING", Cores: 1, MemoryMB: 1024, LaunchedMillis: 12},
			{AppID: "a6", ID: 0, WorkerID: "w1", State: "LAUNCHING", Cores: 1, MemoryMB: 1024, LaunchedMillis: 13},
		},
		Drivers: []adminapi.DrillDriver{
			{ID: "d1", Number: 1, State: "RUNNING", WorkerID: "w1", Cores: 1, MemoryMB: 512},
			{ID: "d2", Number: 2, State: "SUBMITTED", Cores: 1, MemoryMB: 512},
		},
	}
}

func logEntry(command string, subjects ...string) entry {
	return entry{Index: 105, Command: command, Subjects: subjects}
}

func withReason(command, reason, id string) entry {
	return entry{Index: 105, Command: command, Reason: reason, Subjects: []string{id}}
}

// drop removes an executor and releases its resources.
func drop(s *adminapi.DrillState, name string) {
	i := slices.IndexFunc(s.Executors, func(e adminapi.DrillExecutor) bool { return executorName(e) == name })
	e := s.Executors[i]
	s.Executors = slices.Delete(s.Executors, i, i+1)
	for j := range s.Workers {
		if s.Workers[j].ID == e.WorkerID {
			s.Workers[j].CoresUsed -= e.Cores
			s.Workers[j].MemoryUsedMB -= e.MemoryMB
		}
	}
	for j := range s.Apps {
		if s.Apps[j].ID == e.AppID {
			s.Apps[j].Cores -= e.Cores
			s.Apps[j].Executors--
		}
	}
}

func dropApp(s *adminapi.DrillState, id string) {
	for _, e := range slices.Clone(s.Executors) {
		if e.AppID == id {
			drop(s, executorName(e))
		}
	}
	s.Apps = slices.DeleteFunc(s.Apps, func(a adminapi.DrillApp) bool { return a.ID == id })
}

func TestCompare(t *testing.T) {
	type state = adminapi.DrillState
	const timeout, disconnected = adminapi.DrillReasonTimeout, adminapi.DrillReasonDisconnected
	const failed = adminapi.DrillReasonExecutorFailed
	unchanged := func(*state) {}
	dropExecutor := func(s *state) { drop(s, "a5/1") }
	park := func(s *state) {
		s.Executors[0].State = adminapi.ExecutorParked
		s.Workers[0].CoresUsed--
		s.Apps[0].Cores--
	}
	addExecutor := func(id int) func(*state) {
		return func(s *state) {
			s.Executors = append(s.Executors,
				adminapi.DrillExecutor{AppID: "a5", ID: id, WorkerID: "w1", State: "RUNNING", Cores: 1, MemoryMB: 1024})
			s.Workers[0].CoresUsed, s.Workers[0].MemoryUsedMB, s.Apps[0].Cores, s.Apps[0].NextExecutor = 4, 3584, 3, 5
		}
	}
	addApp := func(id string, number uint64) func(*state) {
		return func(s *state) { s.Apps = append(s.Apps, adminapi.DrillApp{ID: id, Number: number, State: "WAITING"}) }
	}
	killWorker := func(s *state) { drop(s, "a5/3"); s.Workers[1].State = "DEAD" }
	undrain := func(s *state) { s.Workers[1].Draining = false }
	retarget := func(s *state) { s.Apps[1].Targets = []adminapi.DrillTarget{{Target: 2}} }
	dropDriver := func(s *state) {
		s.Drivers = s.Drivers[1:]
		s.Workers[0].CoresUsed, s.Workers[0].MemoryUsedMB = 2, 2048
	}
	tests := []struct {
		name   string
		change func(*state)
		log    []entry
		// The expected differences, as "kind subject change".
		damage, explained []string
	}{
		{"parked", park, []entry{logEntry(cmdReclaim, "a5/1")}, nil, []string{"executor a5/1 state"}},
		{"parked without a reclaim", park, nil, []string{"executor a5/1 state"}, nil},
		{"evicted", dropExecutor, []entry{logEntry(cmdReclaim, "a5/1")}, nil, []string{"executor a5/1 ended"}},
		{name: "no change", change: unchanged},
		{name: "executor lost", change: dropExecutor, damage: []string{"executor a5/1 lost"}},
		{name: "running executor missing on its worker", change: dropExecutor,
			log: []entry{logEntry(cmdReconcile, "w1", "a5/1")}, damage: []string{"executor a5/1 lost"}},
		{name: "launch never delivered", change: func(s *state) { drop(s, "a6/0") },
			log: []entry{logEntry(cmdReconcile, "w1", "a6/0")}, explained: []string{"executor a6/0 ended"}},
		{name: "executor exited", change: dropExecutor,
			log: []entry{withReason(cmdExecutorChanged, failed, "a5/1")}, explained: []string{"executor a5/1 ended"}},
		{name: "executor killed by the masters", change: dropExecutor,
			log: []entry{logEntry(cmdExecutorChanged, "a5/1")}, damage: []string{"executor a5/1 lost"}},
		{name: "executor killed by its application", change: dropExecutor,
			log:       []entry{logEntry(cmdKillExecutors, "a5/1"), logEntry(cmdExecutorChanged, "a5/1")},
			explained: []string{"executor a5/1 ended"}},
		{name: "entry predates the drill", change: dropExecutor,
			log:    []entry{{Index: 100, Command: cmdExecutorChanged, Reason: failed, Subjects: []string{"a5/1"}}},
			damage: []string{"executor a5/1 lost"}},
		{name: "ID of a running executor reused", change: func(s *state) { s.Executors[0].LaunchedMillis = 99 },
			damage: []string{"executor a5/1 replaced"}},
		{name: "ID of an exited executor reused", change: addExecutor(2), damage: []string{"executor a5/2 new"}},
		{name: "new executor", change: addExecutor(4), explained: []string{"executor a5/4 new"}},
		{name: "executor started", change: func(s *state) { s.Executors[2].State = "RUNNING" }},
		{name: "executor state regressed", change: func(s *state) { s.Executors[0].State = "LAUNCHING" },
			damage: []string{"executor a5/1 state"}},
		{name: "counters decreased", change: func(s *state) { s.Apps[0].NextExecutor, s.NextApp = 3, 6 },
			damage: []string{"application a5 next executor ID", "counter next application decreased"}},
		{name: "worker timed out", change: killWorker, log: []entry{withReason(cmdRemoveWorker, timeout, "w2")},
			damage: []string{"worker w2 state", "executor a5/3 lost"}},
		{name: "worker timed out and returned", change: unchanged,
			log:    []entry{withReason(cmdRemoveWorker, timeout, "w2"), logEntry(cmdRegisterWorker, "w2")},
			damage: []string{"worker w2 timed out"}},
		{name: "worker exited", change: killWorker, log: []entry{withReason(cmdRemoveWorker, disconnected, "w2")},
			explained: []string{"worker w2 state", "executor a5/3 ended"}},
		{name: "drain flag lost", change: undrain, damage: []string{"worker w2 draining"}},
		{name: "worker undrained", change: undrain,
			log: []entry{logEntry(cmdDrain, "w2")}, explained: []string{"worker w2 draining"}},
		{name: "application finished", change: func(s *state) { dropApp(s, "a5") },
			log:       []entry{logEntry(cmdFinishApp, "a5")},
			explained: []string{"application a5 ended", "executor a5/1 ended", "executor a5/3 ended"}},
		{name: "application failed with its executors", change: func(s *state) { dropApp(s, "a5") },
			log:       []entry{withReason(cmdExecutorChanged, failed, "a5/1")},
			explained: []string{"application a5 ended", "executor a5/1 ended", "executor a5/3 ended"}},
		{name: "application timed out", change: func(s *state) { dropApp(s, "a6") },
			log:    []entry{withReason(cmdFinishApp, timeout, "a6")},
			damage: []string{"application a6 ended", "executor a6/0 lost"}},
		{name: "application lost", change: func(s *state) { dropApp(s, "a6") },
			damage: []string{"application a6 ended", "executor a6/0 lost"}},
		{name: "new application", change: addApp("a7", 7),
			log: []entry{logEntry(cmdRegisterApp, "a7")}, explained: []string{"application a7 new"}},
		{name: "test application is ignored", change: addApp("test", 7)},
		{name: "application number reused", change: addApp("a4", 4),
			log: []entry{logEntry(cmdRegisterApp, "a4")}, damage: []string{"application a4 new"}},
		{name: "queue reordered", change: func(s *state) { slices.Reverse(s.Apps) },
			damage: []string{"queue applications order"}},
		{name: "target changed without a request", change: retarget, damage: []string{"application a6 targets"}},
		{name: "target changed on request", change: retarget,
			log: []entry{logEntry(cmdSetTargets, "a6")}, explained: []string{"application a6 targets"}},
		{name: "application state follows its targets", change: func(s *state) { s.Apps[1].State = "WAITING" },
			log: []entry{logEntry(cmdSetTargets, "a6")}},
		{name: "application state changed without cause", change: func(s *state) { s.Apps[1].State = "WAITING" },
			damage: []string{"application a6 state"}},
		{name: "wrong usage total", change: func(s *state) { s.Workers[0].CoresUsed = 2 },
			damage: []string{"worker w1 usage"}},
		{name: "driver lost", change: dropDriver, damage: []string{"driver d1 lost"}},
		{name: "driver finished", change: dropDriver,
			log: []entry{logEntry(cmdDriverChanged, "d1")}, explained: []string{"driver d1 ended"}},
		{name: "running driver moved", change: func(s *state) {
			s.Drivers[0].WorkerID = "w2"
			s.Workers[0].CoresUsed, s.Workers[0].MemoryUsedMB = 2, 2048
			s.Workers[1].CoresUsed, s.Workers[1].MemoryUsedMB = 2, 1536
		}, damage: []string{"driver d1 moved"}},
		{name: "snapshot restored", change: func(s *state) { s.Workers, s.Apps, s.Executors = nil, nil, nil },
			log: []entry{logEntry(cmdRestore)}, explained: []string{"state all restored"}},
		{name: "dead worker reaped", change: func(s *state) { s.Workers = s.Workers[:2] },
			log: []entry{logEntry(cmdReapWorkers, "w3")}, explained: []string{"worker w3 missing"}},
	}
	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			after := sampleState()
			after.StateIndex = 110
			c.change(&after)
			var damage, explained []string
			for _, d := range compare(sampleState(), after, c.log, []string{"test"}) {
				text := strings.TrimSpace(d.Kind + " " + d.Subject + " " + d.Change)
				if d.Explained {
					explained = append(explained, text)
				} else {
					damage = append(damage, text)
				}
				assert.NotEmpty(t, d.Why, "%s has no reason", text)
			}
			assert.Equal(t, c.damage, damage, "damage")
			assert.Equal(t, c.explained, explained)
		})
	}
}

func TestCovers(t *testing.T) {
	for _, c := range []struct {
		spans    []span
		from, to uint64
		want     bool
	}{
		{nil, 5, 5, true}, {nil, 5, 6, false}, {[]span{{0, 6}}, 5, 6, true}, {[]span{{0, 7}, {9, 12}}, 5, 10, false},
		{[]span{{7, 12}, {0, 7}}, 5, 12, true}, {[]span{{6, 12}}, 5, 12, false},
	} {
		assert.Equal(t, c.want, covers(c.spans, c.from, c.to), "covers(%v, %d, %d)", c.spans, c.from, c.to)
	}
}

func TestPercentilesAreNearestRank(t *testing.T) {
	var rounds []Round
	for i := range 20 {
		v := int64(20 - i)
		rounds = append(rounds, Round{Kind: KillLeader, Steps: Steps{LeaderAlive: &v}})
	}
	rounds = append(rounds, Round{Kind: Transfer})
	got := percentiles(rounds)
	want := Percentiles{Kind: KillLeader, Step: "leader_alive", Count: 20, Min: 1, Median: 10, P95: 19, Max: 20}
	assert.Equal(t, []Percentiles{want}, got)
}
