package leader

import (
	"cmp"
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// driverDesc returns the description that deploy.Client builds for a driver with one core and 1 GiB.
func driverDesc(change ...func(*sparkmsg.DriverDescription)) *sparkmsg.DriverDescription {
	d := &sparkmsg.DriverDescription{JarURL: "file:/jobs/job.jar", Mem: 1024, Cores: 1, Command: sparkmsg.Command{
		MainClass:   "org.apache.spark.deploy.worker.DriverWrapper",
		Arguments:   []string{"{{WORKER_URL}}", "{{USER_JAR}}", "com.example.Job", "7"},
		Environment: []sparkmsg.EnvVar{{Name: "SPARK_USER", Value: "etl"}}, JavaOpts: []string{"-Dspark.app.name=job"}}}
	for _, c := range change {
		c(d)
	}
	return d
}

func supervised(d *sparkmsg.DriverDescription) { d.Supervise = true }

func driverSize(cores, memory int32) func(*sparkmsg.DriverDescription) {
	return func(d *sparkmsg.DriverDescription) { d.Cores, d.Mem = cores, memory }
}

func bound(t *testing.T, d *sparkmsg.DriverDescription, version sparkmsg.WireVersion) *sparkmsg.DriverDescription {
	t.Helper()
	require.NoError(t, d.Bind(version))
	return d
}

// submitted submits a driver as a 4.x client does and returns its id.
func (w *world) submitted(change ...func(*sparkmsg.DriverDescription)) string {
	w.t.Helper()
	return w.submitDesc(bound(w.t, driverDesc(change...), sparkmsg.WireE))
}

func (w *world) submitDesc(d *sparkmsg.DriverDescription) string {
	w.t.Helper()
	answer, err := w.ask(nil, &sparkmsg.RequestSubmitDriver{DriverDescription: d})()
	require.NoError(w.t, err)
	require.IsType(w.t, &sparkmsg.SubmitDriverResponse{}, answer)
	r := answer.(*sparkmsg.SubmitDriverResponse)
	require.True(w.t, r.Success, "the submission was answered with %+v", answer)
	require.NotNil(w.t, r.DriverID, "the submission was answered with %+v", answer)
	return *r.DriverID
}

func (w *world) driver(id string) *fsm.Driver {
	w.t.Helper()
	d := w.view().Driver(id)
	require.NotNil(w.t, d, "there is no driver %s", id)
	return d
}

// wantDriver fails the test unless the driver has the given state.
func (w *world) wantDriver(id string, want fsm.DriverState) *fsm.Driver {
	w.t.Helper()
	d := w.driver(id)
	require.Equal(w.t, want, d.State, "driver %s is %s (%s %s), want %s", id, d.State, d.Exception, d.EndReason, want)
	return d
}

func (w *world) status(id string, conn Conn) *sparkmsg.DriverStatusResponse {
	w.t.Helper()
	var answer sparkmsg.Message
	var failure error
	w.core.Ask(cmp.Or[Conn](conn, clientConn()), nil,
		&sparkmsg.RequestDriverStatus{DriverID: id}, func(m sparkmsg.Message, err error) {
			answer, failure = m, err
		})
	w.settle()
	r, ok := answer.(*sparkmsg.DriverStatusResponse)
	require.NoError(w.t, failure, "the status of %s was answered with %+v", id, answer)
	require.True(w.t, ok, "the status of %s was answered with %+v", id, answer)
	return r
}

func (w *world) killDriver(id string) *sparkmsg.KillDriverResponse {
	w.t.Helper()
	answer, err := w.ask(nil, &sparkmsg.RequestKillDriver{DriverID: id})()
	require.NoError(w.t, err)
	require.IsType(w.t, &sparkmsg.KillDriverResponse{}, answer)
	r := answer.(*sparkmsg.KillDriverResponse)
	require.Equal(w.t, id, r.DriverID)
	return r
}

func (fw *fakeWorker) driverLaunches() (out []*sparkmsg.LaunchDriver) {
	for _, entry := range fw.w.net.outbox[fw.addr] {
		if m, ok := entry.msg.(*sparkmsg.LaunchDriver); ok {
			out = append(out, asReceived(fw.w.t, m, entry.version))
		}
	}
	return out
}

func (fw *fakeWorker) driverKills() []*sparkmsg.KillDriver {
	return got[*sparkmsg.KillDriver](fw.w.net, fw.addr)
}

// driverExits sends DriverStateChanged.
func (fw *fakeWorker) driverExits(id string, state sparkmsg.DriverState) {
	fw.send(&sparkmsg.DriverStateChanged{DriverID: id, State: state})
}

// latestDrivers and schedulerDrivers send worker reports that list only drivers.
func (fw *fakeWorker) latestDrivers(ids ...string) {
	fw.send(&sparkmsg.WorkerLatestState{ID: fw.id, DriverIDs: ids})
}

func (fw *fakeWorker) schedulerDrivers(ids ...string) {
	msg := &sparkmsg.WorkerSchedulerStateResponse{ID: fw.id}
	for _, id := range ids {
		msg.DriverResponses = append(msg.DriverResponses, sparkmsg.WorkerDriverStateResponse{DriverID: id})
	}
	fw.send(msg)
}

// onWorker returns the worker on which a driver is placed.
func (w *world) onWorker(id string, workers ...*fakeWorker) *fakeWorker {
	w.t.Helper()
	d := w.driver(id)
	for _, fw := range workers {
		if fw.id == d.WorkerID {
			return fw
		}
	}
	w.t.Fatalf("driver %s is on %q", id, d.WorkerID)
	return nil
}
