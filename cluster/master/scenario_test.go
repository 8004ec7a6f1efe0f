package master_test

import (
	"bufio"
	"compress/gzip"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// scenarioFile records the decisions of a real Spark 4.3.0 master for 600 random clusters. Package fsm replays all of
// them through the planner; here, workers and drivers replay a sample over TCP against a whole master. A replay stops
// at the first decommission, after which Spark does not schedule until the next event (G-42), or at an application's
// third exit, after which our master backs off (G-44).
const scenarioFile = "../../fsm/testdata/scheduling.jsonl.gz"

// scenarios is the size of the sample, which is evenly spaced and the same in every run.
var scenarios = flag.Int("scenarios", 0,
	"number of recorded scenarios to replay, 1 to 600 (default 150, 40 with -short)")

type scenario struct {
	Seed         int
	SpreadOut    bool
	Policy       string
	DefaultCores *int
	Steps        []struct {
		Do   scenarioStep
		Then []struct {
			Launch *struct {
				App, Exec, Profile int
				Worker             string
				Cores, MemoryMB    int
				Resources          map[string][]string
			}
			Kill *struct {
				App, Exec int
				Worker    string
			}
		}
	}
}

type scenarioStep struct {
	AddWorker *struct {
		ID, Host        string
		Cores, MemoryMB int32
		GPUs            []string
	}
	AddApp *struct {
		App                  int
		MaxCores             *int32
		ExecutorCores        *int32
		ExecutorMemoryMB     int32
		GPUsPerExecutor      int64
		InitialExecutorLimit *int32
	}
	Request *struct {
		App             int
		Profile         int32
		ProfileCores    *int32
		ProfileMemoryMB int32
		Total           int32
	}
	KillExecutors *struct {
		App   int
		Execs []int
	}
	Exit             *struct{ App, Exec, Code int }
	Finish           *struct{ App int }
	DecommissionHost *string
}

// scene replays one scenario.
type scene struct {
	*cluster
	hosts   map[string]string
	byID    map[string]*worker
	peers   map[int]*testpeer.App
	numbers map[string]int // of applications by id
	exits   map[int]int
}

func TestRecordedSchedulingOverTheWireB160toB184(t *testing.T) {
	t.Parallel()
	all := readScenarios(t)
	stride := len(all) / sampleSize(len(all))
	slots := make(chan struct{}, 4)
	for i := 0; i < len(all); i += stride {
		sc := all[i]
		t.Run(fmt.Sprintf("seed%d", sc.Seed), func(t *testing.T) {
			t.Parallel()
			slots <- struct{}{}
			t.Cleanup(func() { <-slots })
			playScenario(t, &sc)
		})
	}
}

func sampleSize(most int) int {
	switch {
	case *scenarios > 0:
		return min(*scenarios, most)
	case testing.Short():
		return 40
	}
	return 150
}

func readScenarios(t *testing.T) (out []scenario) {
	t.Helper()
	file, err := os.Open(scenarioFile)
	require.NoError(t, err)
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	require.NoError(t, err)
	lines := bufio.NewScanner(unzipped)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		var sc scenario
		require.NoError(t, json.Unmarshal(lines.Bytes(), &sc))
		out = append(out, sc)
	}
	require.NoError(t, lines.Err())
	require.Len(t, out, 600)
	return out
}

func playScenario(t *testing.T, sc *scenario) {
	policy, ok := fsm.ParseSelectionPolicy(sc.Policy)
	require.True(t, ok, "unknown policy %q", sc.Policy)
	s := &scene{
		hosts: map[string]string{}, byID: map[string]*worker{}, peers: map[int]*testpeer.App{},
		numbers: map[string]int{}, exits: map[int]int{},
	}
	s.cluster = start(t, 1, func(cfg *config.Config) {
		cfg.Deploy.SpreadOutApps, cfg.Deploy.WorkerSelectionPolicy, cfg.Deploy.DefaultCores = sc.SpreadOut,
			policy, math.MaxInt32
		if sc.DefaultCores != nil {
			cfg.Deploy.DefaultCores = *sc.DefaultCores
		}
	})
	want := []string{}
	for i := range sc.Steps {
		step := &sc.Steps[i]
		if !s.do(&step.Do) {
			return
		}
		for _, o := range step.Then {
			if l := o.Launch; l != nil {
				want = append(want, fmt.Sprintf("launch %d/%d profile %d on %s: %d cores, %d MB, gpu %q",
					l.App, l.Exec, l.Profile, l.Worker, l.Cores, l.MemoryMB, l.Resources["gpu"]))
			} else {
				want = append(want, fmt.Sprintf("kill %d/%d on %s", o.Kill.App, o.Kill.Exec, o.Kill.Worker))
			}
		}
		slices.Sort(want)
		s.awaitOutcome(i, want)
	}
}

// do performs a step and waits until the master has processed it. It returns false to end the replay.
func (s *scene) do(a *scenarioStep) bool {
	s.t.Helper()
	ok := true
	var err error
	switch {
	case a.AddWorker != nil:
		s.addWorker(a)
	case a.AddApp != nil:
		s.addApp(a)
	case a.Request != nil:
		q := a.Request
		profile := sparkmsg.ResourceProfile{ID: q.Profile,
			ExecutorResources: resources(q.ProfileMemoryMB, q.ProfileCores, 0)}
		ok, err = s.peers[q.App].RequestTargets(sparkmsg.ProfileTotal{Profile: profile, Total: q.Total})
	case a.KillExecutors != nil:
		var ids []string
		for _, id := range a.KillExecutors.Execs {
			ids = append(ids, strconv.Itoa(id))
		}
		ok, err = s.peers[a.KillExecutors.App].KillExecutors(ids...)
	case a.Exit != nil:
		if s.exits[a.Exit.App]++; s.exits[a.Exit.App] > 2 {
			return false
		}
		s.exit(a)
	case a.Finish != nil:
		s.unregister(s.peers[a.Finish.App])
	default:
		return false // a decommission
	}
	require.NoError(s.t, err, "step %+v", a)
	require.True(s.t, ok, "step %+v was refused", a)
	return true
}

