package leader

import (
	"strings"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

const (
	// workerReleaseTimeout is how long a new worker waits for its release before it gets work anyway.
	workerReleaseTimeout = 2 * time.Second
	// appReleaseTimeout is the same for an application. A driver serves its release only after it has received its ID,
	// so the lookup takes several attempts.
	appReleaseTimeout = 10 * time.Second
	// A failed lookup of a worker's release is retried with a backoff from minReleaseRetry to maxReleaseRetry. All
	// retries together average one per releaseRetrySpacing, because pages behind a firewall are slow to fail and would
	// delay the lookups for new peers.
	minReleaseRetry     = 5 * time.Second
	maxReleaseRetry     = time.Minute
	releaseRetrySpacing = 500 * time.Millisecond
	// A driver serves its release only once its SparkContext has started, which can be many seconds after it has
	// registered. Until then every path has a page that says so (ui/SparkUI.scala). The lookup is repeated after
	// appReleaseRetry while the application may be waiting for it, and later after minReleaseRetry. It ends after
	// appLookupLimit, or early if the driver serves no pages.
	appReleaseRetry    = 500 * time.Millisecond
	appLookupLimit     = time.Minute
	maxUnreadablePages = 4
)

// releaseFinder reads the Spark release of workers and applications from their web UIs. Releases such as 3.4 and 3.5
// share a wire version, but an executor of one hangs with a driver of the other. It also refuses the unsupported
// releases whose registration looks like that of a supported one.
type releaseFinder struct {
	cfg        *Config
	log        *logger
	view       func() stateView
	fetcher    ReleaseFetcher
	clock      *termClock
	leadership *leadership
	net        *messenger
	raft       *proposer
	workers    *workerTable
	releaseMix *releaseMix
	replan     func()
	appMonitor *appMonitor

	pacer *pacer
}

// findWorker starts the lookup of a worker's release, once per session.
func (f *releaseFinder) findWorker(w *workerSession) {
	entry := f.view().Worker(w.id)
	if entry == nil || !w.beginReleaseLookup() {
		return
	}
	if entry.WebUIURL == "" {
		f.settleWorker(w)
		return
	}
	// When thousands of workers register at once, the last lookup starts many seconds later. Only a cluster that is
	// known to mix releases waits for that.
	f.clock.after(workerReleaseTimeout, func() {
		if w.release == releasePending && !f.releaseMix.isMixed(f.view(), entry.WireVersions) {
			f.settleWorker(w)
		}
	})
	f.pacer.do(func() {
		f.clock.after(workerReleaseTimeout, func() { f.settleWorker(w) })
		f.fetchWorker(w, workerUI(entry), minReleaseRetry)
	})
}

// settleWorker lets a worker get work, whether or not its release is known.
func (f *releaseFinder) settleWorker(w *workerSession) {
	if w.endReleaseWait() {
		f.replan()
	}
}

// fetchWorker reads and commits a worker's release. It retries for as long as the session lasts.
func (f *releaseFinder) fetchWorker(w *workerSession, ui WebUI, backoff time.Duration) {
	if w.ended() {
		return
	}
	retry := func() {
		if w.ended() {
			return
		}
		f.settleWorker(w)
		retries := f.workers.releaseRetries
		retries[w] = f.clock.after(max(backoff, time.Duration(len(retries)+1)*releaseRetrySpacing), func() {
			delete(retries, w)
			f.pacer.do(func() { f.fetchWorker(w, ui, min(3*backoff, maxReleaseRetry)) })
		})
	}
	f.fetcher.Worker(ui, func(release string) {
		entry := f.view().Worker(w.id)
		if entry == nil || !plausibleRelease(release, entry.WireVersions) || !f.leadership.hasLease() || w.ended() {
			retry()
			return
		}
		cmd := f.releaseCommand(entry.WireVersions, release)
		cmd.WorkerID = w.id
		f.raft.propose(cmd, func(fsm.Result) {
			f.warnIfNewer(fsm.EventWorker, w.id, cmd.Release)
			f.applyWorkerRelease(w, cmd.Release)
			f.replan()
		}, func(error) { retry() })
	})
}

// applyWorkerRelease acts on the known release of a worker. A registered worker ignores RegisterWorkerFailed, so one
// with an unsupported release is first made to register again; resolveRepetition then rejects it.
func (f *releaseFinder) applyWorkerRelease(w *workerSession, release string) {
	w.setRelease(release)
	if w.release == releaseUnsupported {
		f.net.send(w.peer, &sparkmsg.ReconnectWorker{MasterURL: f.cfg.masterURL()})
	}
}

func (f *releaseFinder) warnIfNewer(kind, id, release string) {
	if sparkmsg.IsNewerRelease(release) {
		f.log.WarnThrottled("serving an untested Spark release",
			"id", id, "release", release, "supported", sparkmsg.SupportedReleases())
		f.log.event(kind, id, "started with the untested Spark "+release,
			"raftmaster supports "+sparkmsg.SupportedReleases())
	}
}

// findApp looks up and commits an application's release, once per session.
func (f *releaseFinder) findApp(a *appSession) {
	entry := f.view().ActiveApplication(a.id)
	if entry == nil || entry.UIURL == "" || !a.beginReleaseLookup() {
		return
	}
	f.clock.after(appReleaseTimeout, func() { f.settleApp(a) })
	f.fetchApp(a, WebUI{URL: entry.UIURL, ID: a.id, Address: entry.Driver, Source: entry.Source}, f.clock.now(), 0)
}

// settleApp lets an application get executors, whether or not its release is known.
func (f *releaseFinder) settleApp(a *appSession) {
	if a.endReleaseWait() {
		f.replan()
	}
}

// fetchApp makes one attempt of a lookup that began at start and has failed to read that many pages.
func (f *releaseFinder) fetchApp(a *appSession, ui WebUI, start time.Time, unreadable int) {
	if a.ended() {
		return
	}
	retry := func() {
		if unreadable == maxUnreadablePages || f.clock.since(start) >= appLookupLimit {
			f.settleApp(a)
			return
		}
		delay := minReleaseRetry
		if a.release == releasePending {
			delay = appReleaseRetry
		}
		f.clock.after(delay, func() { f.fetchApp(a, ui, start, unreadable) })
	}
	f.fetcher.Application(ui, func(release string, readable bool) {
		if !readable {
			unreadable++
		}
		app := f.view().ActiveApplication(a.id)
		if release == "" || app == nil || !f.leadership.hasLease() {
			retry()
			return
		}
		if !plausibleRelease(release, app.WireVersions) {
			f.log.WarnThrottled("ignoring a Spark release that contradicts the driver's messages",
				"release", release, "app_id", a.id)
			f.settleApp(a)
			return
		}
		cmd := f.releaseCommand(app.WireVersions, release)
		cmd.AppID = a.id
		if err := sparkmsg.CheckRelease(cmd.Release); err != nil {
			f.log.event(EventRefused, app.Source, "application "+a.id+": "+err.Error(), "")
			f.appMonitor.fail(a, app, err.Error())
			return
		}
		f.warnIfNewer(fsm.EventApp, a.id, cmd.Release)
		f.raft.propose(cmd, func(fsm.Result) {
			a.endReleaseWait()
			f.replan()
		}, func(error) { f.settleApp(a) })
	})
}

// plausibleRelease reports whether a release number agrees with the wire versions that the peer's messages have shown.
// If not, it may come from another process that has the port of the peer's web UI.
func plausibleRelease(number string, shown fsm.WireVersionSet) bool {
	versions := sparkmsg.WireVersionsForNumber(number)
	if majorMinor(number) == "3.0" { // It is unsupported, but registers like 3.1.
		versions = sparkmsg.SetOf(sparkmsg.WireA)
	}
	return !versions.Intersect(sparkmsg.WireVersionSet(shown)).IsEmpty()
}

// releaseCommand combines a plausible release number with the wire versions that the peer's messages have shown.
func (f *releaseFinder) releaseCommand(shown fsm.WireVersionSet, number string) fsm.SetRelease {
	versions := sparkmsg.WireVersionSet(shown)
	if agreed := versions.Intersect(sparkmsg.WireVersionsForNumber(number)); !agreed.IsEmpty() {
		versions = agreed
	}
	return fsm.SetRelease{
		Meta:         f.raft.meta(),
		Release:      sparkmsg.ReleaseName(number, versions),
		WireVersions: fsm.WireVersionSet(versions),
	}
}

// releaseMix knows whether the workers run several minor releases that share a wire version. Only then is it worth
// waiting for the release of a peer.
type releaseMix struct {
	// mixed caches mixedReleases by wire version set. It is valid while the state has fleetVersion.
	mixed        map[fsm.WireVersionSet]bool
	fleetVersion uint64
}

// isMixed returns the cached result of mixedReleases.
func (m *releaseMix) isMixed(view stateView, versions fsm.WireVersionSet) bool {
	if m.fleetVersion != view.FleetVersion() {
		m.fleetVersion = view.FleetVersion()
		clear(m.mixed)
	}
	mixed, cached := m.mixed[versions]
	if !cached {
		mixed = mixedReleases(view, versions)
		m.mixed[versions] = mixed
	}
	return mixed
}

// mixedReleases reports whether the live workers with these wire versions run more than one minor release.
func mixedReleases(view stateView, versions fsm.WireVersionSet) bool {
	first := ""
	for w := range view.Workers {
		if !w.Live() || !canRunOn(versions, "", w) {
			continue
		}
		if first == "" {
			first = w.Release
		}
		if !SameMinorRelease(first, w.Release) {
			return true
		}
	}
	return false
}

// Compatible reports whether an application's executors can run on a worker: the two share a wire version and, if both
// releases are known, the minor release.
func Compatible(app *fsm.Application, w *fsm.Worker) bool {
	return canRunOn(app.WireVersions, app.Release, w)
}

// DriverCompatible is like Compatible for a driver, which runs on the worker's Spark installation. It does not consider
// Status.DriverExclusions.
func DriverCompatible(d *fsm.Driver, w *fsm.Worker) bool {
	return canRunOn(d.WireVersions, d.Release, w)
}

func canRunOn(versions fsm.WireVersionSet, release string, w *fsm.Worker) bool {
	shareWireVersion := versions == 0 || w.WireVersions == 0 || versions&w.WireVersions != 0
	return shareWireVersion && SameMinorRelease(release, w.Release)
}

// ReleaseName returns a text such as "Spark 4.3.0", or a range if only the wire versions are known. It keeps the Scala
// version, which may be the only difference between two installations.
func ReleaseName(release string, versions fsm.WireVersionSet) string {
	name := sparkmsg.WireVersionSet(versions).Releases()
	if release == "" || strings.Contains(name, "Scala") {
		return name
	}
	return "Spark " + release
}

// SameMinorRelease reports whether two Spark releases have the same major and minor number. An unknown release, "",
// matches any other.
func SameMinorRelease(a, b string) bool { return a == "" || b == "" || majorMinor(a) == majorMinor(b) }

// majorMinor returns "4.3" for both "4.3.0" and "4.3.1-SNAPSHOT".
func majorMinor(release string) string {
	major, rest, ok := strings.Cut(release, ".")
	if !ok {
		return release
	}
	minor, _, _ := strings.Cut(rest, ".")
	return major + "." + minor
}
