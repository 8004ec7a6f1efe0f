package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/realspark"
	"raftmaster/transport/adminapi"
)

const logIsAtEnd = `isAtEnd(document.getElementById("log"))`

// One click opens the stderr of a running executor on either kind of worker, and new lines appear, although the browser
// cannot reach the workers.
func TestExecutorLogsThroughTheMaster(t *testing.T) {
	skipUnlessFull(t)
	c := realspark.NewCluster(t, realspark.Options{Kind: realspark.KindRaft, Spark: newestSpark(t)})
	leader := c.StartMasters()
	workers := []*realspark.Worker{
		c.StartWorker(realspark.WorkerOptions{Kind: realspark.WorkerSpark, Cores: 1}),
		c.StartWorker(realspark.WorkerOptions{Kind: realspark.WorkerRaft, Cores: 1}),
	}
	tab := Start(t, chromedp.Flag("host-resolver-rules",
		fmt.Sprintf("MAP %s ~NOTFOUND, MAP %s ~NOTFOUND", workers[0].Host, workers[1].Host)))
	workerIDs := []string{workers[0].WaitAlive().ID, workers[1].WaitAlive().ID}
	app := c.StartApp(realspark.AppOptions{JVM: true, ExecutorCores: 1, Conf: map[string]string{
		"spark.scheduler.minRegisteredResourcesRatio": "1", "spark.cores.max": "2",
	}}).WaitStarted()
	executors, err := leader.Executors()
	require.NoError(t, err)
	require.Len(t, executors, 2)
	standby := c.Standbys(leader)[0]
	for stage, e := range executors {
		worker := workers[0]
		if e.WorkerID == workerIDs[1] {
			worker = workers[1]
		}
		tab.Open(standby.WebURL() + "/app/?appId=" + e.AppID)
		tab.Follow(fmt.Sprintf(`a[href$="executor=%d&stream=stderr"]`, e.ID))
		tab.WaitText("#log", "Spark Executor Command")
		app.Run(2, 1)
		tab.WaitText("#log", fmt.Sprintf("in stage %d.0", stage))
		checkLogViewer(t, tab, filepath.Join(worker.WorkDir(), e.AppID, fmt.Sprint(e.ID), "stderr"))

		Eval[string](tab, fmt.Sprintf("location.href = %q", worker.WebURL()))
		tab.Wait(`location.protocol === "chrome-error:"`)
		tab.Errors()
	}

	direct := Start(t)
	direct.Open(workers[1].WebURL())
	direct.Check("worker-own")
	direct.Follow(`a[href$="logType=stderr"]`)
	direct.WaitText("#log", "<img src=x")
	direct.Check("worker-own-log")

	app.Finish()
	for _, e := range executors {
		eventually.NoError(t, "the log of a finished application", func() error {
			var log adminapi.Log
			code, err := c.Raftctl(&log, "logs", "app1", "--executor", fmt.Sprint(e.ID))
			if err == nil && (code != 0 || !log.Ended || !strings.HasPrefix(log.Text, "Spark Executor Command")) {
				err = fmt.Errorf("exit code %d, %+.200v", code, log)
			}
			return err
		})
	}
	require.NoError(t, os.RemoveAll(filepath.Join(workers[0].WorkDir(), executors[0].AppID)))
	for _, e := range executors {
		status, body, err := standby.Get(fmt.Sprintf("/v1/logs?app=%s&executor=%d", e.AppID, e.ID))
		cleaned := status == 404 && strings.Contains(body, "cleaned")
		assert.Equal(t, e.WorkerID == workerIDs[0], cleaned, "reported as cleaned: %d %.300s, %v", status, body, err)
	}
}

// checkLogViewer appends to the log file that the tab shows.
func checkLogViewer(t *testing.T, tab *Tab, path string) {
	write := func(text string) {
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
		if err == nil {
			_, err = f.WriteString(text)
			defer f.Close()
		}
		require.NoError(t, err)
	}
	const markup = `<img src=x onerror="window.injected=1"></span></pre><script>window.injected=1</script>`
	write(strings.Repeat("26/12/01 10:00:00 INFO Filler: a line\n", 100) + "26/12/01 10:00:00 WARN Job: slow\n" +
		"26/12/01 10:00:01 ERROR Job: " + markup + "\n\tat org.example.Job.run(Job.java:1)\n")
	tab.WaitText("#log", markup)
	tab.Wait(logIsAtEnd + ` && !window.injected && !document.querySelector("#log img")`)

	// The view rests while the user reads further up, and then catches up.
	Eval[int](tab, `document.getElementById("log").scrollTop = 100`)
	write("26/12/01 10:00:02 INFO Job: while scrolled up\n")
	Eval[int64](tab, "window.written = Date.now()")
	tab.Wait(`lastResponse > written + pollMillis`)
	assert.NotContains(t, tab.Text("#log"), "while scrolled up", "the log has moved while it was scrolled up")
	assert.Equal(t, 100, Eval[int](tab, `document.getElementById("log").scrollTop`))
	Eval[int](tab, `document.getElementById("log").scrollTop = 1e9`)
	tab.WaitText("#log", "while scrolled up")
	tab.Wait(logIsAtEnd)
	tab.Check("logs")
	tab.Emulate(Phone, "light")
	tab.Wait(logIsAtEnd)
	tab.Emulate(Wide, "light")

	tab.Load(chromedp.SendKeys(chromedp.CSS("#log-search"), "job.java\n"))
	text := tab.Text("#log")
	assert.Contains(t, text, "ERROR Job", "the result of the search")
	assert.NotContains(t, text, "Filler")
}