func (s *scene) addWorker(a *scenarioStep) {
	s.t.Helper()
	q := a.AddWorker
	if s.hosts[q.Host] == "" {
		s.hosts[q.Host] = harness.NewHost(s.t)
	}
	w := s.worker(sparkmsg.WireE, q.Cores, func(cfg *testpeer.WorkerConfig) {
		cfg.Host, cfg.Port, cfg.ID, cfg.MemoryMB = s.hosts[q.Host], 0, q.ID, q.MemoryMB
		if len(q.GPUs) > 0 {
			cfg.Resources = []sparkmsg.ResourceInformation{{Name: "gpu", Addresses: q.GPUs}}
		}
	})
	s.byID[q.ID] = w
	wait(s.t, w.Log(), "RegisteredWorker")
	eventually.NoError(s.t, "worker "+q.ID+" to become usable", func() error {
		st, err := s.masters[0].Server().Service().Status(s.t.Context())
		if err == nil && st.WorkerNotes[q.ID] != "" {
			err = errors.New(st.WorkerNotes[q.ID])
		}
		return err
	})
}

// resources returns the resource requests of an executor.
func resources(memory int32, cores *int32, gpus int64) []sparkmsg.ExecutorResourceRequest {
	out := []sparkmsg.ExecutorResourceRequest{{ResourceName: "memory", Amount: int64(memory)}}
	if cores != nil {
		out = append(out, sparkmsg.ExecutorResourceRequest{ResourceName: "cores", Amount: int64(*cores)})
	}
	if gpus > 0 {
		out = append(out, sparkmsg.ExecutorResourceRequest{ResourceName: "gpu", Amount: gpus})
	}
	return out
}

func (s *scene) addApp(a *scenarioStep) {
	s.t.Helper()
	q := a.AddApp
	desc := &sparkmsg.ApplicationDescription{Name: "scenario", User: "spark", MaxCores: q.MaxCores,
		InitialExecutorLimit: q.InitialExecutorLimit,
		DefaultProfile: sparkmsg.ResourceProfile{ExecutorResources: resources(q.ExecutorMemoryMB, q.ExecutorCores,
			q.GPUsPerExecutor)},
		Command: sparkmsg.Command{MainClass: "org.apache.spark.executor.CoarseGrainedExecutorBackend"}}
	require.NoError(s.t, desc.Bind(sparkmsg.WireE))
	app := s.app(sparkmsg.WireE, 0, func(cfg *testpeer.AppConfig) {
		cfg.Description = desc
		// A repeated registration could arrive after the application has finished, and would then get a new ID.
		cfg.RegisterEvery = 2 * eventually.Timeout
	})
	s.numbers[registered(s.t, app)] = q.App
	s.peers[q.App] = app
}

// exit ends an executor if it exists.
func (s *scene) exit(a *scenarioStep) {
	s.t.Helper()
	q := a.Exit
	key := fsm.ExecutorKey{AppID: s.peers[q.App].ID(), ExecID: q.Exec}
	e, held := s.masters[0].Server().State().Executor(key)
	if !held {
		return
	}
	s.byID[e.WorkerID].EndExecutor(key.AppID, int32(q.Exec), int32(q.Code))
	eventually.True(s.t, "the end of "+key.String(), func() bool {
		_, held := s.masters[0].Server().State().Executor(key)
		return !held
	})
}

// awaitOutcome waits until the master is idle and the workers have received exactly the wanted messages.
func (s *scene) awaitOutcome(step int, want []string) {
	s.t.Helper()
	eventually.NoError(s.t, fmt.Sprint("the outcome of step ", step), func() error {
		srv := s.masters[0].Server()
		st, err := srv.Service().Status(s.t.Context())
		switch {
		case err != nil:
			return err
		case st.Pending > 0 || srv.State().Totals().ExecutorsLaunching > 0:
			return errors.New("the master is busy")
		}
		if diff := cmp.Diff(want, s.seen()); diff != "" {
			return fmt.Errorf("messages (-Spark +ours):\n%s", diff)
		}
		return nil
	})
}

// seen returns the launches and kills that the workers received, sorted.
func (s *scene) seen() []string {
	out := []string{}
	for id, w := range s.byID {
		for _, e := range w.Log().All() {
			switch m := e.Msg.(type) {
			case *sparkmsg.LaunchExecutor:
				var gpus []string
				for _, r := range m.Resources {
					gpus = append(gpus, r.Addresses...)
				}
				out = append(out, fmt.Sprintf("launch %d/%d profile %d on %s: %d cores, %d MB, gpu %q",
					s.numbers[m.AppID], m.ExecID, m.RPID, id, m.Cores, m.Memory, gpus))
			case *sparkmsg.KillExecutor:
				out = append(out, fmt.Sprintf("kill %d/%d on %s", s.numbers[m.AppID], m.ExecID, id))
			}
		}
	}
	slices.Sort(out)
	return out
}
