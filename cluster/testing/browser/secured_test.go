package browser

import (
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/realspark"
	"raftmaster/transport/adminapi"
)

// securedCluster runs with the files of raftctl security init, and with no other setting of security or of a web UI.
type securedCluster struct {
	*realspark.Cluster
	t     *testing.T
	tab   *Tab
	dir   string
	spark realspark.Spark
}

func startSecuredCluster(t *testing.T, spark realspark.Spark, masters int, kind realspark.WorkerKind) *securedCluster {
	c := &securedCluster{t: t, tab: Start(t), spark: spark}
	c.Cluster = realspark.NewCluster(t, realspark.Options{
		Kind: realspark.KindRaft, Masters: masters, Spark: spark, Workers: kind,
	})
	c.dir = c.SecurityInit(1)
	c.StartMasters()
	c.StartWorkers(1, realspark.WorkerOptions{Cores: 4, Memory: "4g"})
	return c
}

func (c *securedCluster) read(name string) string {
	c.t.Helper()
	data, err := os.ReadFile(filepath.Join(c.dir, name))
	require.NoError(c.t, err)
	return strings.TrimSpace(string(data))
}

func (c *securedCluster) raftctl(into any, args ...string) {
	c.t.Helper()
	code, err := c.Raftctl(into, append([]string{"--config", filepath.Join(c.dir, "raftctl", "config")}, args...)...)
	require.NoError(c.t, err, "raftctl %v", args)
	require.Zero(c.t, code, "exit code of raftctl %v", args)
}

func (c *securedCluster) signInAsReader(m *realspark.Master) {
	c.t.Helper()
	signIn(c.tab, m.WebURL()+"/apps/", c.read("raftctl/read.token"))
}

// submitScript starts a Python program in cluster mode.
func (c *securedCluster) submitScript() *realspark.ProgramRun {
	c.t.Helper()
	control := c.NewControl("script")
	c.raftctl(nil, "submit", "--spark-version", c.spark.Release, "--driver-memory", "512m",
		"--conf", "spark.pyspark.python="+c.spark.Python, "--conf", "spark.cores.max=1",
		"../realspark/testdata/app.py", control.Address(), control.TaskLog())
	run := control.Next(4 * eventually.Timeout)
	run.StartContext()
	return run
}

// submitJar starts a Java program in cluster mode.
func (c *securedCluster) submitJar() *realspark.ProgramRun {
	c.t.Helper()
	opts := realspark.DriverOptions{Gateway: realspark.GatewayRPC, AppOptions: realspark.AppOptions{Cores: 1}}
	run := c.SubmitDriver(opts).NextRun("")
	run.StartContext()
	return run
}

// openStage goes from the console of m to the running stage of an application.
func (c *securedCluster) openStage(m *realspark.Master, id string) {
	c.t.Helper()
	tab := c.tab
	tab.Open(m.WebURL() + "/apps/")
	tab.Follow(fmt.Sprintf(`main a[href$="appId=%s"]`, id))
	tab.Follow(`a.button[href^="/proxy/"]`)
	tab.WaitText("body", "Active Jobs")
	tab.Follow(`a.name-link[href*="/jobs/job"]`)
	tab.Follow(`a.name-link[href*="/stages/stage"]`)
	tab.WaitText("#active-tasks-table", "SUCCESS")
	c.checkNoFailedRequest()
}

func (c *securedCluster) checkNoFailedRequest() {
	c.t.Helper()
	for _, message := range c.tab.Errors() {
		c.t.Errorf("console error: %s", message)
	}
}

// checkClosed checks that a reader cannot kill, that an outsider cannot read, and that the key of the jobs opens the
// driver's port but not the console.
func (c *securedCluster) checkClosed(m *realspark.Master, id string) {
	c.t.Helper()
	var listed struct{ Apps []adminapi.App }
	c.raftctl(&listed, "apps")
	driver := ""
	for _, app := range listed.Apps {
		if app.ID == id {
			driver = app.UIURL
		}
	}
	encoded := regexp.MustCompile(`secretKey (\S+)`).FindStringSubmatch(c.read("client/spark-defaults.conf"))[1]
	key, err := base64.RawURLEncoding.DecodeString(encoded)
	require.NoError(c.t, err)
	jws, err := jwt.New(jwt.SigningMethodHS256).SignedString(key)
	require.NoError(c.t, err)
	got := map[string]int{
		"reader's kill":      c.tab.Open(m.WebURL() + "/proxy/" + id + "/jobs/job/kill/?id=0"),
		"outsider at driver": c.status(driver+"/jobs/", ""),
		"outsider's API":     c.status(driver+"/api/v1/applications", ""),
		"outsider at proxy":  c.status(m.WebURL()+"/proxy/"+id+"/jobs/", ""),
		"job at driver":      c.status(driver+"/jobs/", jws),
		"job at console":     c.status(m.WebURL()+"/v1/status", jws),
	}
	want := map[string]int{
		"reader's kill": 403, "outsider at driver": 403, "outsider's API": 403, "outsider at proxy": 401,
		"job at driver": 200, "job at console": 401,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		c.t.Errorf("statuses (-want +got):\n%s", diff)
	}
	c.tab.WaitText("main", "has the role read")
	c.tab.Errors()
	assert.Empty(c.t, c.filesWith(encoded, m.DataDir()), "files that hold the key of the jobs")
}

