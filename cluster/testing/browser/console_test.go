package browser

import (
	"fmt"
	"net/url"
	"slices"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/realspark"
	"raftmaster/cluster/testing/testpeer"
)

// markup would set window.injected if a page treated it as HTML.
const markup = `<img src=x onerror="window.injected=1">`

// smallCluster has three masters, a live and a dead worker, a driver, a running application whose name is markup, and
// an application that fits no worker.
type smallCluster struct {
	*harness.Cluster
	worker, driver, running, waiting string
}

func startSmallCluster(t *testing.T) smallCluster {
	t.Helper()
	c := smallCluster{Cluster: harness.Start(t, 3)}
	peer := func() testpeer.Common { return testpeer.Common{Host: harness.NewHost(t), Masters: c.Addresses()} }
	startWorker := func() *testpeer.Worker {
		w, err := testpeer.NewWorker(testpeer.WorkerConfig{Common: peer(), Cores: 8, MemoryMB: 16384})
		require.NoError(t, err)
		t.Cleanup(w.Close)
		eventually.True(t, "the worker to register", w.Registered)
		return w
	}
	startApp := func(name string, memoryMB int32) string {
		a, err := testpeer.NewApp(testpeer.AppConfig{
			Common: peer(), Name: name, MemoryMB: memoryMB, MaxCores: new(int32(4)), CoresPerExecutor: new(int32(2)),
		})
		require.NoError(t, err)
		t.Cleanup(a.Close)
		eventually.True(t, "the application to register", func() bool { return a.ID() != "" })
		return a.ID()
	}
	startWorker().Close()
	c.worker = startWorker().ID()
	c.running, c.waiting = startApp(markup, 1024), startApp("too-large", 65536)

	client, err := testpeer.NewSubmitClient(testpeer.SubmitConfig{Common: peer()})
	require.NoError(t, err)
	defer client.Close()
	submitted, err := client.Submit(t.Context(), testpeer.DriverJob(markup, 1, 1024, false, c.Addresses()...))
	require.NoError(t, err)
	c.driver = *submitted.DriverID
	return c
}

// TestSmoke is the only test of the console below tier full.
func TestSmoke(t *testing.T) {
	tab, c := Start(t), startSmallCluster(t)
	tab.Open(c.Leader().WebURL())
	tab.WaitText("#health", "Healthy")
	tab.WaitText("#attention", "too-large cannot start")
	tab.WaitText("#largest", markup)
	tab.Check("overview")
	height := Eval[int](tab, "document.documentElement.scrollHeight")
	assert.LessOrEqual(t, height, 900, "the overview is higher than one screen")

	tab.Follow(`#attention a[href*="appId"]`)
	tab.WaitText("main", "spark.executor.memory")

	c.Standbys()[0].Kill()
	tab.WaitText("#health", "one more failure stops scheduling")
	tab.Wait(`document.title.startsWith("At risk") && !window.injected`)
}

// checkPages runs Check on every kind of page. Other tests check the pages that need real workers or tokens.
func checkPages(tab *Tab, prefix, base, worker, app, driver string) {
	for _, p := range [][2]string{
		{"overview", "/"}, {"applications", "/apps/"}, {"application", "/app/?appId=" + app},
		{"sharing", "/sharing/"}, {"drivers", "/drivers/"}, {"driver", "/driver/?id=" + driver},
		{"workers", "/workers/"}, {"map", "/workers/?view=map"}, {"worker", "/worker/?id=" + worker},
		{"masters", "/masters/"}, {"environment", "/environment/"}, {"events", "/events/"}, {"master-log", "/logs/"},
		{"search", "/search/?q=" + url.QueryEscape("r")},
		{"kill", "/action/kill?kind=app&id=" + app},
	} {
		assert.Equal(tab.t, 200, tab.Open(base+p[1]), "status of %s", p[1])
		tab.Check(prefix + "-" + p[0])
		if Eval[bool](tab, `Boolean(window.injected || document.querySelector("img"))`) {
			tab.t.Errorf("%s shows a name as HTML", p[1])
		}
	}
}

