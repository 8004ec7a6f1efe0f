package leader

import (
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"weak"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// twoReleases returns two workers with one wire version and the given releases, and an unregistered 3.4.4 application.
func twoReleases(t *testing.T, one, two string) (*world, *fakeWorker, *fakeWorker, *fakeApp) {
	t.Helper()
	w := newWorld(t)
	w.releases.known = map[string]string{
		"http://host1:8081": one, "http://host2:8081": two, "http://driver1:4040": "3.4.4",
	}
	w1, w2 := w.worker(1), w.worker(2)
	for _, x := range []*fakeWorker{w1, w2} {
		x.versions = wireB
		x.register()
	}
	a := w.app(1, func(d *sparkmsg.ApplicationDescription) { d.AppUIURL = "http://driver1:4040" })
	a.versions = wireB
	return w, w1, w2, a
}

// 3.4 and 3.5 share a wire version, but an executor of one hangs with a driver of the other.
func TestApplicationWaitsForReleaseIfWorkersDiffer(t *testing.T) {
	w, own, other, a := twoReleases(t, "3.4.4", "3.5.9")
	w.releases.held = true
	a.register()
	require.Empty(t, a.executors(), "executors before its release is known")
	w.releases.held = false
	w.settle()
	require.Len(t, own.launches(), 4, "executors on the worker of its own release")
	require.Empty(t, other.launches(), "executors on the other worker")
}

func TestApplicationDoesNotWaitForReleaseIfWorkersAgree(t *testing.T) {
	w, one, two, a := twoReleases(t, "3.5.8", "3.5.9")
	w.releases.held = true
	a.register()
	require.Len(t, append(one.launches(), two.launches()...), 8, "executors at once")
}

func TestApplicationWaitsTenSecondsForRelease(t *testing.T) {
	w, one, two, a := twoReleases(t, "3.4.4", "3.5.9")
	w.releases.held = true
	a.register()
	w.advance(9 * time.Second)
	require.Empty(t, a.executors(), "executors after nine seconds")
	w.advance(time.Second)
	require.Len(t, append(one.launches(), two.launches()...), 8, "executors after ten seconds")

	w, one, two, a = twoReleases(t, "3.4.4", "3.5.9")
	delete(w.releases.known, "http://driver1:4040")
	a.register()
	w.advance((maxUnreadablePages - 1) * appReleaseRetry)
	require.Len(t, append(one.launches(), two.launches()...), 8,
		"executors of an application whose page cannot be read")
}

func TestNewLeaderFetchesUnknownRelease(t *testing.T) {
	w, own, other, a := twoReleases(t, "3.4.4", "3.5.9")
	w.releases.held = true
	a.register()
	require.Empty(t, a.executors(), "executors before its release is known")
	w.releases.open = nil // Discard the previous leader's lookups.
	w.failover()
	for _, x := range []*fakeWorker{own, other} {
		x.online()
		x.schedulerState()
	}
	a.online()
	a.acknowledge()
	require.Empty(t, a.executors(), "executors at the new leader")
	w.releases.held = false
	w.settle()
	assert.Equal(t, "3.4.4", a.entry().Release, "the application's release")
	require.Empty(t, other.launches(), "executors on the other release's worker")
	require.Len(t, own.launches(), 4, "executors on its own")
}

// The lookups for 10,000 workers take 20 seconds. Only a cluster that mixes releases waits for all of them.
func TestWorkerAtEndOfLookupQueue(t *testing.T) {
	for first, want := range map[string]int{"3.5.8": 4, "3.4.4": 0} {
		w, _, _, _ := twoReleases(t, first, "3.5.9")
		for range 10_000 {
			w.core.term.releases.pacer.do(func() {})
		}
		last := w.worker(3)
		last.versions, w.releases.known[last.url] = wireB, "3.5.9"
		last.register()
		a := w.app(1)
		a.versions = wireB
		a.register()
		w.advance(workerReleaseTimeout)
		require.Empty(t, last.entry().Release, "the last worker's release is already known")
		require.Len(t, last.launches(), want, "executors on the last worker beside a worker of "+first)
		w.advance(20 * time.Second)
		require.Len(t, last.launches(), 4, "executors on the last worker in the end")
	}
}

// Spark 3.5 is built for two incompatible Scala versions, and its web UI does not show which.
func TestExecutorsRunOnWorkersWithSameScala(t *testing.T) {
	w := newWorld(t)
	w.releases.known = map[string]string{
		"http://host1:8081": "3.5.9", "http://host2:8081": "3.5.9", "http://driver1:4040": "3.5.9",
		"http://driver2:4040": "3.5.9",
	}
	w1, w2 := w.worker(1), w.worker(2)
	w1.versions, w2.versions = wireB, sparkmsg.SetOf(sparkmsg.WireG)
	w1.register()
	w2.register()
	for n, worker := range []*fakeWorker{w1, w2} {
		a := w.app(n+1, func(d *sparkmsg.ApplicationDescription) {
			d.AppUIURL = "http://driver" + string(rune('1'+n)) + ":4040"
		})
		a.versions = worker.versions
		a.register()
		require.Len(t, a.executors(), 4, "executors of the application")
		require.Len(t, worker.launches(), 4, "executors on the worker of its Scala")
		want := []string{"3.5.9", "3.5.9-scala2.13"}[n]
		assert.Equal(t, want, worker.entry().Release)
		assert.Equal(t, want, a.entry().Release)
	}
}

func TestWorkerReleaseLookupRetriesWithBackoff(t *testing.T) {
	w := newWorld(t)
	slow := w.worker(1)
	w.heartbeating = []*fakeWorker{slow}
	slow.register()
	for _, step := range []struct {
		after time.Duration
		asked int
	}{{0, 1}, {4 * time.Second, 1}, {time.Second, 2}, {14 * time.Second, 2}, {time.Second, 3}, {44 * time.Second, 3},
		{time.Second, 4},
		{59 * time.Second, 4}, {time.Second, 5}, {time.Minute, 6}} {
		w.advance(step.after)
		require.Len(t, w.releases.asked, step.asked, "lookups")
	}
	w.releases.known["http://host1:8081"] = "4.3.0"
	w.advance(time.Minute)
	require.Equal(t, "4.3.0", slow.entry().Release)
	w.advance(10 * time.Minute)
	require.Len(t, w.releases.asked, 7, "lookups once the release is known")
}

// All retries together average two per second, and they stop when a worker is removed.
func TestFailingReleaseLookupsAreRateLimited(t *testing.T) {
	const workers = 300
	w := newWorld(t)
	for n := range workers {
		fw := w.worker(n + 1)
		w.heartbeating = append(w.heartbeating, fw)
		fw.register()
	}
	w.advance(5 * time.Minute)
	before := len(w.releases.asked)
	w.advance(5 * time.Minute)
	n := len(w.releases.asked) - before
	assert.GreaterOrEqual(t, n, workers, "lookups in five minutes")
	assert.LessOrEqual(t, n, 3*workers, "lookups in five minutes")
	w.heartbeating = nil
	w.advance(5 * time.Minute)
	require.Len(t, committed[fsm.RemoveWorker](w), workers, "removed workers")
	before = len(w.releases.asked)
	w.advance(10 * time.Minute)
	require.Empty(t, w.releases.asked[before:], "lookups for removed workers")
}

// A Spark 3.1 worker reports the state of its executors one-way.
func TestOneWayExecutorStateIsApplied(t *testing.T) {
	w := newWorld(t)
	worker := w.joined(1)
	a := w.joinedApp(1, initialLimit(1))
	for _, state := range []sparkmsg.ExecutorState{sparkmsg.ExecutorRunning, sparkmsg.ExecutorExited} {
		worker.send(&sparkmsg.ExecutorStateChanged{AppID: a.id, State: state})
	}
	require.Len(t, a.updates(), 2, "updates")
	require.Len(t, worker.launches(), 2, "launches, including the replacement")
}

func TestWorkerOfUnsupportedReleaseIsRefused(t *testing.T) {
	for _, failover := range []bool{false, true} {
		w := newWorld(t)
		w.releases.known = map[string]string{"http://host1:8081": "3.0.3"}
		old := w.worker(1)
		old.versions = sparkmsg.SetOf(sparkmsg.WireA)
		old.register()
		if failover {
			w.failover()
			old.online()
			old.schedulerState()
		}
		events := w.recordEvents()
		a := w.app(1)
		a.versions = old.versions
		a.register()
		require.Empty(t, old.launches(), "launches")
		require.Len(t, got[*sparkmsg.ReconnectWorker](w.net, old.addr), 1, "requests to register again")
		old.register()
		const reason = `unsupported Spark release "3.0.3": use Spark 3.1 to`
		failed := pushed[*sparkmsg.RegisterWorkerFailed](old.conn)
		require.Len(t, failed, 1, "failover %v", failover)
		assert.Contains(t, failed[0].Message, reason, "failover %v", failover)
		assert.True(t, events.has(EventRefused, reason, old.conn),
			"failover %v: no refusal in %+v", failover, events.events)
	}
}

func TestApplicationOfUnsupportedReleaseIsRefused(t *testing.T) {
	w, _, _, a := twoReleases(t, "3.5.9", "3.5.9")
	events := w.recordEvents()
	w.releases.known["http://driver1:4040"] = "3.0.3"
	a.versions = sparkmsg.SetOf(sparkmsg.WireA)
	a.register()
	a.wantState(fsm.AppFailed)
	const reason = `unsupported Spark release "3.0.3"`
	removed := got[*sparkmsg.ApplicationRemoved](w.net, a.addr)
	require.NotEmpty(t, removed)
	assert.Contains(t, removed[0].Message, reason)
	assert.True(t, slices.ContainsFunc(events.events, func(e fsm.Event) bool {
		return e.Kind == EventRefused && strings.Contains(e.Message, reason)
	}), "no refusal in %+v", events.events)
}

func TestNewerReleaseRunsWithWarning(t *testing.T) {
	w := newWorld(t)
	w.releases.known = map[string]string{"http://host1:8081": "5.0.0", "http://driver1:4040": "5.0.0"}
	worker := w.joined(1)
	a := w.joinedApp(1, func(d *sparkmsg.ApplicationDescription) { d.AppUIURL = "http://driver1:4040" })
	require.Len(t, worker.launches(), 4, "launches")
	log := w.log.String()
	assert.Equal(t, "5.0.0", a.entry().Release)
	assert.Contains(t, log, "untested Spark release")
}

func TestReleaseLookupsForgetRemovedWorkers(t *testing.T) {
	w := newWorld(t)
	var sessions []weak.Pointer[workerSession]
	for n := range 600 { // their retries are spread over five minutes
		fw := w.worker(n + 1)
		fw.register()
		sessions = append(sessions, weak.Make(w.core.term.workers.sessions[fw.id]))
	}
	w.advance(2 * w.core.cfg.WorkerTimeout)
	require.Len(t, committed[fsm.RemoveWorker](w), len(sessions), "removed workers")
	w.releases.open = nil // Its array still holds the last callback.
	runtime.GC()
	held := slices.DeleteFunc(sessions, func(s weak.Pointer[workerSession]) bool { return s.Value() == nil })
	assert.Empty(t, held, "sessions of removed workers are still in memory")

	w.releases.asked = nil
	w.joined(601)
	w.advance(minReleaseRetry)
	require.Len(t, w.releases.asked, 2, "lookups for a new worker")
}

// startingDriver returns an application whose web UI says that it is starting, and so shows no release.
func startingDriver(t *testing.T) (*world, *fakeApp) {
	t.Helper()
	w := newWorld(t)
	w.releases.known = map[string]string{"http://driver1:4040": ""}
	return w, w.joinedApp(1, func(d *sparkmsg.ApplicationDescription) { d.AppUIURL = "http://driver1:4040" })
}

func TestReleaseOfSlowDriverIsFound(t *testing.T) {
	w, a := startingDriver(t)
	w.advance(appLookupLimit - minReleaseRetry)
	w.releases.known["http://driver1:4040"] = "4.3.0"
	w.advance(minReleaseRetry)
	assert.Equal(t, "4.3.0", a.entry().Release)
}

func TestDriverReleaseLookupEnds(t *testing.T) {
	for name, c := range map[string]struct {
		event   func(*world, *fakeApp)
		lookups int
	}{
		"at its limit":  {func(*world, *fakeApp) {}, 31},
		"without pages": {func(w *world, _ *fakeApp) { clear(w.releases.known) }, 1 + maxUnreadablePages},
		"with the term": {func(w *world, _ *fakeApp) { w.core.Deposed(w.core.term.number) }, 1},
		"with the application": {
			func(_ *world, a *fakeApp) { a.send(&sparkmsg.UnregisterApplication{AppID: a.id}) }, 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, a := startingDriver(t)
			c.event(w, a)
			w.advance(2 * appLookupLimit)
			require.Len(t, w.releases.asked, c.lookups, "lookups")
		})
	}
}

// Another process may have the port of a peer's web UI.
func TestReleaseThatContradictsTheMessagesIsIgnored(t *testing.T) {
	for _, number := range []string{"3.5.10", "4.1.0", "3.0.3", "2.4.8", "<unknown>"} {
		for _, url := range []string{"http://host1:8081", "http://driver1:4040"} {
			t.Run(number+" at "+url, func(t *testing.T) {
				w := newReleaseWorld(t)
				w.releases.known["http://driver1:4040"] = "4.3.0"
				w.releases.known[url] = number
				a := w.joinedApp(1, func(d *sparkmsg.ApplicationDescription) { d.AppUIURL = "http://driver1:4040" })
				fw := w.joined(1)
				require.Len(t, fw.launches(), 4)
				require.ElementsMatch(t, []string{"", "4.3.0"}, []string{a.entry().Release, fw.entry().Release})
			})
		}
	}
}
