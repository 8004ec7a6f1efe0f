package browser

import (
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

const (
	outageLength  = 6 * time.Second
	driverError   = "java.sql.SQLException: table invoices does not exist"
	executorError = "java.lang.OutOfMemoryError: Java heap space"
)

// night is a cluster that goes through the events of one bad night.
type night struct {
	*harness.Cluster
	t *testing.T
}

func (n night) peer() testpeer.Common {
	return testpeer.Common{Host: harness.NewHost(n.t), Masters: n.Addresses()}
}

// startWorker starts a worker whose logs report driverError and executorError. stop ends it as a crash does.
func (n night) startWorker() (w *testpeer.Worker, stop func()) {
	peer := n.peer()
	listener, err := net.Listen("tcp", net.JoinHostPort(peer.Host, "0"))
	require.NoError(n.t, err)
	ui := &http.Server{Handler: http.HandlerFunc(serveFailedLog), ReadHeaderTimeout: eventually.Timeout}
	go func() { _ = ui.Serve(listener) }() // until Close
	w, err = testpeer.NewWorker(testpeer.WorkerConfig{
		Common: peer, Cores: 8, MemoryMB: 16384, WebUIURL: "http://" + listener.Addr().String(),
	})
	require.NoError(n.t, err)
	stop = func() {
		w.Close()
		_ = ui.Close() // it may be closed already
	}
	n.t.Cleanup(stop)
	eventually.True(n.t, "the worker to register", w.Registered)
	return w, stop
}

func serveFailedLog(w http.ResponseWriter, r *http.Request) {
	text := `Exception in thread "main" ` + executorError + "\n"
	if r.URL.Query().Has("driverId") {
		text = `Exception in thread "main" ` + driverError + "\n\tat com.example.Billing.main(Billing.java:42)\n"
	}
	fmt.Fprintf(w, "==== Bytes 0-%d of %[1]d of /work/stderr ====\n%s", len(text), text)
}

func (n night) startApp(name string) *testpeer.App {
	a, err := testpeer.NewApp(testpeer.AppConfig{Common: n.peer(), Name: name, MaxCores: new(int32(4))})
	require.NoError(n.t, err)
	n.t.Cleanup(a.Close)
	eventually.True(n.t, "the application to register", func() bool { return a.ID() != "" })
	return a
}

// failDriver runs a driver on the only worker, and has it fail.
func (n night) failDriver(w *testpeer.Worker, name, user string) string {
	client, err := testpeer.NewSubmitClient(testpeer.SubmitConfig{Common: n.peer()})
	require.NoError(n.t, err)
	defer client.Close()
	job := testpeer.DriverJob("com.example.Billing", 1, 1024, false, n.Addresses()...)
	job.Command.JavaOpts = append(job.Command.JavaOpts, "-Dspark.app.name="+name)
	job.Command.Environment[0].Value = user
	submitted, err := client.Submit(n.t.Context(), job)
	require.NoError(n.t, err)
	eventually.True(n.t, "the driver to start", func() bool { return len(w.Drivers()) == 1 })
	w.EndDriver(*submitted.DriverID, sparkmsg.DriverFailed)
	return *submitted.DriverID
}

// loseQuorum kills both standbys, and starts them again after outageLength.
func (n night) loseQuorum() (down []*harness.Master) {
	survivor := n.Leader()
	down = n.Standbys()
	for _, m := range down {
		m.Kill()
	}
	eventually.True(n.t, "the leader to step down", func() bool { return !survivor.IsLeader() })
	time.Sleep(outageLength)
	for _, m := range down {
		m.Start()
	}
	n.AwaitFormed()
	return down
}

// TestNight checks that the pages tell the next morning what failed, when, whose job it was and why.
func TestNight(t *testing.T) {
	skipUnlessFull(t)
	tab := Start(t)
	fewRetries := func(cfg *config.Config) { cfg.Deploy.MaxExecutorRetries = 4 }
	n := night{harness.Start(t, 3, fewRetries, harness.WithFailoverTimeout(time.Second)), t}
	failures := func() { tab.Open(n.Leader().WebURL() + "/events/?failed=true&since=12h") }

	w, crash := n.startWorker()
	driver := n.failDriver(w, "billing-export", "maria")
	app := n.startApp("nightly-report")
	eventually.True(t, "the application to fail", func() bool {
		for id := range app.Executors() {
			w.EndExecutor(app.ID(), id, 52)
		}
		return app.Removed() != ""
	})
	failures()
	tab.WaitText("main", executorError)
	tab.WaitText("main", driverError)

	crash()                       // the logs are gone with it
	tab.WaitText("main", " lost") // under its ID or, if the machine resolves loopback addresses, its name
	var rack []func()
	for range 12 {
		_, stop := n.startWorker()
		rack = append(rack, stop)
	}
	n.startWorker()
	for _, stop := range rack {
		stop()
	}
	tab.WaitText("main", "13 workers lost")
	n.startApp("dashboard")

	down := n.loseQuorum()
	failures()
	tab.WaitText("main", "No leader for")
	for _, m := range append(n.Standbys(), n.Leader()) { // a planned restart
		m.Stop()
		m.Start()
		n.AwaitFormed()
		eventually.True(t, "the restarted master to be in sync", func() bool {
			var st adminapi.Status
			err := new(adminapi.Client).Get(t.Context(), n.Leader().WebURL(), "/v1/status", &st)
			return err == nil && st.Quorum.Tolerance == 1
		})
	}

	tab.Open(n.Leader().WebURL())
	tab.Errors() // the open page has polled masters that were down
	checkMorning(tab, down, driver, app.ID())
}

func checkMorning(tab *Tab, down []*harness.Master, driver, app string) {
	t := tab.t
	base := down[0].WebURL() // this master missed the outage
	expect := func(selector string, patterns ...string) {
		t.Helper()
		text := tab.Text(selector)
		for _, p := range patterns {
			assert.Regexp(t, p, text, tab.URL())
		}
	}
	const clock = `\d\d:\d\d:\d\d`
	outage := fmt.Sprintf(`(?i)quorum lost: (%s|%s) and (%[1]s|%[2]s) were down`, down[0], down[1])

	tab.Open(base + "/events/?failed=true&since=12h")
	expect(".timeline", `day,? \d+ \w+ 20\d\d`, clock+` No leader for [\d.]+ \w+\. until this time `+outage,
		clock+" 13 workers lost",
		clock+" Driver billing-export .user maria. failed "+driver+" .*"+driverError,
		clock+` Application nightly-report .user \w+. failed `+app+" .*"+executorError,
		"Next: Raise spark.executor.memory")
	if rows := Eval[int](tab, `document.querySelectorAll(".timeline tr[id]").length`); rows > 7 {
		t.Errorf("the night takes %d rows, although the planned restart is no failure: %s", rows, tab.Text("main"))
	}
	tab.Check("night-failures")
	tab.Open(base + "/events/")
	tab.Check("night-events")

	tab.Open(base + "/driver/?id=" + driver)
	expect("main", "billing-export", "maria", driverError, "Ended "+clock)
	tab.Screenshot("night-driver") // Check would follow the links to the logs, which are gone
	tab.Open(base + "/app/?appId=" + app)
	expect("#diagnosis", executorError)
	tab.Screenshot("night-application")

	tab.Open(base + "/masters/")
	expect("#failovers", clock+` \S+ `+outage+`\. [\d.]+ \w+`, `Leadership transfer from \S+ [\d.]+ \w+`)
	tab.Check("night-masters")

	tab.Open(base + "/?span=15m")
	expect("#failures", "No leader for", "13 workers lost", "nightly-report", "billing-export")
	expect(".Cores .graph", `^8 4 0 (\d\d:\d\d ?){4}$`)
	tab.Check("night-overview")
	const box = `document.querySelector(".plot").getBoundingClientRect()`
	end := Eval[[]float64](tab, fmt.Sprintf("[%s.right - 2, %[1]s.top + 50]", box))
	Run(tab, chromedp.MouseEvent("mouseMoved", end[0], end[1]))
	tab.WaitText(".readout", "4 of 8 booked")
	tab.Screenshot("night-overview-pointer")
}
