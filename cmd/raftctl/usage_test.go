package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
)

func TestUsageErrors(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := at(t).setenv("RAFTCTL_ENDPOINTS", deadEndpoint)
	for line, want := range map[string]string{
		"":                                   "Maintain workers:",
		"frob":                               `unknown command "frob" for raftctl`,
		"helth":                              "did you mean health?",
		"wrokers --state dead":               "did you mean workers?",
		"cordon w":                           "did you mean drain?",
		"kill etl":                           "did you mean app or driver?",
		"apps --stat x":                      "next: raftctl apps --help",
		"drain w --wait --poll 0s":           "--poll",
		"snapshot":                           "missing command",
		"peers ad x@y:1":                     `unknown command "ad" for raftctl peers`,
		"completion":                         "missing command",
		"completion tcsh":                    "unknown command",
		"--no-such-flag status":              "unknown flag",
		"-o yaml status":                     "must be table or json",
		"--timeout 0s status":                "must be positive",
		"--timeout 5 status":                 "--timeout",
		"--endpoints= status":                "--endpoints must not be empty",
		"--token-file= peers remove x":       "--token-file must not be empty",
		"--endpoints , status":               "no endpoints",
		"--endpoints spark://a:7077 status":  "web UI",
		"--endpoints ftp://a status":         "invalid endpoint",
		"--endpoints http://a/?token=x apps": "invalid endpoint",
		"--endpoints http://a/#x status":     "invalid endpoint",
		"--token-file /no/such/file status":  "/no/such/file",
		"--token-file /dev/zero status":      "/dev/zero",

		"status 1s":                        "require --watch",
		"status --count 1":                 "require --watch",
		"status --watch x":                 "--watch must be",
		"status --watch=1ms":               "--watch must be",
		"status --watch 1s 2s":             "unexpected arguments",
		"status --watch --count -1":        "--count",
		"peers list x":                     "unexpected arguments",
		"peers add":                        "missing argument HOST:PORT|NODE_ID@HOST:PORT",
		"peers add x":                      "invalid peer",
		"peers add @d:7077":                "invalid peer",
		"peers add x@":                     "invalid peer",
		"peers add x@d:1 --wait 0s":        "--wait",
		"peers add x@d:1 --wait 1h":        "--wait",
		"peers remove a b":                 "unexpected arguments",
		"transfer-leadership --to":         "needs an argument",
		"kill worker w":                    "unknown command",
		"kill app":                         "missing argument APP",
		"kill driver":                      "either a driver ID or --all",
		"kill driver x --all":              "either a driver ID or --all",
		"kill driver --all":                "--gateway rest or rpc",
		"decommission":                     "either a worker or --host",
		"decommission w --host h":          "either a worker or --host",
		"clear all":                        "unexpected arguments",
		"driver-status --wait --poll 0s x": "--poll",

		"recover --single":                              "--data-dir is required",
		"recover --data-dir DIR":                        "either --single or --peers",
		"recover --data-dir DIR --single":               "not a data directory",
		"recover --data-dir DIR --single --peers a@b:1": "either --single or --peers",
		"recover --data-dir DIR --peers b:1":            "invalid --peers entry",
		"recover --data-dir DIR --peers a@b:1,a@c:1":    "invalid --peers entry",
		"recover --data-dir DIR --single --reason x":    "--force and --reason",
		"recover --data-dir DIR --single --force":       "--force and --reason",
		"log dump":                "--data-dir is required",
		"log dump --data-dir DIR": "not a data directory",
		"log dump --data-dir DIR --from 5 --to 4": "--to",
		"snapshot inspect DIR/none":               "no such file",
		"snapshot save DIR":                       dir,
		"snapshot save DIR/s --from other":        "--from",

		"drill melt":                       "unknown command",
		"drill transfer --duration 1s":     "unknown flag",
		"drill pause-leader --duration 3h": "fault duration",
		"drill slow-disk --delay 1h":       "sync delay",
		"drill all --rounds 0 --dry-run":   "--repeat",
		"drill history":                    "--history",
		"canary --memory much":             "--memory",
		"canary --masters http://h:8080":   "http",
		"load --masters spark://a":         "invalid --masters",
		"load --workers -1":                "--workers must be positive",
		"load --cores 0":                   "--cores must be positive",
		"load --phases dance --yes":        `"dance"`,
		"load --release 2.4.0 --yes":       "2.4.0",
		"log-level loud":                   "invalid log level",
		"log-level --for 1m":               "require a level",
		"log-level info --for 10ms":        "--for",
		"log-level info --for 48h":         "--for",
		"debug --cpu-profile 1m":           "between 0 and 10s",
		"debug -o a.tgz --file b.tgz":      "both name an archive",
	} {
		s.run(strings.ReplaceAll(line, "DIR", dir)).expect(ctl.ExitUsage, "raftctl: ", want)
	}
	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	assert.Empty(t, files, "files after usage errors")
	// An empty argument, as from an unset variable, must not count as "no argument".
	at(t).with("kill", "driver", "", "--all").run().expect(ctl.ExitUsage, "unexpected arguments")
	at(t).run("--help").ok("Exit codes", "transfer-leadership")
}

