package leader

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

const wrongRelease = "no worker has Spark 3.4 to 3.5; the workers have Spark 4.3.0. Submit with their release, or " +
	"set spark.raftmaster.release.timeout=0 on the masters to wait for other workers"

func releaseTimeout(c *Config) { c.ReleaseTimeout = time.Minute }

// newReleaseWorld returns an empty cluster whose worker 1 will have Spark 4.3.0.
func newReleaseWorld(t *testing.T) *world {
	w := newWorld(t, releaseTimeout)
	w.releases.known["http://host1:8081"] = "4.3.0"
	return w
}

func (w *world) spark3App(change ...func(*sparkmsg.ApplicationDescription)) *fakeApp {
	a := w.app(1, change...)
	a.versions = wireB
	a.register()
	return a
}

func (w *world) spark3Worker() *fakeWorker {
	fw := w.worker(2)
	fw.versions = wireB
	fw.register()
	w.heartbeating = append(w.heartbeating, fw)
	return fw
}

func (fw *fakeWorker) remove() {
	fw.w.operator(fsm.RemoveWorker{Meta: fw.w.meta(), ID: fw.id, Reason: "stopped"})
	fw.w.heartbeating = slices.DeleteFunc(fw.w.heartbeating, func(o *fakeWorker) bool { return o == fw })
}

// wantFailure checks the reason in the state, and the one that the driver prints.
func (a *fakeApp) wantFailure(reason string) {
	a.w.t.Helper()
	a.wantState(fsm.AppFailed)
	printed := got[*sparkmsg.ApplicationRemoved](a.w.net, a.addr)[0].Message
	assert.Equal(a.w.t, reason, a.entry().EndReason)
	assert.Equal(a.w.t, reason, printed)
}

func TestApplicationOfAnotherReleaseFails(t *testing.T) {
	w := newReleaseWorld(t)
	a := w.spark3App()
	w.advance(5 * time.Minute) // The time without workers does not count.
	fw := w.joined(1)
	w.advance(59 * time.Second)
	w.failover(releaseTimeout) // Nor does that of an earlier leader.
	fw.online()
	fw.schedulerState()
	a.online()
	a.acknowledge()
	w.advance(59 * time.Second)
	a.wantState(fsm.AppWaiting)
	w.advance(2 * time.Second)
	a.wantFailure(wrongRelease)
}

// An application can get executors before its release is known.
func TestApplicationOfAnotherReleaseFailsOnlyWithoutExecutors(t *testing.T) {
	w, one, two, a := twoReleases(t, "3.5.9", "3.5.9")
	releaseTimeout(&w.core.cfg)
	w.heartbeating = []*fakeWorker{one, two}
	w.releases.held = true
	a.register()
	w.releases.held = false
	one.runAll()
	two.runAll()
	w.advance(5 * time.Minute)
	a.wantState(fsm.AppRunning)
	for _, fw := range []*fakeWorker{one, two} {
		for _, launch := range fw.launches() {
			fw.report(a.id, launch.ExecID, sparkmsg.ExecutorExited, new(int32(1)))
		}
	}
	a.wantState(fsm.AppWaiting)
	w.advance(61 * time.Second)
	a.wantState(fsm.AppFailed)
}

func TestApplicationThatMayStillRunIsKept(t *testing.T) {
	for name, start := range map[string]func(w *world) *fakeApp{
		"no timeout": func(w *world) *fakeApp {
			w.core.cfg.ReleaseTimeout = 0
			return w.spark3App()
		},
		"wants no executor": func(w *world) *fakeApp { return w.spark3App(initialLimit(0)) },
		"drained worker of unknown release": func(w *world) *fakeApp {
			w.operator(fsm.DrainHost{Meta: w.meta(), Host: w.spark3Worker().addr.Host, On: true})
			return w.spark3App()
		},
		"its worker is restarting": func(w *world) *fakeApp {
			w.spark3Worker().remove()
			return w.spark3App()
		},
		"lost its worker long ago": func(w *world) *fakeApp {
			fw := w.spark3Worker()
			a := w.spark3App()
			fw.runAll()
			fw.remove()
			w.advance(w.core.cfg.deadRetention())
			return a
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newReleaseWorld(t)
			w.joined(1)
			a := start(w)
			w.advance(5 * time.Minute)
			require.Empty(t, a.executors(), "executors")
			require.Empty(t, committed[fsm.FinishApplication](w), "finished applications")
		})
	}
}

func TestDriverOfAnotherReleaseFails(t *testing.T) {
	w := newReleaseWorld(t)
	w.joined(1)
	old := w.spark3Worker()
	relaunched := w.submitDesc(bound(t, driverDesc(supervised), sparkmsg.WireB))
	old.latestDrivers(relaunched)
	old.remove()
	id := w.submitDesc(bound(t, driverDesc(func(d *sparkmsg.DriverDescription) {
		d.Command.JavaOpts = []string{releaseOption + "3.5.9"}
	}), sparkmsg.WireB))
	w.advance(w.core.cfg.deadRetention() + 5*time.Minute)
	require.Empty(t, committed[fsm.RequestKillDriver](w), "commands that the previous release cannot apply")

	w.operator(fsm.RaiseProtocolVersion{Version: fsm.OvercommitVersion})
	w.advance(61 * time.Second)
	w.wantDriver(id, fsm.DriverStateError)
	want := strings.Replace(wrongRelease, "3.4 to 3.5", "3.5.9", 1)
	assert.Equal(t, want, w.status(id, nil).Exception.Message)
	w.wantDriver(w.driver(relaunched).Successor, fsm.DriverStateSubmitted)
}

