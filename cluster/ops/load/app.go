package load

import (
	"fmt"
	"sync"

	"raftmaster/cluster/client/synthetic"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// application runs a synthetic.App. It implements synthetic.Env and synthetic.Receiver.
type application struct {
	*peer
	desc  *sparkmsg.ApplicationDescription
	model *synthetic.App
}

// addApp adds a new application that stays until the end of the run.
func (g *generator) addApp(leader sparkmsg.Address, executors int, initial *int32) (*application, error) {
	a, err := g.newApp(len(g.apps), leader, executors, initial)
	g.apps = append(g.apps, a)
	return a, err
}

// newApp returns the index-th application, which has single-core executors, even if it fails. A non-nil initial
// enables dynamic allocation.
func (g *generator) newApp(index int, leader sparkmsg.Address, executors int, initial *int32) (*application, error) {
	a := &application{}
	a.peer = g.newPeer(g.cfg.Net+1, index, synthetic.AppEndpoint, leader, a)
	a.desc = synthetic.DescribeApp(fmt.Sprintf("load-%04d", index), a.Address(), 1, g.cfg.ExecutorMB)
	a.desc.User = "load"
	a.desc.AppUIURL = a.webURL()
	a.desc.MaxCores = new(int32(executors))
	a.desc.InitialExecutorLimit = initial
	a.model = synthetic.NewApp(a, synthetic.AppConfig{
		Addr: a.Address(), Masters: []sparkmsg.Address{leader}, Description: a.desc,
	})
	g.server.add(a.Process)
	return a, a.desc.Bind(g.version)
}

func (a *application) Receive(conn synthetic.Conn, in sparkrpc.Inbound) {
	a.handled(in.Msg, a.model.Handle(conn, in.Msg))
	if a.model.ID != "" {
		a.finishRegistration(nil)
	}
}

func (a *application) Disconnected(addr sparkmsg.Address) { a.disconnected(a.model.Master, addr) }

// executors returns the executors of a registered application.
func (a *application) executors() (executors *appExecutors) {
	a.Do(func() { executors = a.g.executorsOf(a.model.ID) })
	return executors
}

// unregister unregisters the application if it is registered, and calls done when the master has processed that.
func (a *application) unregister(done func(error)) {
	a.Do(func() {
		if a.model.ID == "" || a.model.Unregistered {
			done(nil)
			return
		}
		a.model.Unregister()
		barrier(a.model.Master, done)
	})
}

// appExecutors tracks the executors of one application across all workers.
type appExecutors struct {
	mu       sync.Mutex
	running  []runningExecutor // oldest first; the master has acknowledged their RUNNING state
	onLaunch []func()          // each launch calls and removes the first
	// unnotified holds the workers that have launched an executor and have not received ApplicationFinished.
	unnotified map[*worker]bool
}

type runningExecutor struct {
	worker *worker
	*synthetic.Executor
}

func (g *generator) executorsOf(appID string) *appExecutors {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.executors[appID] == nil {
		g.executors[appID] = &appExecutors{unnotified: map[*worker]bool{}}
	}
	return g.executors[appID]
}

// expectLaunch arranges for fn to be called for one future launch.
func (x *appExecutors) expectLaunch(fn func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.onLaunch = append(x.onLaunch, fn)
}

func (x *appExecutors) launched(w *worker) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.unnotified[w] = true
	if len(x.onLaunch) > 0 {
		x.onLaunch[0]()
		x.onLaunch = x.onLaunch[1:]
	}
}

// notified records that a worker has received ApplicationFinished.
func (x *appExecutors) notified(w *worker) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.unnotified, w)
}

func (x *appExecutors) allNotified() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.unnotified) == 0
}

func (x *appExecutors) add(e runningExecutor) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.running = append(x.running, e)
}

func (x *appExecutors) count() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.running)
}

// takeOldest removes and returns the executor that has been running longest.
func (x *appExecutors) takeOldest() (runningExecutor, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.running) == 0 {
		return runningExecutor{}, false
	}
	oldest := x.running[0]
	x.running = x.running[1:]
	return oldest, true
}
