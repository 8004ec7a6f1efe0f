package realspark

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// serveWorkerPage makes the page of a worker whose web UI is bound to another address readable at the worker's host.
func serveWorkerPage(t *testing.T, w *Worker) {
	t.Helper()
	listener, err := net.Listen("tcp", net.JoinHostPort(w.Host, strconv.Itoa(workerWebUI)))
	require.NoError(t, err)
	server := &http.Server{Handler: http.HandlerFunc(func(out http.ResponseWriter, _ *http.Request) {
		page, err := fetch(w.WebURL() + "/")
		if err != nil {
			http.Error(out, err.Error(), http.StatusBadGateway)
			return
		}
		_, _ = io.WriteString(out, page) // The master asks again.
	})}
	go func() { _ = server.Serve(listener) }() // It returns when the server is closed.
	t.Cleanup(func() { _ = server.Close() })
}

// Drivers exit while two masters are down, on a worker whose web port the masters cannot reach. Each starts once and is
// UNKNOWN through all later failovers, until the page can be read. The second pair is launched after a failover.
func TestDriversThatExitUnobservedStartOnce(t *testing.T) {
	needSeveralMasters(t)
	forNewest(t, func(t *testing.T, spark Spark) {
		needCompiler(t, spark)
		c, _ := newCluster(t, spark, restConf())
		// The web UI binds to IP, but the masters read pages only from the host of the worker's RPC port.
		w := c.StartWorkers(1, WorkerOptions{Kind: WorkerSpark, IP: c.ClientHost(40)})[0]
		var drivers []*Driver
		checkUnknown := func() {
			t.Helper()
			for _, d := range drivers {
				assert.Contains(t, c.WaitDriver(d.ID, "UNKNOWN").Message, "cannot be read",
					"the status of %s gives no reason", d.ID)
			}
			checkSums(t, c, 0)
		}
		for range 2 {
			var runs []*ProgramRun
			for _, supervise := range []bool{false, true} {
				d := c.SubmitDriver(light(DriverOptions{Supervise: supervise}))
				drivers, runs = append(drivers, d), append(runs, d.NextRun(""))
			}
			leader := c.WaitLeader()
			other := c.Standbys(leader)[0]
			leader.Kill()
			other.Kill()
			for _, run := range runs {
				run.Exit(0)
			}
			Eventually(t, startTimeout, "the worker notices the exits", func() error {
				for _, d := range drivers {
					if len(w.LogMatches("Driver "+d.ID+" exited successfully")) == 0 {
						return fmt.Errorf("no exit of %s in the worker's log", d.ID)
					}
				}
				return nil
			})
			leader.Start()
			other.Start()
			waitAttached(t, c.WaitLeader())
			checkUnknown()
		}
		changeLeader(t, c)
		checkUnknown()

		serveWorkerPage(t, w)
		for _, d := range drivers {
			c.WaitDriver(d.ID, "FINISHED")
			d.ExpectNoRun()
		}
		assert.Len(t, w.LogMatches(`Asked to launch driver \S+`), len(drivers), "launches")
		checkDigests(t, c)
	})
}
