package leader

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

const (
	testBudget = 8 << 20
	floodHost  = "192.0.2.1"
)

// newBudgetWorld returns a world with a budget of the given size, whose state shares no memory with the messages.
func newBudgetWorld(t *testing.T, size int) *world {
	w := newWorld(t, budgetOf(size))
	w.encoded = true
	return w
}

func budgetOf(size int) func(*Config) { return func(c *Config) { c.Settings.MaxStateBytes = size } }

// wantHeapNearAccount ends the world and compares the memory that this frees with the state's account.
func (w *world) wantHeapNearAccount() {
	w.t.Helper()
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	accounted := float64(w.view().Totals().HeapBytes)
	w.heartbeating = nil // Their connections lead to earlier masters.
	w.proposed, w.net.open, w.releases.open, w.net.order = nil, nil, nil, nil
	for addr, outbox := range w.net.outbox { // Only a launch can be large.
		w.net.outbox[addr] = nil
		for _, entry := range outbox {
			if sparkmsg.PackedSize(entry.msg) > 32<<10 {
				w.net.order = append(w.net.order, entry.msg)
			}
		}
	}
	before := heap()
	w.core, w.machine, w.net.order = nil, fsm.NewMachine(), nil
	ratio := (before - heap()) / accounted
	w.t.Logf("%.0f KiB are accounted, and the heap is %.2f times that", accounted/1024, ratio)
	assert.GreaterOrEqual(w.t, ratio, 0.4, "heap per accounted byte")
	assert.LessOrEqual(w.t, ratio, 1.25, "heap per accounted byte")
	w.log.Reset()
}

// together commits everything that fn causes in a few large batches.
func (w *world) together(fn func()) {
	w.held = true
	fn()
	w.held = false
	w.settle()
}

// submitFrom submits a driver from the given address. The result is set once it has been committed or refused.
func (w *world) submitFrom(host string, change ...func(*sparkmsg.DriverDescription)) *sparkmsg.SubmitDriverResponse {
	result := &sparkmsg.SubmitDriverResponse{}
	msg := &sparkmsg.RequestSubmitDriver{DriverDescription: bound(w.t, driverDesc(change...), sparkmsg.WireE)}
	w.core.Ask(w.conn(sparkmsg.Address{Host: host}), nil, msg, func(m sparkmsg.Message, err error) {
		require.NoError(w.t, err)
		*result = *m.(*sparkmsg.SubmitDriverResponse)
	})
	w.settle()
	return result
}

func hugeDriver(d *sparkmsg.DriverDescription) {
	d.Cores, d.Command.JavaOpts = 1000, []string{strings.Repeat("x", 100_000)}
}

// fillQuota submits unplaceable drivers from floodHost, all at once, and returns the last response.
func (w *world) fillQuota() (last *sparkmsg.SubmitDriverResponse) {
	w.together(func() {
		for range testBudget / 2 / 100_000 {
			last = w.submitFrom(floodHost, hugeDriver)
		}
	})
	return last
}

func wantRefusal(t *testing.T, text string) {
	t.Helper()
	assert.Contains(t, text, floodHost)
	assert.Contains(t, text, "spark.raftmaster.state.maxSize")
}

// wantOthersServed checks that a worker, an application and a driver from other addresses all get to run.
func (w *world) wantOthersServed() {
	w.t.Helper()
	fw := w.joined(1)
	w.advance(workerReleaseTimeout)
	r := w.submitFrom("192.0.2.2")
	assert.True(w.t, r.Success, "submission from another address: %s", r.Message)
	assert.Len(w.t, fw.driverLaunches(), 1, "submission from another address: %s", r.Message)
	assert.Len(w.t, w.joinedApp(1, maxCores(1)).executors(), 1, "executors for another address")
}

func TestG60_UnplaceableDriversFillOnlyTheirOwnQuota(t *testing.T) {
	w := newBudgetWorld(t, testBudget)
	wantRefusal(t, w.fillQuota().Message)
	b := w.view().LargestBudget()
	assert.Equal(t, floodHost, b.Source)
	assert.True(t, b.Crowded(), "the flood holds %+v, want nearly half of the limit", b)
	assert.LessOrEqual(t, b.Held, testBudget/2)
	n := len(committed[fsm.SubmitDriver](w))
	assert.Equal(t, w.view().Totals().DriversWaiting, n)
	assert.Zero(t, w.core.term.budget.total)
	w.failover(budgetOf(testBudget))
	wantRefusal(t, w.submitFrom(floodHost, hugeDriver).Message)
	w.wantOthersServed()
	r := w.submitFrom(floodHost)
	assert.True(t, r.Success, "ordinary submission from the same address: %s", r.Message)
	w.failover(budgetOf(2 * testBudget))
	r = w.submitFrom(floodHost, hugeDriver)
	assert.True(t, r.Success, "after the setting was raised: %s", r.Message)
	assert.False(t, w.view().LargestBudget().Crowded(), "crowded after the setting was raised")
	w.wantHeapNearAccount()
}

