package main

import (
	"fmt"
	"io"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

func TestHelp(t *testing.T) {
	t.Parallel()
	at(t).run("--version").ok("raftctl version ")
	at(t).run("--help").ok("Maintain workers:\n drain ", "Other commands:\n completion", "--token-file")
	at(t).run("help drain").ok("Examples:", "--wait-timeout").lacks("--cacert")
	root := newRoot(&ctl.Env{})
	for name := range strings.SplitSeq("status,health,leader,apps,drivers,executors,workers,why-waiting,submit,"+
		"driver-status,kill app,kill driver,drain,undrain,decommission,logs,events,snapshot save", ",") {
		cmd, _, err := root.Find(strings.Fields(name))
		require.NoError(t, err, name)
		assert.NotEmpty(t, cmd.Example, "example of %s", name)
	}
	// Every example names a command and flags that exist.
	for _, cmd := range append(allCommands(root), root) {
		for line := range strings.Lines(cmd.Example) {
			if line, ok := strings.CutPrefix(line, "  raftctl "); ok {
				line, _, _ = strings.Cut(line, "#")
				line, _, _ = strings.Cut(line, "&&")
				sub, args, err := newRoot(&ctl.Env{}).Find(strings.Fields(line))
				require.NoError(t, err, "invalid example: %s", line)
				assert.False(t, sub.HasSubCommands(), "example without a subcommand: %s", line)
				require.NoError(t, sub.ParseFlags(args), "invalid example: %s", line)
				assert.NoError(t, sub.ValidateArgs(sub.Flags().Args()), "invalid example: %s", line)
			}
		}
	}
}

func TestConfigurationFile(t *testing.T) {
	t.Parallel()
	c, _ := newFakeCluster(t, withTokens(false))
	file := writeFile(t, "config", "# comment\nendpoints = "+c[1].url+" \ntoken-file: token\noutput json\n")
	dir := filepath.Dir(file)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "token"), []byte(operateToken), 0o600))
	const change = "drain w"
	s := at(t)
	s.term.ConfigFiles = []string{filepath.Join(dir, "missing"), file, writeFile(t, "ignored", "nonsense 1")}
	decode[adminapi.WorkerChange](s.run(change).ok())
	at(t).run("--config", file, change).ok()
	at(t).setenv("RAFTCTL_CONFIG", file).run(change).ok()
	at(t).setenv("RAFTCTL_CONFIG", "/missing").run("--config", file, change).ok()
	at(t, c[0].url).setenv("HOME", dir).run("--config", writeFile(t, "c", "token-file=~/token"), change).ok()

	// The environment overrides the file, and a flag overrides both.
	s.setenv("RAFTCTL_ENDPOINTS", deadEndpoint).run("leader").expect(ctl.ExitError, deadEndpoint)
	s.setenv("RAFTCTL_ENDPOINTS", deadEndpoint).run("leader --endpoints", c[0].url).ok()
	s.setenv("RAFTCTL_OUTPUT", "table").run("leader").ok().lacks("{")
	s.setenv("RAFTCTL_OUTPUT", "table").run("leader -o json").ok("{")
	reader := s.setenv("RAFTCTL_TOKEN", readToken)
	reader.run(change).expect(ctl.ExitError, "role operate")
	reader.run(change, "--token-file", filepath.Join(dir, "token")).ok()

	s.run("leader --config /missing").expect(ctl.ExitUsage, "/missing: no such file")
	for content, want := range map[string]string{
		"endpoint = a:8080": `unknown key "endpoint": expected cacert, cert, endpoints`,
		"insecure = true":   "unknown key",
		"output = yaml":     "must be table or json",
		operateToken:        "key = value",
	} {
		s.run("leader --config", writeFile(t, "bad", content)).expect(ctl.ExitUsage, want).lacks(operateToken)
	}
}