func TestJSONFields(t *testing.T) {
	t.Parallel()
	_, s := newFakeCluster(t)
	for line, fields := range map[string]string{
		"status":                    "summary leader endpoints statuses problem",
		"leader":                    "node is_leader leader_url term",
		"health":                    "summary healthy masters errors",
		"health --live":             "alive endpoints",
		"peers list":                "node voters tolerance peers sizes",
		"workers":                   "node applied_index workers",
		"apps":                      "apps",
		"drivers":                   "node drivers",
		"executors":                 "executors",
		"compat list":               "node",
		"events":                    "events errors",
		"log-level":                 "masters errors",
		"version":                   "version commit go platform masters",
		"transfer-leadership --yes": "from to term duration_millis",
	} {
		object := decode[map[string]any](s.run("-o json", line).ok())
		for field := range strings.FieldsSeq(fields) {
			assert.Contains(t, object, field, line)
		}
	}
}

// With -o json, standard output always has one object: the result, or else the failure.
func TestJSONOnFailure(t *testing.T) {
	t.Parallel()
	_, healthy := newFakeCluster(t)
	c, leaderless := newFakeCluster(t)
	c.loseQuorum()
	dead := at(t, deadEndpoint)
	for _, test := range []struct {
		shell
		line string
		code ctl.ExitCode
	}{
		{leaderless, "leader", ctl.ExitNoLeader},
		{leaderless, "transfer-leadership --yes", ctl.ExitNoLeader},
		{dead, "status", ctl.ExitError},
		{dead, "workers", ctl.ExitError},
		{dead, "events --follow", ctl.ExitError},
		{healthy, "driver-status driver-9", ctl.ExitError},
		{healthy, "no-such-command", ctl.ExitUsage},
		{healthy, "peers add x", ctl.ExitUsage},
	} {
		r := test.run("-o json", test.line).expect(test.code)
		f := decode[ctl.Failure](r)
		assert.NotEmpty(t, f.Error, test.line)
		assert.Equal(t, r.code, f.ExitCode, test.line)
		assert.Contains(t, r.stderr, f.Error, test.line)
	}
	for _, line := range []string{"status", "health"} {
		if v := decode[map[string]any](leaderless.run("-o json",
			line).expect(ctl.ExitNoLeader)); v["exit_code"] != nil {
			t.Errorf("%s printed a failure instead of its result: %v", line, v)
		}
	}
	assert.Empty(t, dead.run("leader").stdout, "want no output without -o json")
}

