package realspark

import (
	"html"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/security/redact"
)

var (
	plantedConf = map[string]string{
		"spark.hadoop.fs.s3a.secret.key":          "PLANTED-s3",
		"spark.hadoop.fs.azure.account.key.a":     "PLANTED-azure",
		"spark.executorEnv.AWS_SECRET_ACCESS_KEY": "PLANTED-variable",
		"spark.executor.extraJavaOptions":         "-Ddb.password=PLANTED-option",
		"spark.example.url":                       "postgres://etl:PLANTED-url@db/sales",
		"spark.example.hook":                      "https://hooks/token/PLANTED-path",
	}
	planted = regexp.MustCompile(`PLANTED-\w+`)
	// link matches the links of a page and the routes of the OpenAPI document.
	link = regexp.MustCompile(`(?:href="(/[^"#]*)|"(/v1/[\w/-]+)":)`)
)

// No secret of a job reaches a log or a reader. A secured cluster has no REST port, so an open one covers that.
func TestSecretsOfJobsStayHidden(t *testing.T) {
	forNewest(t, func(t *testing.T, spark Spark) {
		forWorkerKinds(t, func(t *testing.T, kind WorkerKind) {
			for _, gateway := range []Gateway{GatewayRPC, GatewayREST} {
				t.Run(string(gateway), func(t *testing.T) { plantSecrets(t, spark, kind, gateway) })
			}
		})
	})
}

// The worker of 3.5.7 shows the commands of its executors unredacted, and the driver of 4.3.0 its own command line.
func TestReaderGetsNoConfigurationFromSpark(t *testing.T) {
	selectTest(t)
	for release, page := range map[string]string{
		"3.5.7": "/proxy/WORKER/json/",
		"4.3.0": "/proxy/APP/api/v1/applications/APP/environment",
	} {
		t.Run(release, func(t *testing.T) {
			c := NewCluster(t, Options{Kind: KindRaft, Masters: 1, Spark: install(t, release), Workers: WorkerSpark})
			dir := c.SecurityInit(1, "--cipher", "ctr")
			m := c.StartMasters()
			w := c.StartWorkers(1, WorkerOptions{Cores: 1})[0].WaitAlive()
			conf := plantedConf
			if release == "4.3.0" { // One match of spark.redaction.regex would hide the whole command line.
				conf = map[string]string{"spark.sql.catalog.lake.credential": "PLANTED-catalog"}
			}
			app := c.StartApp(AppOptions{Cores: 1, Conf: conf}).WaitStarted()
			waitLive(t, app, 1)
			searchPages(t, m, "Spark Executor Command")

			path := strings.NewReplacer("WORKER", w.ID, "APP", app.ID).Replace(page)
			code, body, err := m.Get(path)
			require.NoError(t, err)
			require.Equal(t, http.StatusForbidden, code, "status for a reader")
			require.Contains(t, body, "role operate")

			token, err := os.ReadFile(filepath.Join(dir, "raftctl", "operate.token"))
			require.NoError(t, err)
			c.opts.ReadToken = strings.TrimSpace(string(token))
			_, body, err = m.Get(path)
			require.NoError(t, err)
			require.Regexp(t, planted, body, "page for an operator")
		})
	}
}