func TestOnlyTheSystemConfigurationMayBeUnreadable(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	unreadable := writeFile(t, "unreadable", "")
	require.NoError(t, os.Chmod(unreadable, 0))
	if os.Geteuid() == 0 {
		unreadable = "/proc/sys/vm/drop_caches" // write-only even for root
	}
	s.term.ConfigFiles = []string{unreadable}
	s.run("leader").ok()
	s.term.ConfigFiles = []string{unreadable, writeFile(t, "system", "endpoints "+c[0].url)}
	s.run("leader").expect(ctl.ExitUsage, "permission denied")
}

func TestTimeoutFromConfigurationFile(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]ctl.ExitCode{"20ms": ctl.ExitTimeout, "20": ctl.ExitUsage} {
		var log harness.Log
		file := writeFile(t, "config", "endpoints "+serveNothing(t)+"\ntimeout "+value)
		term := ctl.Terminal{Out: &log, Err: &log, Getenv: func(string) string { return "" }}
		term.ConfigFiles = []string{file}
		assert.Equal(t, want, run(t.Context(), term, []string{"leader"}),
			"timeout %s: exit code\n%s", value, log.String())
	}
}

func (c *realCluster) startApp(name string) *testpeer.App {
	c.t.Helper()
	app, err := testpeer.NewApp(testpeer.AppConfig{
		Common: c.peerConfig(), Name: name, CoresPerExecutor: new(int32(1000)), MemoryMB: 64,
		RegisterEvery: 5 * time.Second, RegisterTries: 500,
	})
	require.NoError(c.t, err)
	c.t.Cleanup(app.Close)
	_, err = app.WaitRegistered(eventually.Timeout)
	require.NoError(c.t, err)
	return app
}

func TestFiltersDetailsAndNames(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	w := c.startWorkload()
	app, worker := w.app.ID(), w.worker.ID()
	driver := decode[adminapi.DriversResponse](c.run("drivers -o json")).Drivers[0].ID
	twins := []*testpeer.App{c.startApp("twin"), c.startApp("twin")}

	c.run("apps --state running").ok(app + " job RUNNING").lacks("twin")
	c.run("get apps --search twi --sort -id --limit 1").ok(twins[1].ID(), "1 of 2 apps shown").lacks(twins[0].ID())
	c.run("apps --since 1h").ok(app)
	for _, line := range []string{
		"apps --user nobody", "apps --since 2999-01-01T00:00:00Z", "workers --state dead", "workers --host other",
		"drivers --state failed", "executors --app " + twins[0].ID(),
	} {
		r := c.run(line).ok(" match")
		assert.Equal(t, 1, strings.Count(r.stdout, "\n"), "want only a header: %v", r)
	}
	c.run("workers --state running").expect(ctl.ExitUsage, "ALIVE, DEAD")
	c.run("apps job --state running").expect(ctl.ExitUsage, "filters apply only to the list")

	w.worker.EndExecutor(app, int32(w.executors[0]), 137)
	ended := fmt.Sprint(app, "/", w.executors[0])
	for _, line := range []string{"app job", "apps " + app, "describe app job", "describe job"} {
		c.await(line, ctl.ExitOK, "Application "+app+" (job)", "Cores 2/2", "RUNNING 1 64 MiB", ended)
	}
	c.run("worker", worker[:12]).ok("Worker "+worker, "3 of 4 cores", app, driver, ended)
	for _, command := range []string{"driver", "driver-status", "why-waiting"} {
		c.run(command, driver[:10]).ok(driver)
	}
	c.run("app", twins[0].ID()).ok("State WAITING (")
	c.run("describe", worker).ok("Worker " + worker)
	c.run("describe", driver).ok("Driver " + driver)
	c.run("describe nothing").expect(ctl.ExitError, `matches "nothing"`)
	c.run("describe job --bogus").expect(ctl.ExitUsage, "--bogus")
	c.run("executors job").ok(app)
	c.run("compat clear worker- --app job").ok(worker)
	c.run("app nothing").expect(ctl.ExitError, `no application matches "nothing"`)

	for _, name := range []string{"twin", "app-"} {
		c.run("kill app --yes", name).expect(ctl.ExitUsage, twins[0].ID(), twins[1].ID())
	}
	c.run("kill app job").expect(ctl.ExitRefused, "Kill app "+app+" (job")
	c.run("kill app job --yes").ok(app)
	c.run("app job").ok("KILLED (by an operator)", "Cores -", "events --subject "+app+" for who")
	c.run("kill app job --yes").ok("already KILLED")
	r := c.run("events --subject job").ok("killed: job", "(by an operator)")
	assert.Equal(t, 1, strings.Count(r.stdout, "kill by"), "want one kill: %v", r)
	c.run("kill driver --yes", driver[:10]).ok(driver)
	c.run("driver-status --wait --poll 20ms", driver[:10]).expect(ctl.ExitUnhealthy, driver+" is KILLED")
	c.run("apps --state active").ok(twins[0].ID(), twins[1].ID()).lacks(app)
}

