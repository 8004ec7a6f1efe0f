package leader

import (
	"cmp"
	"fmt"
	"time"

	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

var (
	wireB  = sparkmsg.SetOf(sparkmsg.WireB)
	wireE  = sparkmsg.SetOf(sparkmsg.WireE)
	wireDE = sparkmsg.SetOf(sparkmsg.WireD, sparkmsg.WireE)
)

// fakeWorker simulates the messages of a Spark worker.
type fakeWorker struct {
	w        *world
	id, host string
	addr     sparkmsg.Address
	cores    int32
	memory   int32
	url      string
	versions sparkmsg.WireVersionSet
	conn     *fakeConn
	beatAt   time.Time
	// answers, if set, is the master's endpoint in the last request that the worker has handled.
	answers string
}

// worker returns unregistered worker number n, with 4 cores and 8 GiB. It answers probes and receipts.
func (w *world) worker(n int) *fakeWorker {
	host := fmt.Sprintf("host%d", n)
	fw := &fakeWorker{w: w, id: fmt.Sprintf("worker-20260301120000-%s-%d", host, 7000+n), host: host,
		addr: sparkmsg.Address{Host: host, Port: int32(7000 + n)}, cores: 4, memory: 8192,
		url: fmt.Sprintf("http://%s:8081", host), versions: wireE}
	fw.online()
	return fw
}

// online makes the worker reachable and gives it a new connection.
func (fw *fakeWorker) online() {
	fw.w.net.reach[fw.addr] = sparkrpc.ProbeTrue
	fw.w.net.receipts[fw.addr] = true
	fw.conn = fw.w.conn(fw.addr)
}

// joined registers worker number n and sends its empty report. It then sends heartbeats as the clock advances.
func (w *world) joined(n int) *fakeWorker {
	w.t.Helper()
	fw := w.worker(n)
	fw.register()
	fw.latestState()
	w.heartbeating = append(w.heartbeating, fw)
	fw.beatAt = w.clock.now
	return fw
}

func (fw *fakeWorker) ref() sparkmsg.EndpointRef {
	addr := fw.addr
	return sparkmsg.EndpointRef{Name: "Worker", Address: &addr}
}

func (fw *fakeWorker) registration() *sparkmsg.RegisterWorker {
	return &sparkmsg.RegisterWorker{ID: fw.id, Host: fw.host, Port: fw.addr.Port, Worker: fw.ref(), Cores: fw.cores,
		Memory: fw.memory, WorkerWebUIURL: fw.url,
		MasterAddress: sparkmsg.Address{Host: "configured-master", Port: 7077}}
}

// masterEndpoint returns the name to which the worker addresses its messages. By default it has handled all requests.
func (fw *fakeWorker) masterEndpoint() string {
	name := endpointMaster
	for _, entry := range fw.w.net.outbox[fw.addr] {
		switch m := entry.msg.(type) {
		case *sparkmsg.MasterChanged:
			name = m.Master.Name
		case *sparkmsg.RegisteredWorker:
			name = m.Master.Name
		}
	}
	return cmp.Or(fw.answers, name)
}

func (fw *fakeWorker) send(msg sparkmsg.Message) {
	if !fw.conn.unattached {
		fw.w.net.attached[fw.addr] = true
	}
	fw.w.core.OneWay(fw.conn, &fw.addr, fw.masterEndpoint(), fw.versions, msg)
	fw.w.settle()
}

func (fw *fakeWorker) register() { fw.send(fw.registration()) }

func (fw *fakeWorker) heartbeat() {
	fw.beatAt = fw.w.clock.now
	if take := fw.conn.take; take != nil && take(fw.beatAt) { // as the RPC endpoint does for a repetition
		fw.w.fastPathHits++
		return
	}
	fw.send(&sparkmsg.Heartbeat{WorkerID: fw.id, Worker: fw.ref()})
}

// running returns a RUNNING executor as its worker lists it.
func running(app string, exec int32) sparkmsg.ExecutorDescription {
	return sparkmsg.ExecutorDescription{
		AppID: app, ExecID: exec, Cores: 1, MemoryMB: 1024, State: sparkmsg.ExecutorRunning,
	}
}

func (fw *fakeWorker) latestState(list ...sparkmsg.ExecutorDescription) {
	fw.send(&sparkmsg.WorkerLatestState{ID: fw.id, Executors: list})
}

func (fw *fakeWorker) schedulerState(list ...sparkmsg.ExecutorDescription) {
	msg := &sparkmsg.WorkerSchedulerStateResponse{ID: fw.id}
	for _, d := range list {
		msg.ExecResponses = append(msg.ExecResponses, sparkmsg.WorkerExecutorStateResponse{Desc: d})
	}
	fw.send(msg)
}

// report sends ExecutorStateChanged, which must be answered with true.
func (fw *fakeWorker) report(app string, exec int32, state sparkmsg.ExecutorState, exit *int32) {
	fw.w.t.Helper()
	require.True(fw.w.t, fw.w.askBool(&fw.addr,
		&sparkmsg.ExecutorStateChanged{AppID: app, ExecID: exec, State: state, ExitStatus: exit}),
		"the report %s of %s/%d was answered with false", state, app, exec)
}

// close closes the worker's only connection from its side.
func (fw *fakeWorker) close() {
	fw.w.net.attached[fw.addr] = false
	fw.w.core.ConnClosed(fw.addr, true, true)
	fw.w.settle()
}

func (fw *fakeWorker) entry() *fsm.Worker { return fw.w.view().Worker(fw.id) }

// wantState fails the test unless the worker has the given state.
func (fw *fakeWorker) wantState(want fsm.WorkerState) {
	fw.w.t.Helper()
	e := fw.entry()
	require.NotNil(fw.w.t, e, "worker %s", fw.id)
	require.Equal(fw.w.t, want.String(), e.State.String(), "worker %s, reason %q", fw.id, e.RemovalReason)
}

func (fw *fakeWorker) launches() []*sparkmsg.LaunchExecutor {
	return got[*sparkmsg.LaunchExecutor](fw.w.net, fw.addr)
}

func (fw *fakeWorker) kills() []*sparkmsg.KillExecutor {
	return got[*sparkmsg.KillExecutor](fw.w.net, fw.addr)
}

// fakeApp is the application client in a driver.
type fakeApp struct {
	w        *world
	addr     sparkmsg.Address
	desc     *sparkmsg.ApplicationDescription
	versions sparkmsg.WireVersionSet
	conn     *fakeConn
	id       string
	queries  int // number of MasterChanged messages on conn that were acknowledged
}

// app returns unregistered application number n, whose executors need one core and 1 GiB.
func (w *world) app(n int, change ...func(*sparkmsg.ApplicationDescription)) *fakeApp {
	w.t.Helper()
	a := &fakeApp{w: w, addr: sparkmsg.Address{Host: fmt.Sprintf("driver%d", n), Port: int32(40000 + n)},
		versions: wireE,
		desc:     description(fmt.Sprintf("app %d", n))}
	for _, c := range change {
		c(a.desc)
	}
	require.NoError(w.t, a.desc.Bind(sparkmsg.WireE))
	a.online()
	return a
}

func description(name string) *sparkmsg.ApplicationDescription {
	return &sparkmsg.ApplicationDescription{Name: name, User: "etl", AppUIURL: "",
		DefaultProfile: sparkmsg.ResourceProfile{ExecutorResources: []sparkmsg.ExecutorResourceRequest{
			{ResourceName: "cores", Amount: 1}, {ResourceName: "memory", Amount: 1024}}},
		Command: sparkmsg.Command{MainClass: "org.apache.spark.executor.CoarseGrainedExecutorBackend"}}
}

func maxCores(n int32) func(*sparkmsg.ApplicationDescription) {
	return func(d *sparkmsg.ApplicationDescription) { d.MaxCores = &n }
}

func initialLimit(n int32) func(*sparkmsg.ApplicationDescription) {
	return func(d *sparkmsg.ApplicationDescription) { d.InitialExecutorLimit = &n }
}

func (a *fakeApp) online() {
	a.w.net.reach[a.addr] = sparkrpc.ProbeTrue
	a.w.net.attached[a.addr] = true
	a.w.net.asks[a.addr] = func(sparkmsg.Message) (sparkmsg.Message, error) {
		return &sparkmsg.Boolean{Value: true}, nil
	}
	a.conn, a.queries = a.w.conn(a.addr), 0
}

// joinedApp registers application number n.
func (w *world) joinedApp(n int, change ...func(*sparkmsg.ApplicationDescription)) *fakeApp {
	w.t.Helper()
	a := w.app(n, change...)
	a.register()
	require.NotEmpty(w.t, a.id, "application %d got no id", n)
	return a
}

func (a *fakeApp) send(msg sparkmsg.Message) {
	a.w.core.OneWay(a.conn, &a.addr, endpointMaster, a.versions, msg)
	a.w.settle()
	// Like Spark's client, acknowledge MasterChanged at once with the current ID.
	if n := len(pushed[*sparkmsg.MasterChanged](a.conn)); n > a.queries {
		a.queries = n
		a.acknowledge()
	}
}

// register sends RegisterApplication. Like Spark's client, it takes the ID from the last response.
func (a *fakeApp) register() {
	addr := a.addr
	a.send(&sparkmsg.RegisterApplication{AppDescription: a.desc,
		Driver: sparkmsg.EndpointRef{Name: "AppClient", Address: &addr}})
	if ids := a.ids(); len(ids) > 0 {
		a.id = ids[len(ids)-1]
	}
}

func (a *fakeApp) ids() (out []string) {
	for _, m := range got[*sparkmsg.RegisteredApplication](a.w.net, a.addr) {
		out = append(out, m.AppID)
	}
	return out
}

func (a *fakeApp) acknowledge() { a.send(&sparkmsg.MasterChangeAcknowledged{AppID: a.id}) }

// target requests n executors of the default profile.
func (a *fakeApp) target(n int32) bool {
	a.w.t.Helper()
	return a.w.askBool(&a.addr, a.request(n))
}

func (a *fakeApp) request(n int32) *sparkmsg.RequestExecutors {
	return &sparkmsg.RequestExecutors{AppID: a.id,
		ResourceProfileToTotalExecs: []sparkmsg.ProfileTotal{{Profile: a.desc.DefaultProfile, Total: n}}}
}

// close ends the driver's only connection as a timeout does.
func (a *fakeApp) close() { a.disconnect(false) }

// hangUp closes it from the driver's side.
func (a *fakeApp) hangUp() { a.disconnect(true) }

func (a *fakeApp) disconnect(byPeer bool) {
	a.w.net.attached[a.addr] = false
	a.w.core.ConnClosed(a.addr, true, byPeer)
	a.w.settle()
}

func (a *fakeApp) entry() *fsm.Application { return a.w.view().Application(a.id) }

func (a *fakeApp) wantState(want fsm.AppState) {
	a.w.t.Helper()
	e := a.entry()
	require.NotNil(a.w.t, e, "application %s", a.id)
	require.Equal(a.w.t, want.String(), e.State.String(), "application %s, reason %q", a.id, e.EndReason)
}

func (a *fakeApp) updates() []*sparkmsg.ExecutorUpdated {
	return got[*sparkmsg.ExecutorUpdated](a.w.net, a.addr)
}

func (a *fakeApp) added() []*sparkmsg.ExecutorAdded {
	return got[*sparkmsg.ExecutorAdded](a.w.net, a.addr)
}

// executors returns the IDs of the application's executors, including those on decommissioned workers.
func (a *fakeApp) executors() (out []int) {
	a.w.view().ExecutorsOfApp(a.id, func(e *fsm.Executor) bool {
		out = append(out, e.ID)
		return true
	})
	return out
}

// runAll reports every executor of a worker that is LAUNCHING as RUNNING.
func (fw *fakeWorker) runAll() {
	fw.w.t.Helper()
	var keys []fsm.ExecutorKey
	fw.w.view().ExecutorsOfWorker(fw.id, func(e *fsm.Executor) bool {
		if e.State == fsm.ExecutorLaunching {
			keys = append(keys, e.Key())
		}
		return true
	})
	for _, k := range keys {
		fw.report(k.AppID, int32(k.ExecID), sparkmsg.ExecutorRunning, nil)
	}
}

func workerState(e *fsm.Worker) string {
	if e == nil {
		return "unknown"
	}
	return e.State.String() + " " + e.RemovalReason
}
