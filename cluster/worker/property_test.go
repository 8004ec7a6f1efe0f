package worker

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// fuzzer drives a Core with random events from masters, processes and the network.
type fuzzer struct {
	*fixture
	r    *rapid.T
	live []*fakeProcess
}

// step applies one event.
func (d *fuzzer) step() {
	r := d.r
	master := rapid.SampledFrom([]sparkmsg.Address{masterA, masterB}).Draw(r, "master")
	conn := &fakeConn{id: rapid.Uint64Range(1, 4).Draw(r, "conn"), peer: master}
	app := fmt.Sprintf("app-%d", rapid.IntRange(0, 2).Draw(r, "app"))
	id := rapid.Int32Range(0, 3).Draw(r, "id")
	before := len(d.procs)
	switch rapid.IntRange(0, 12).Draw(r, "event") {
	case 0:
		d.OneWay(conn, &master, &sparkmsg.RegisteredWorker{
			Master: ref(master), MasterAddress: master, Duplicate: id == 0,
		})
	case 1:
		d.OneWay(conn, &master, &sparkmsg.MasterChanged{Master: ref(master)})
	case 2:
		d.Closed(conn.id, id == 0)
	case 3, 4:
		m := launch(app, id, master)
		m.Cores, m.Memory = rapid.Int32Range(-1, 4).Draw(r, "cores"), rapid.Int32Range(-1, 900).Draw(r, "memory")
		d.OneWay(conn, &master, m)
	case 5:
		m := driverLaunch(fmt.Sprintf("driver-%d", rapid.IntRange(0, 9).Draw(r, "driver")))
		m.DriverDesc.Cores = rapid.Int32Range(1, 3).Draw(r, "cores")
		d.OneWay(conn, &master, m)
	case 6:
		d.OneWay(conn, &master, &sparkmsg.KillExecutor{MasterURL: "spark://" + master.String(), AppID: app, ExecID: id})
	case 7:
		d.OneWay(conn, &master, &sparkmsg.ApplicationFinished{ID: app})
	case 8, 9:
		d.end()
	case 10:
		d.advance(time.Duration(rapid.IntRange(0, 40).Draw(r, "seconds")) * time.Second)
	case 11:
		d.answerReports(rapid.SampledFrom([]error{nil, sparkrpc.ErrConnClosed, sparkrpc.ErrTimeout}).Draw(r, "answer"))
		d.receipts(nil)
	case 12:
		if len(d.live) > 0 {
			rapid.SampledFrom(d.live).Draw(r, "started").started(int(id) + 2)
		}
	}
	d.live = append(d.live, d.procs[before:]...)
}

// end makes a random process exit.
func (d *fuzzer) end() {
	if len(d.live) == 0 {
		return
	}
	i := rapid.IntRange(0, len(d.live)-1).Draw(d.r, "which")
	p := d.live[i]
	d.live = slices.Delete(d.live, i, i+1)
	if p.exec != nil {
		p.ended(rapid.SampledFrom([]ExecutorEnd{exited(0), exited(137),
			{State: sparkmsg.ExecutorFailed, Message: "no space"},
			{State: sparkmsg.ExecutorKilled}}).Draw(d.r, "end"))
		return
	}
	p.driverEnded(DriverEnd{State: rapid.SampledFrom([]sparkmsg.DriverState{sparkmsg.DriverFinished,
		sparkmsg.DriverFailed,
		sparkmsg.DriverError, sparkmsg.DriverKilled}).Draw(d.r, "driver end")})
}

// check compares the Core's accounting with the running processes.
func (d *fuzzer) check() {
	var cores, memory int
	drivers := map[string]bool{}
	for _, p := range d.live {
		if p.exec != nil {
			cores, memory = cores+int(p.exec.Cores), memory+int(p.exec.MemoryMB)
			continue
		}
		require.False(d.r, drivers[p.name], "%s runs twice", p.name)
		drivers[p.name] = true
	}
	for _, v := range d.drivers {
		cores, memory = cores+v.Cores, memory+v.MemoryMB
	}
	s := d.View()
	require.Equal(d.r, cores, s.CoresUsed, "cores used")
	require.Equal(d.r, memory, s.MemoryUsedMB, "memory used")
	require.Equal(d.r, len(d.live), len(s.Executors)+len(s.Drivers), "executors and drivers")
	require.Len(d.r, s.Drivers, len(drivers))
}

// For any order of launches, exits, failovers and lost responses, the accounting matches the running processes, no
// driver runs twice, and no state remains at the end.
func TestAccountingMatchesRunningProcesses(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		b, _ := registered(t, func(c *CoreConfig) { c.MaxTries = 1 << 20 })
		d := &fuzzer{fixture: b, r: r}
		for range rapid.IntRange(1, 80).Draw(r, "steps") {
			d.step()
			d.check()
		}
		for len(d.live) > 0 {
			d.end()
		}
		d.check()
		last := &fakeConn{id: 99, peer: masterC}
		d.OneWay(last, &masterC, &sparkmsg.MasterChanged{Master: ref(masterC)})
		for i := range 3 {
			d.OneWay(last, &masterC, &sparkmsg.ApplicationFinished{ID: fmt.Sprintf("app-%d", i)})
		}
		for range 50 {
			d.answerReports(nil)
			d.receipts(nil)
			d.advance(time.Second)
		}
		processes, reports := d.Pending()
		require.Zero(r, processes)
		require.Zero(r, reports)
		require.Empty(r, d.apps)
		require.Empty(r, d.reportOrder)
	})
}

func TestTablesDoNotGrow(t *testing.T) {
	b, c := registered(t, nil)
	for i := range 10_000 {
		app := fmt.Sprintf("app-%d", i)
		p := b.launch(c, app, 0)
		p.started(5)
		p.ended(exited(0))
		b.launchDriver(c, fmt.Sprintf("driver-%d", i)).driverEnded(DriverEnd{State: sparkmsg.DriverFinished})
		b.OneWay(c, &masterA, &sparkmsg.ApplicationFinished{ID: app})
		for len(b.reports) > 0 {
			b.answerReports(nil)
		}
		b.receipts(nil)
		b.outbox, b.procs, b.forgot = nil, b.procs[:0], nil
	}
	b.advance(time.Minute)
	assert.Empty(t, b.apps)
	assert.Empty(t, b.executors)
	assert.Empty(t, b.drivers)
	assert.Empty(t, b.reports)
	assert.Empty(t, b.reportOrder)
	require.LessOrEqual(t, len(b.finishedExecutors), 20)
	require.LessOrEqual(t, len(b.finishedDrivers), 20)
	require.LessOrEqual(t, len(b.driverReports), maxDriverReports)
	assert.LessOrEqual(t, b.timers.Held(), 20)
}