func plantSecrets(t *testing.T, spark Spark, kind WorkerKind, gateway Gateway) {
	jarFile := needCompiler(t, spark)
	opts := Options{Kind: KindRaft, Masters: 1, Spark: spark, Workers: kind}
	worker := WorkerOptions{Cores: 8, Memory: "5g"}
	secured := gateway == GatewayRPC
	if !secured {
		opts.Conf = restConf()
		worker.Conf = map[string]string{"spark.redaction.regex": redact.SparkNames}
	}
	c := NewCluster(t, opts)
	submit := []string{
		"submit", "--gateway", string(gateway), "--spark-version", spark.Release, "--driver-memory", "512m",
		"--conf", "spark.cores.max=1", "--env", "API_TOKEN=PLANTED-environment",
	}
	for key, value := range plantedConf {
		submit = append(submit, "--conf", key+"="+value)
	}
	if secured {
		submit = append(submit, "--config", filepath.Join(c.SecurityInit(1), "raftctl", "config"))
	}
	m := c.StartMasters()
	c.StartWorkers(1, worker)

	start := func(name string, program ...string) {
		control := c.NewControl(name)
		code, err := c.Raftctl(nil, slices.Concat(submit, program, []string{control.Address(), control.TaskLog()})...)
		require.NoError(t, err)
		require.Zero(t, code, "exit code of raftctl")
		control.Next(startTimeout).StartContext()
	}
	start("script", c.script())
	if secured && kind == WorkerRaft {
		start("jar", "--class", controlClass, "--driver-java-options", moduleOptions, jarFile)
	}
	job := AppOptions{Cores: 1, Conf: plantedConf}
	jar := c.SubmitDriver(DriverOptions{Gateway: gateway, AppOptions: job}).NextRun("")
	if !secured || kind == WorkerRaft { // Spark's worker does not give a jar the shared secret.
		jar.StartContext()
	}
	if secured {
		waitLive(t, c.StartApp(job).WaitStarted(), 1)
	} else {
		waitLive(t, jar, 1)
	}
	searchPages(t, m, "Launch Command")
	searchLogs(t, c)
}

// searchPages reads all routes and follows all links with the read token, also to workers and drivers. It must reach
// a log that starts with logHeader.
func searchPages(t *testing.T, m *Master, logHeader string) {
	state, err := m.JSON()
	require.NoError(t, err)
	queue := []string{"/", "/json/", "/metrics", "/environment/", "/v1/openapi.json"}
	for _, d := range state.ActiveDrivers {
		queue = append(queue, "/v1/driver?id="+d.ID, "/v1/logs?offset=0&driver="+d.ID)
	}
	for _, a := range state.ActiveApps {
		queue = append(queue, "/v1/app?id="+a.ID, "/v1/logs?offset=0&app="+a.ID,
			"/proxy/"+a.ID+"/api/v1/applications/"+a.ID+"/environment")
	}
	for _, w := range state.Workers {
		queue = append(queue, "/v1/worker?id="+w.ID, "/proxy/"+w.ID+"/json/")
	}
	// Backups and profiles are for operators, and the filters and orders of tables have too many combinations.
	skipped := regexp.MustCompile(`snapshot|/debug/cpu|/action/|/static/|sort=|^/(events|apps|drivers|workers)/\?`)
	seen := map[string]bool{}
	commands := 0
	for ; len(queue) > 0; queue = queue[1:] {
		path := queue[0]
		if seen[path] || skipped.MatchString(path) {
			continue
		}
		seen[path] = true
		var code int
		var body string
		Eventually(t, startTimeout, path, func() (err error) {
			code, body, err = m.Get(path)
			return err
		})
		assert.Empty(t, planted.FindAllString(body, -1), "secrets in %s", path)
		if code != http.StatusOK {
			continue
		}
		commands += strings.Count(body, logHeader)
		for _, match := range link.FindAllStringSubmatch(body, -1) {
			queue = append(queue, html.UnescapeString(match[1]+match[2]))
		}
	}
	assert.NotZero(t, commands, "none of %d pages shows %q", len(seen), logHeader)
}

// searchLogs reads the logs of all masters, workers, clients, drivers and executors.
func searchLogs(t *testing.T, c *Cluster) {
	files := c.logs()
	err := filepath.WalkDir(c.Workers()[0].WorkDir(), func(path string, _ fs.DirEntry, err error) error {
		if strings.HasPrefix(filepath.Base(path), "std") {
			files = append(files, path)
		}
		return err
	})
	require.NoError(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		assert.Empty(t, planted.FindAllString(string(text), -1), "secrets in %s", file)
	}
}