func (c *securedCluster) status(url, token string) int {
	c.t.Helper()
	r, err := http.NewRequestWithContext(c.t.Context(), http.MethodGet, url, nil)
	require.NoError(c.t, err)
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	resp, err := transport.RoundTrip(r)
	require.NoError(c.t, err)
	defer resp.Body.Close()
	return resp.StatusCode
}

func (c *securedCluster) filesWith(text, dir string) (names []string) {
	c.t.Helper()
	err := filepath.WalkDir(dir, func(path string, entry os.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(path)
		if strings.Contains(string(data), text) {
			names = append(names, path)
		}
		return err
	})
	require.NoError(c.t, err)
	return names
}

// beginLongJob starts a job that outlasts the test. Until a task has ended, Spark answers one request of the stage's
// page with 404.
func beginLongJob(run *realspark.ProgramRun) {
	run.Begin(600, 2)
	run.WaitTasksBegun(3)
}

func TestSecuredSparkUIInClientMode(t *testing.T) {
	skipUnlessFull(t)
	c := startSecuredCluster(t, newestSpark(t), 3, realspark.WorkerSpark)
	app := c.StartApp(realspark.AppOptions{Cores: 1}).WaitStarted()
	app.Step("dataframe")
	beginLongJob(app.ProgramRun)
	first := c.WaitLeader()
	c.signInAsReader(first)
	c.openStage(first, app.ID)
	c.checkClosed(first, app.ID)
	c.tab.Open(first.WebURL() + "/app/?appId=" + app.ID)
	c.tab.WaitText("main", c.spark.Release)
	logs := c.filesWith("NullPointerException", filepath.Join(c.dir, "..", "log"))
	assert.Empty(t, logs, "the lookup of the release has caused an exception")

	first.Kill()
	second := c.WaitLeader(first)
	c.signInAsReader(second)
	c.openStage(second, app.ID)
	c.tab.Follow(`#active-tasks-table a[href$="logType=stderr"]`)
	c.tab.WaitText("#log-data", "Showing")
	ui := second.WebURL() + "/proxy/" + app.ID
	for path, text := range map[string]string{"/executors/": "stderr", "/storage/": "Range", "/SQL/": "COMPLETED"} {
		c.tab.Open(ui + path)
		c.tab.WaitText("body", text)
	}
	c.checkNoFailedRequest()

	c.tab.Open(ui + "/environment/")
	c.tab.WaitText("main", "requires a token with the role operate")
	c.tab.Errors()
	c.tab.Follow(`main a[href^="/sign-in/"]`)
	c.tab.Type("input[name=token]", c.read("raftctl/operate.token")+"\n")
	c.tab.WaitText("body", "Java Version")
	c.tab.Open(ui + "/SQL/execution/?id=0")
	c.tab.WaitText("body", "HashAggregate")
	c.checkNoFailedRequest()
}

func TestSecuredSparkUIInClusterMode(t *testing.T) {
	skipUnlessFull(t)
	for name, test := range map[string]struct {
		worker realspark.WorkerKind
		submit func(*securedCluster) *realspark.ProgramRun
	}{
		"jar":                 {realspark.WorkerRaft, (*securedCluster).submitJar},
		"script":              {realspark.WorkerRaft, (*securedCluster).submitScript},
		"script-spark-worker": {realspark.WorkerSpark, (*securedCluster).submitScript},
	} {
		t.Run(name, func(t *testing.T) {
			c := startSecuredCluster(t, newestSpark(t), 1, test.worker)
			run := test.submit(c)
			beginLongJob(run)
			m := c.WaitLeader()
			c.signInAsReader(m)
			c.openStage(m, run.ID)
			c.checkClosed(m, run.ID)
		})
	}
}

func TestSecuredSpark3RunsWithoutUI(t *testing.T) {
	skipUnlessFull(t)
	spark, err := realspark.Install(t.Context(), "3.5.10", t.Logf)
	require.NoError(t, err)
	c := startSecuredCluster(t, spark, 1, realspark.WorkerRaft)
	m := c.WaitLeader()
	c.signInAsReader(m)
	// The setting that spark.ui.enabled refers to must not turn the UI on.
	opts := realspark.AppOptions{Cores: 1, Conf: map[string]string{"spark.ui.prometheus.enabled": "true"}}
	for _, run := range []*realspark.ProgramRun{c.StartApp(opts).WaitStarted().ProgramRun, c.submitJar()} {
		run.Run(1, 0)
		c.tab.Open(m.WebURL() + "/app/?appId=" + run.ID)
		c.tab.WaitText("#no-ui", "Spark 4")
	}
	c.tab.Check("app-without-ui")
}