func TestG60_DescriptionsOfManyStringsAreKeptEncoded(t *testing.T) {
	w := newBudgetWorld(t, testBudget)
	opts := strings.Split(strings.Repeat("x", 20_000), "")
	var last *fakeApp
	w.together(func() {
		for n := range 50 {
			last = w.app(100+n, maxCores(1), func(d *sparkmsg.ApplicationDescription) { d.Command.JavaOpts = opts })
			last.conn.host = floodHost
			last.register()
			last.desc = nil
		}
	})
	refusals := pushed[*sparkmsg.ApplicationRemoved](last.conn)
	require.Len(t, refusals, 1, "refusals")
	wantRefusal(t, refusals[0].Message)

	fw := w.worker(2)
	fw.cores, fw.memory = 100, 1<<20
	fw.register()
	require.Len(t, fw.launches(), w.view().Totals().AppsRunning, "launches")
	assert.Zero(t, w.view().Totals().AppsWaiting, "an accepted application got no executor")
	for _, launch := range fw.launches()[:5] {
		require.Len(t, asReceived(t, launch, sparkmsg.WireE).AppDesc.Command.JavaOpts, len(opts))
	}
	w.wantHeapNearAccount()
}

func TestAccountFollowsTheHeap(t *testing.T) {
	const n = 500
	workers := func(w *world, change func(*sparkmsg.RegisterWorker)) {
		w.together(func() {
			for i := range n {
				fw := w.worker(i)
				m := fw.registration()
				change(m)
				fw.send(m)
			}
		})
	}
	executors := func(w *world) *fakeApp {
		fw := w.worker(1)
		fw.cores, fw.memory = 4*n, 4*n*1024
		fw.register()
		return w.joinedApp(1)
	}
	for name, fill := range map[string]func(*world){
		"workers": func(w *world) { workers(w, func(*sparkmsg.RegisterWorker) {}) },
		"resources": func(w *world) {
			gpus := sparkmsg.ResourceInformation{Name: "gpu"}
			for i := range 200 {
				gpus.Addresses = append(gpus.Addresses, fmt.Sprint(i))
			}
			workers(w, func(m *sparkmsg.RegisterWorker) { m.Resources = []sparkmsg.ResourceInformation{gpus} })
		},
		"applications": func(w *world) {
			w.together(func() {
				for i := range n {
					w.app(i).register()
				}
			})
		},
		"drivers": func(w *world) {
			w.together(func() {
				for range n {
					w.submitFrom(floodHost)
				}
			})
		},
		"executors": func(w *world) { executors(w) },
		"history": func(w *world) {
			a := executors(w)
			a.send(&sparkmsg.UnregisterApplication{AppID: a.id})
			w.failover()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, func(c *Config) { c.Settings.RetainedExecutors = 4 * n })
			w.encoded = true
			fill(w)
			w.wantHeapNearAccount()
		})
	}
}

func TestG60_ExecutorsFillOnlyTheQuotaOfTheirApplication(t *testing.T) {
	w := newBudgetWorld(t, 1<<20)
	fw := w.worker(2)
	fw.cores, fw.memory = 10_000, 1<<30
	fw.register()
	a := w.app(2)
	a.conn.host = floodHost
	a.register()
	b := w.view().Budget(floodHost)
	assert.True(t, b.Crowded(), "the executors hold %+v, want nearly the quota", b)
	assert.LessOrEqual(t, b.Held, b.Quota())
	wantRefusal(t, w.log.String())
	assert.Len(t, w.joinedApp(1, maxCores(10)).executors(), 10, "executors for another address")

	m := a.request(1)
	m.ResourceProfileToTotalExecs[0].Profile.ID = 1
	for i := range fsm.MaxProfileResources {
		profile := &m.ResourceProfileToTotalExecs[0].Profile
		profile.ExecutorResources = append(profile.ExecutorResources,
			sparkmsg.ExecutorResourceRequest{ResourceName: fmt.Sprint("r", i), Amount: 1})
	}
	_, err := w.ask(&a.addr, m)()
	assert.ErrorIs(t, err, fsm.ErrOverBudget, "request for a new profile")
	assert.True(t, a.target(1), "request for a known profile failed")
}

