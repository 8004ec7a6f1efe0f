package masterui

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

// The logs of executors of Spark 3.5.9 and 4.3.0 whose packets to the driver are dropped, shortened.
const (
	startedLog = `26/12/01 10:00:00 INFO CoarseGrainedExecutorBackend: Started daemon with process name: 7685@w1
26/12/01 10:00:00 WARN NativeCodeLoader: Unable to load native-hadoop library for your platform
`
	connectingLog = startedLog + "26/12/01 10:00:01 INFO SecurityManager: Changing view acls to: root\n"
	timedOutLog   = `26/12/01 10:02:01 ERROR RpcOutboxMessage: Ask terminated before connecting successfully
26/12/01 10:02:01 WARN NettyRpcEnv: Ignored failure: java.io.IOException: Connecting to /192.0.2.7:4711 timed out
`
	exitedLog3 = timedOutLog + `Exception in thread "main" java.lang.reflect.UndeclaredThrowableException
Caused by: java.util.concurrent.TimeoutException: Futures timed out after [120 seconds]
26/12/01 10:04:01 ERROR RpcOutboxMessage: Ask terminated before connecting successfully
`
	exitedLog4 = timedOutLog + `Exception in thread "main" 26/12/01 10:04:01 ERROR RpcOutboxMessage: Ask terminated
java.lang.reflect.UndeclaredThrowableException
Caused by: java.util.concurrent.TimeoutException: Cannot receive any reply from laptop:4711 in 120 seconds
`
	connectedLine = "26/12/01 10:00:02 INFO TransportClientFactory: Successfully created connection to /192.0.2.7:4711\n"
	joiningLine   = "26/12/01 10:00:03 INFO CoarseGrainedExecutorBackend: Connecting to driver: spark://laptop:4711\n"
)

func (f *fakeDetails) Suspects(string) adminapi.Suspects { return adminapi.Suspects{} }

// suspectDetails has an application that is at its core limit, as far as the state tells.
type suspectDetails struct {
	*fakeDetails
	suspects adminapi.Suspects
}

func (d suspectDetails) WhyWaiting(id string) (adminapi.WhyWaiting, bool) {
	return adminapi.WhyWaiting{Kind: adminapi.KindApp, ID: id, Limit: adminapi.LimitMaxCores}, true
}

func (d suspectDetails) Suspects(string) adminapi.Suspects { return d.suspects }

// diagnoseSuspects returns the diagnosis and the page of an application whose suspects have written log.
func diagnoseSuspects(t *testing.T, suspects adminapi.Suspects, log http.HandlerFunc) (adminapi.WhyResponse, string) {
	t.Helper()
	f := newLogFixture(t, log)
	suspects.DriverAddress = "laptop:4711"
	f.opts.Details = suspectDetails{f.opts.Details.(*fakeDetails), suspects}
	f.opts.Redact = func(s string) string { return s }
	var why adminapi.WhyResponse
	require.NoError(t, json.Unmarshal(f.get("/v1/why-waiting?id=app-1").Body.Bytes(), &why))
	return why, visibleText(f.get("/app/?appId=app-1").Body.String())
}

func TestRunningExecutorThatHasNotReachedTheDriver(t *testing.T) {
	running := adminapi.Suspects{Running: []adminapi.Executor{{ID: 4, WorkerID: "log-worker", HostName: "w1"}}}
	for name, c := range map[string]struct {
		log       string
		unreached bool
	}{
		"first attempt":          {connectingLog, true},
		"second attempt":         {connectingLog + timedOutLog, true},
		"warnings only":          {timedOutLog, true},
		"still starting":         {startedLog, false},
		"silent":                 {"", false},
		"level set by driver":    {connectingLog + connectedLine, false},
		"quiet network loggers":  {connectingLog + joiningLine, false},
		"second attempt worked":  {connectingLog + timedOutLog + connectedLine, false},
		"another peer timed out": {strings.ReplaceAll(timedOutLog, "4711", "7337"), false},
		"busy":                   {connectingLog + strings.Repeat("output\n", causeLogBytes), false},
	} {
		why, page := diagnoseSuspects(t, running, serveLogText(c.log))
		assert.Equal(t, c.unreached, why.Limit == adminapi.LimitUnreached,
			"%s: limit %s: %s", name, why.Limit, why.Text)
		if c.unreached {
			mustContain(t, page, "Executor 4 on w1 has not reached the driver at laptop:4711", "firewalls",
				"Logs of executor 4")
		}
	}
	why, _ := diagnoseSuspects(t, running, http.NotFound)
	assert.Equal(t, adminapi.LimitMaxCores, why.Limit, "without a log: %s", why.Text)
}

func TestOneExitWithAKnownCauseIsEnough(t *testing.T) {
	const taskFailure = "java.net.ConnectException: Connection refused\n" // of a database, not of the driver
	for log, advice := range map[string]string{
		exitedLog3: "laptop:4711", exitedLog4: "laptop:4711", "java.lang.OutOfMemoryError\n": "spark.executor.memory",
		"a.UnheardOfException\n": "", taskFailure: "",
		strings.Replace(exitedLog3, "Futures", "Future", 1): "laptop:4711", // Scala 2.13
	} {
		exits := &adminapi.Exits{Count: 1, Last: adminapi.RemovedExecutor{ExitStatus: new(1)}}
		exits.DriverAddress = "laptop:4711"
		why, page := diagnoseSuspects(t, adminapi.Suspects{Exits: exits, ExitsText: "1 exited"}, serveLogText(log))
		if advice == "" {
			assert.NotEqual(t, adminapi.LimitExiting, why.Limit, log)
		} else {
			assert.Equal(t, adminapi.LimitExiting, why.Limit, log)
			mustContain(t, page, "An executor has failed", "1 exited.", advice)
		}
	}
}