func TestDriverThatWasPlacedMeanwhileDoesNotFail(t *testing.T) {
	w := newWorld(t)
	w.operator(fsm.RaiseProtocolVersion{Version: fsm.OvercommitVersion})
	fw := w.joined(1)
	id := w.submitted()
	w.operator(fsm.RequestKillDriver{Meta: w.meta(), DriverID: id, Failure: wrongRelease})
	w.wantDriver(id, fsm.DriverStateRunning)
	require.Empty(t, fw.driverKills(), "kills")
}

func TestApplicationFailsIfNoWorkerCanStartProcesses(t *testing.T) {
	cause := strings.Repeat("x", fsm.MaxTextBytes)
	anyExecutorCores := func(d *sparkmsg.ApplicationDescription) {
		d.DefaultProfile.ExecutorResources = []sparkmsg.ExecutorResourceRequest{{ResourceName: "memory", Amount: 1024}}
	}
	failLaunches := func(w *world) *fakeApp {
		fw := w.joined(1)
		a := w.joinedApp(1, taskCPUs(4), anyExecutorCores)
		for range 600 {
			for _, id := range a.executors() {
				w.operator(fsm.ExecutorChanged{
					Meta: w.meta(), AppID: a.id, ExecID: id, WorkerID: fw.id,
					State: fsm.ExecutorFailed, Message: &cause, WorkerFault: true,
				})
			}
			w.core.term.planner.request()
			w.advance(time.Second)
		}
		return a
	}
	failLaunches(newWorld(t)).wantFailure(truncate("no worker can start executors; on host1: "+cause, fsm.MaxTextBytes))

	for name, c := range map[string]struct {
		cores, memory int32
		configure     func(*Config)
	}{
		"an executor":              {4, 1, func(*Config) {}},
		"an executor with sharing": {4, 1, withSharing},
		"a task with sharing":      {2, 8192, withSharing},
	} {
		t.Run("healthy worker too small for "+name, func(t *testing.T) {
			w := newWorld(t, c.configure)
			w.commit(fsm.RaiseProtocolVersion{Version: fsm.OvercommitVersion})
			small := w.worker(2)
			small.cores, small.memory = c.cores, c.memory
			small.register()
			small.latestState()
			w.heartbeating = append(w.heartbeating, small)
			failLaunches(w).wantState(fsm.AppFailed)
		})
	}

	unlimited := newWorld(t, func(c *Config) { c.Settings.MaxExecutorRetries = -1 })
	failLaunches(unlimited)
	require.Empty(t, committed[fsm.FinishApplication](unlimited), "finished applications without a limit")

	busy := newWorld(t)
	healthy := busy.joined(2)
	busy.joinedApp(2, maxCores(4))
	healthy.runAll()
	failLaunches(busy)
	require.Empty(t, committed[fsm.FinishApplication](busy), "finished applications beside a healthy worker")
}

// submitREST submits a driver as the gateway does if a worker has the client's release.
func (w *world) submitREST(release string, versions sparkmsg.WireVersionSet) (id string) {
	req := DriverRequest{Desc: driverDesc(supervised), WireVersions: versions, Release: release}
	w.core.SubmitDriver(req, func(s DriverSubmission, err error) {
		require.NoError(w.t, err)
		id = s.ID
	})
	w.settle()
	return id
}

func TestQueuedRESTDriverRunsAfterAChangeOfRelease(t *testing.T) {
	for _, releases := range [][2]string{{"4.1.0", "4.2.0"}, {"3.5.9", "4.3.0"}, {"4.3.0", "3.5.9"}} {
		before, after := releases[0], releases[1]
		t.Run(before+" to "+after, func(t *testing.T) {
			w := newWorld(t, releaseTimeout)
			w.submitREST(before, sparkmsg.SetOf(sparkmsg.WireVersionsForNumber(before).Lowest()))
			fw := w.worker(1)
			fw.versions = sparkmsg.SetOf(sparkmsg.WireVersionsForNumber(after).Lowest())
			w.releases.known[fw.url] = after
			fw.register()
			w.advance(time.Second)
			require.Len(t, fw.driverLaunches(), 1)
		})
	}
}

func TestRESTDriverWaitsForARestartingWorkerOfItsRelease(t *testing.T) {
	w := newReleaseWorld(t)
	other := w.joined(1)
	w.spark3Worker().remove()
	w.submitREST("3.5.9", wireB)
	w.advance(w.core.cfg.WorkerTimeout - time.Second)
	require.Empty(t, other.driverLaunches())
	w.advance(2 * time.Second)
	require.Len(t, other.driverLaunches(), 1)
}

func TestRelaunchedRESTDriverWaitsWhileItsWorkerIsListed(t *testing.T) {
	w := newReleaseWorld(t)
	other := w.joined(1)
	own := w.spark3Worker()
	own.latestDrivers(w.submitREST("3.5.9", wireB))
	own.remove()
	w.advance(3 * w.core.cfg.WorkerTimeout)
	require.Empty(t, other.driverLaunches())
}

func TestRESTDriverWaitsForItsReleaseWithoutATimeout(t *testing.T) {
	w := newReleaseWorld(t)
	w.core.cfg.ReleaseTimeout = 0
	other := w.joined(1)
	w.submitREST("3.5.9", wireB)
	w.advance(3 * w.core.cfg.WorkerTimeout)
	require.Empty(t, other.driverLaunches())
}