func TestLargeLaunchesAreChargedUntilTheyAreDelivered(t *testing.T) {
	w := newBudgetWorld(t, testBudget)
	fw := w.worker(1)
	fw.cores, fw.memory = 100, 1<<20
	fw.register()
	delete(w.net.receipts, fw.addr)
	w.joinedApp(1, func(d *sparkmsg.ApplicationDescription) {
		d.Command.JavaOpts = []string{strings.Repeat("x", 200_000)}
	})
	n := len(fw.launches())
	assert.NotZero(t, n)
	assert.LessOrEqual(t, n*200_000, testBudget/2, "bytes of undelivered launches")
	w.net.receipts[fw.addr] = true
	w.settle()
	require.Len(t, fw.launches(), 100, "launches once the worker reads them")
}

func TestG60_WorkersFillOnlyTheirOwnQuota(t *testing.T) {
	w := newBudgetWorld(t, 1<<20)
	var first, last *fakeWorker
	w.together(func() {
		for n := range 300 {
			last = w.worker(100 + n)
			last.conn.host, last.cores = floodHost, 0
			if last.register(); first == nil {
				first = last
			}
		}
	})
	refusals := pushed[*sparkmsg.RegisterWorkerFailed](last.conn)
	require.Len(t, refusals, 1, "refusals")
	wantRefusal(t, refusals[0].Message)
	w.operator(fsm.RemoveWorker{Meta: w.meta(), ID: first.id, Reason: "test"})
	first.register()
	first.wantState(fsm.WorkerAlive)
	w.wantOthersServed()
}

func TestWaitingMessagesAreChargedToTheirSource(t *testing.T) {
	w := newBudgetWorld(t, testBudget)
	a, flood := w.joinedApp(1), w.conn(sparkmsg.Address{Host: floodHost})
	ask := func(conn Conn) (err error) {
		w.core.chargeAsk(conn, "KillExecutors", 1<<20, func(_ sparkmsg.Message, e error) { err = e }, func(r replyFunc) {
			w.core.Ask(a.conn, &a.addr, &sparkmsg.KillExecutors{AppID: a.id}, r)
		})
		return err
	}
	w.together(func() {
		handled := 0
		for range 10 {
			w.core.chargeOneWay(flood, "UnregisterApplication", 1<<20, func() {
				handled++
				a.send(&sparkmsg.UnregisterApplication{AppID: a.id})
			})
		}
		err := ask(flood)
		assert.Equal(t, 4, handled, "waiting messages of 1 MiB")
		assert.ErrorIs(t, err, fsm.ErrOverBudget)
		assert.NoError(t, ask(a.conn), "request from another address")
	})
	l := w.core.term.budget
	assert.Zero(t, l.total, "after the commits")
	assert.Empty(t, l.held)
}

// A reservation that outlived its failed proposal would shrink the budget until the end of the term.
func TestFailedProposalReleasesItsReservation(t *testing.T) {
	for name, prepare := range map[string]func(*world) (request func()){
		"workerRegistry.commit": func(w *world) func() { return w.worker(1).register },
		"appRegistry.commit":    func(w *world) func() { return w.app(1).register },
		"driverRegistry.commit": func(w *world) func() {
			return func() {
				req := DriverRequest{Desc: driverDesc(), WireVersions: wireE}
				w.core.SubmitDriver(req, func(DriverSubmission, error) {})
			}
		},
		"executorHandler.request": func(w *world) func() {
			a := w.joinedApp(1, initialLimit(0))
			profile := a.desc.DefaultProfile
			profile.ID = 1
			totals := []sparkmsg.ProfileTotal{{Profile: profile, Total: 1}}
			request := &sparkmsg.RequestExecutors{AppID: a.id, ResourceProfileToTotalExecs: totals}
			return func() { w.ask(&a.addr, request) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			request := prepare(w)
			w.held = true
			request()
			require.Positive(t, w.core.term.budget.total, "bytes that %s has reserved", name)
			w.fail(fsm.ErrInvalidCommand)
			assert.Zero(t, w.core.term.budget.total, "bytes that %s still holds after its proposal has failed", name)
		})
	}
}