func TestEveryDryRunPrintsJSON(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	master, snapshot := c.Masters[0], filepath.Join(t.TempDir(), "snapshot")
	c.run("snapshot save", snapshot).ok()
	_, fake := newFakeCluster(t, withDrills)
	gateway := "--gateway rest --masters " + startGateway(t, "RUNNING").url
	args := map[string]string{
		"kill app": "app-1", "kill driver": "driver-1 " + gateway, "drain": "w", "undrain": "w", "decommission": "w",
		"compat clear": "w", "peers add": "x@d:7077 --force", "peers remove": "b", "peers promote": "b",
		"submit": gateway + " --class a.Main http://h/j.jar", "load": "--masters spark://" + master.String(),
		"log-level": "debug", "snapshot restore": snapshot + " --endpoints " + master.WebURL(),
	}
	check := func(r result) { decode[map[string]any](r.ok(`"dry_run": true`)) }
	for _, cmd := range allCommands(newRoot(&ctl.Env{})) {
		// The test of recover follows, and migrate has its own, which needs a Spark master.
		name := strings.TrimPrefix(cmd.CommandPath(), "raftctl ")
		if cmd.Flag("dry-run") != nil && name != "recover" && name != "migrate" {
			check(fake.run("-o json", name, "--dry-run", args[name]))
		}
	}
	master.Kill()
	check(at(t).run("-o json recover --dry-run --single --data-dir", master.Config.DataDir))
}

func TestCompletion(t *testing.T) {
	t.Parallel()
	c, _ := newFakeCluster(t)
	c[0].cluster = adminapi.Cluster{
		Workers: []adminapi.Worker{{ID: "worker-1", State: "ALIVE", Host: "h\t1"}, {ID: "worker-2", State: "DEAD"},
			{ID: "other", State: "ALIVE", Host: "192.0.2.1", HostName: "w7"}},
		Apps:         []adminapi.App{{ID: "app-1", Active: true, Name: "Pi", State: "RUNNING"}, {ID: "app-2"}},
		Drivers:      []adminapi.Driver{{ID: "driver-1", Active: true}, {ID: "driver-2"}},
		DrainedHosts: []string{"h", "repair"},
	}
	complete := func(endpoints, line string) (names []string) {
		r := at(t).with("__complete", "--endpoints", endpoints).with(strings.Split(line, " ")...).run().ok()
		for line := range strings.Lines(r.stdout) {
			if fields := strings.Split(strings.TrimSpace(line), "\t"); len(fields) > 2 {
				t.Errorf("suggestion %q has an unescaped tab", line)
			} else if !strings.HasPrefix(line, ":") {
				names = append(names, fields[0])
			}
		}
		return names
	}
	const masters = "a:7077 b:7077 c:7077"
	for line, want := range map[string]string{
		"drain w":                    "w7 worker-1",
		"drain worker-1 w":           "w7",
		"workers --host w":           "w7",
		"describe P":                 "Pi",
		"get workers w7":             "w7",
		"logs app-1 ":                "",
		"undrain ":                   "h repair",
		"kill app ":                  "Pi app-1",
		"kill driver ":               "driver-1",
		"driver-status ":             "driver-1 driver-2",
		"why-waiting ":               "Pi app-1 driver-1",
		"executors --app ":           "Pi app-1 app-2",
		"transfer-leadership --to ":  masters,
		"drill full-disk --target b": "b:7077",
		"log-level --node ":          masters,
		"log-level ":                 "trace debug info warn error",
		"peers remove ":              masters,
		"status -o ":                 "table json",
		"stat":                       "status",
	} {
		var got string
		eventually.True(t, "a completion of "+line+" within its time limit", func() bool {
			start := time.Now()
			got = strings.Join(complete(c[0].url, line), " ")
			return time.Since(start) < completionTimeout
		})
		assert.Equal(t, want, got, "completions of %q", line)
	}
	assert.Nil(t, complete(deadEndpoint+","+serveNothing(t), "drain "), "completions without a master")
	for _, name := range []string{"bash", "zsh", "fish", "powershell"} {
		at(t).run("completion", name).ok("raftctl", "__complete")
	}
}

func TestHelpShowsSwitchesWithoutValues(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"--help", "drill all --help", "help drain"} {
		at(t).run(line).ok("--help help for").lacks("true|false", "default false")
	}
}