func TestListFitsTerminal(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	reason := strings.Repeat("ü", 200)
	c[0].cluster.Apps = []adminapi.App{{Name: strings.Repeat("n", 200), State: "FAILED", EndReason: reason}}
	s.run("apps").ok(reason)
	s.term.Width = 100
	for line := range strings.SplitSeq(s.run("apps").ok("n… FAILED", "ü…\n").stdout, "\n") {
		assert.LessOrEqual(t, utf8.RuneCountInString(line), s.term.Width, "line too long: %s", line)
	}
}

func TestWaitsSayWhyNoMasterResponds(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	w := c.startWorkload()
	// A master that is killed in this process first responds as a standby, so the test closes a proxy instead.
	web, err := url.Parse(c.WebURLs()[0])
	require.NoError(t, err)
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(web) }})
	defer proxy.Close()
	endpoint := proxy.URL
	var commands sync.WaitGroup
	t.Cleanup(commands.Wait)
	var logs []*harness.Log
	for _, line := range []string{"drain " + w.worker.ID(), "driver-status " + w.worker.Drivers()[0]} {
		stderr := new(harness.Log)
		logs = append(logs, stderr)
		commands.Go(func() { at(t, endpoint).exec(t.Context(), io.Discard, stderr, line+" --wait --poll 20ms") })
		eventually.True(t, "progress of "+line, func() bool { return stderr.String() != "" })
	}
	proxy.Close()
	for _, stderr := range logs {
		eventually.True(t, "the endpoint's error", func() bool { return strings.Contains(stderr.String(), endpoint) })
	}
}

func TestDrainWaitSurvivesFailover(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	w := c.startWorkload()
	drain := "drain --wait --poll 20ms " + w.worker.ID()
	c.run(drain, "--wait-timeout 50ms").expect(ctl.ExitTimeout, "still draining", "1 driver) is draining\n")
	c.run("workers").ok(" draining\n")

	start := func() (stdout, stderr *harness.Log, done chan ctl.ExitCode) {
		stdout, stderr, done = new(harness.Log), new(harness.Log), make(chan ctl.ExitCode, 1)
		go func() { done <- c.exec(t.Context(), stdout, stderr, drain) }()
		eventually.True(t, "progress", func() bool { return strings.Contains(stderr.String(), "2 executors, 1 dr") })
		return stdout, stderr, done
	}
	_, stderr, done := start()
	c.run("undrain", w.worker.ID()).ok()
	assert.Equal(t, ctl.ExitError, <-done, "after undrain: %s", stderr)
	assert.Contains(t, stderr.String(), "has been undrained")

	stdout, stderr, done := start()
	c.Leader().Kill()
	c.Leader()
	c.await("kill app job --yes", ctl.ExitOK)
	eventually.True(t, "progress", func() bool { return strings.Contains(stderr.String(), "0 executors, 1 driver") })
	assert.Empty(t, stdout.String(), "output while a driver runs")
	w.worker.EndDriver(w.worker.Drivers()[0], sparkmsg.DriverFinished)
	assert.Equal(t, ctl.ExitOK, <-done, "%s", stderr)
	assert.Contains(t, stdout.String(), "is drained and safe to stop", "%s", stderr)
}