func TestEveryPage(t *testing.T) {
	skipUnlessFull(t)
	tab, c := Start(t), startSmallCluster(t)
	checkPages(tab, "leader", c.Leader().WebURL(), c.worker, c.running, c.driver)
	checkPages(tab, "standby", c.Standbys()[0].WebURL(), c.worker, c.waiting, c.driver)
}

func TestThemeSearchKeyAndPause(t *testing.T) {
	skipUnlessFull(t)
	tab, c := Start(t), startSmallCluster(t)
	tab.Open(c.Leader().WebURL())
	const background = "getComputedStyle(document.body).backgroundColor"
	light := Eval[string](tab, background)
	tab.Type("#theme", "D")
	tab.Load(chromedp.Reload())
	assert.NotEqual(t, light, Eval[string](tab, background), "the dark theme did not survive a reload")

	Run(tab, chromedp.KeyEvent("/"))
	tab.Wait(`document.activeElement.id === "search"`)

	tab.Click("#pause")
	tab.Wait(`!polling`)
	c.Standbys()[0].Kill()
	tab.Wait(`Date.now() - lastResponse > offlineMillis + pollMillis`)
	health := tab.Text("#health, #offline")
	assert.Regexp(t, `^Healthy`, health)
	assert.NotContains(t, health, "respond")
	tab.Click("#pause")
	tab.WaitText("#health", "At risk")
}

func TestUpdateKeepsSelectionFocusAndDialog(t *testing.T) {
	skipUnlessFull(t)
	tab, c := Start(t), startSmallCluster(t)
	tab.Open(c.Leader().WebURL())
	tab.WaitText("#largest", markup)
	Eval[chromedp.Void](tab, `document.querySelector("#largest td a").focus();
		getSelection().selectAllChildren(document.querySelector("#largest td a"))`)
	c.Standbys()[0].Kill()
	tab.WaitText("#attention", "is down")
	tab.Wait(fmt.Sprintf(`getSelection().toString() === %q && document.activeElement.matches("#largest td a")`, markup))

	tab.Open(c.Leader().WebURL() + "/app/?appId=" + c.running)
	tab.Click(`a[href*="/action/kill"]`)
	tab.WaitText("dialog", "raftctl kill")
	c.StartAll()
	tab.WaitText("#health", "Healthy")
	tab.WaitText("dialog", "raftctl kill")
}

func TestLeaderKill(t *testing.T) {
	skipUnlessFull(t)
	onLeader, onStandby := Start(t), Start(t)
	c := realspark.NewCluster(t, realspark.Options{
		Kind: realspark.KindRaft, MasterArgs: []string{"--failover-timeout", "3s"},
	})
	first := c.StartMasters()
	standby := c.Standbys(first)[0]
	onLeader.Open(first.WebURL() + "/workers/")
	onStandby.Open(standby.WebURL())
	onStandby.WaitText("#health", "No workers: no worker is running, so no job can start; 3 masters are in sync")

	first.Kill()
	second := c.WaitLeader(first)
	onStandby.WaitText(".totals", "Leader "+second.Address())
	onStandby.WaitText("#health", "At risk: "+first.Address()+" is down")
	onStandby.Wait(`document.querySelector(".chart .failover")`)
	onStandby.Check("at-risk")

	onLeader.WaitText("#offline", "does not respond")
	onLeader.Wait(`getComputedStyle(document.querySelector("main")).opacity < 1`)
	onLeader.Screenshot("offline")
	onLeader.Follow(fmt.Sprintf(`#offline a[href="%s/workers/"]`, second.WebURL()))
	onLeader.WaitText("footer", "Served by "+second.Address())

	masters := c.Masters()
	masters[slices.IndexFunc(masters, func(m *realspark.Master) bool { return m != first && m != standby })].Kill()
	onStandby.WaitText("#health", "No leader: running jobs continue, nothing new starts. Next: start or reconnect 1 of")
	onStandby.Check("no-leader")
}
