package main

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/capability"
)

// switchHost is a machine with Spark, on which the first of three masters is to run.
type switchHost struct {
	home, envFile, token, list string
	stateHome                  string   // XDG_STATE_HOME in env
	ports                      []string // cluster, web UI, REST
	env                        string   // the operator's spark-env.sh, without a final newline
}

func newSwitchHost(t *testing.T) switchHost {
	t.Helper()
	h := switchHost{token: filepath.Join(t.TempDir(), "it's a token"), ports: freePorts(t, 3)}
	h.home, _ = installable(t)
	h.stateHome = t.TempDir()
	h.envFile = filepath.Join(h.home, "conf", "spark-env.sh")
	h.list = "spark://127.0.0.1:" + h.ports[0] + ",127.0.0.2:7077,127.0.0.3:7077"
	h.env = "SPARK_MASTER_HOST=127.0.0.1 SPARK_LOCAL_IP=127.0.0.1 SPARK_MASTER_PORT=" + h.ports[0] +
		" SPARK_MASTER_WEBUI_PORT=" + h.ports[1] + " SPARK_MASTER_OPTS=-Dspark.master.rest.port=" + h.ports[2] +
		" XDG_STATE_HOME=" + shellQuote(h.stateHome)
	writeFile(t, h.envFile, h.env)
	require.NoError(t, os.WriteFile(h.token, []byte("0123456789abcdef0123\n"), 0o600))
	return h
}

func (h switchHost) install(t *testing.T, succeeds bool, flags ...string) string {
	t.Helper()
	return runInstall(t, succeeds, h.home, append([]string{"--cluster", h.list, "--token-file", h.token}, flags...)...)
}

// masterConfig returns the settings with which a master would start.
func (h switchHost) masterConfig(t *testing.T) config.Config {
	t.Helper()
	b := newFakeProgram(map[string]string{"PATH": os.Getenv("PATH"), "SPARK_HOME": h.home}, stopAtOnce)
	cfg, _, err := b.masterConfig(config.Flags{})
	require.NoError(t, err)
	return cfg
}

// occupy serves body on a port.
func occupy(t *testing.T, port, body string) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:"+port)
	require.NoError(t, err)
	server := &httptest.Server{Listener: ln, Config: &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) }),
	}}
	server.Start()
	t.Cleanup(server.Close)
}

func TestInstallWritesSettings(t *testing.T) {
	h := newSwitchHost(t)
	for _, port := range h.ports { // Spark's master is still running.
		occupy(t, port, `{"url" : "spark://a:7077", "workers" : []}`)
	}
	mustContain(t, h.install(t, true), "spark.master "+h.list, "start-worker.sh "+h.list, "is in use")
	cfg := h.masterConfig(t)
	assert.Equal(t, h.list, cfg.ClusterURL())
	assert.True(t, cfg.Forward, "cfg.Forward")
	assert.Equal(t, h.token, cfg.AdminTokenFile)
	installed := tree(t, h.home)
	h.install(t, true)
	runInstall(t, true, h.home) // as after an upgrade of Spark
	assert.Equal(t, installed, tree(t, h.home))
	assert.Empty(t, tree(t, h.stateHome))

	h.list += ",127.0.0.4:7077"
	runInstall(t, true, h.home, "--cluster", h.list)
	cfg = h.masterConfig(t)
	assert.Equal(t, h.list, cfg.ClusterURL(), "after a change of the list")
	assert.Equal(t, h.token, cfg.AdminTokenFile)
	runInstall(t, true, h.home, "--undo")
	text, err := os.ReadFile(h.envFile)
	require.NoError(t, err)
	assert.Equal(t, h.env, string(text), "after --undo")
}

func TestInstallKeepsTheOperatorsFile(t *testing.T) {
	h := newSwitchHost(t)
	shared := filepath.Join(t.TempDir(), "shared.sh")
	require.NoError(t, os.Rename(h.envFile, shared))
	require.NoError(t, os.Chmod(shared, 0o640))
	require.NoError(t, os.Symlink(shared, h.envFile))
	h.install(t, true)
	text, err := os.ReadFile(shared)
	require.NoError(t, err)
	mustContain(t, string(text), h.list)
	writeFile(t, shared, string(text)+"LATER=1\n")
	runInstall(t, true, h.home, "--undo")
	got := tree(t, filepath.Dir(shared))[shared]
	assert.Regexp(t, "^-rw-r-----", got, "after --undo")
	assert.Regexp(t, regexp.QuoteMeta(h.env)+"\nLATER=1\n$", got, "after --undo")
}

func TestInstallOnAWorkersMachine(t *testing.T) {
	home, _ := installable(t)
	before := tree(t, home)
	flags := []string{"--cluster", "spark://203.0.113.1:7077,203.0.113.2:7077", "--token-file", "/only/on/masters"}
	runInstall(t, false, home, flags...)
	mustContain(t, runInstall(t, true, home, append(flags, "--worker")...), "not in the list")
	runInstall(t, true, home, "--undo")
	assert.Equal(t, before, tree(t, home))
}

func TestInstallChangesNothingIfTheMasterWouldNotStart(t *testing.T) {
	for want, spoil := range map[string]func(h *switchHost){
		"not an address of this machine": func(h *switchHost) { // a file that all hosts share
			h.env += " SPARK_MASTER_HOST=203.0.113.1"
			h.list = "spark://203.0.113.1:" + h.ports[0] + ",203.0.113.2:7077"
		},
		"does not contain this master": func(h *switchHost) { h.list = "spark://127.0.0.2:7077,127.0.0.3:7077" },
		"takes no other port":          func(h *switchHost) { occupy(t, h.ports[1], "") },
		"SPARK_MASTER_WEBUI_PORT":      func(h *switchHost) { occupy(t, h.ports[1], "") },
		"chmod o=":                     func(h *switchHost) { require.NoError(t, os.Chmod(h.token, 0o644)) },
		"not a directory":              func(h *switchHost) { h.env += " RAFTMASTER_DATA_DIR=/dev/null/data" },
		"must be host:port":            func(h *switchHost) { h.list = "a,b,c" },
		"overrides RAFTMASTER_FORWARD": func(h *switchHost) {
			h.env += " SPARK_DAEMON_JAVA_OPTS=-Dspark.raftmaster.forward=false"
		},
		"not a master's web UI": func(h *switchHost) { // Spark's master has taken the next port.
			occupy(t, h.ports[0], "")
			occupy(t, h.ports[1], "another program")
		},
		"identity.json": func(h *switchHost) {
			h.env += ` RAFTMASTER_DATA_DIR="$SPARK_HOME/data"`
			writeFile(t, filepath.Join(h.home, "data", "identity.json"), "damaged")
		},
	} {
		h := newSwitchHost(t)
		spoil(&h)
		writeFile(t, h.envFile, h.env)
		before := tree(t, h.home)
		mustContain(t, h.install(t, false), want)
		assert.Equal(t, before, tree(t, h.home))
		assert.Empty(t, tree(t, h.stateHome))
	}
}

func TestInstallWarnsOfStartsThatKillJobs(t *testing.T) {
	h := newSwitchHost(t)
	out := runInstall(t, true, h.home)
	assert.Regexp(t, "kills.*#move-a-running-cluster\n.*#give-a-master-a-data-directory\n.*start-master.sh", out)
	assert.Regexp(t, "kills.*migrate.md#switch-back", runInstall(t, true, h.home, "--undo"))
}

func TestInstallWarnsOfTwoMasters(t *testing.T) {
	h := newSwitchHost(t)
	h.list = "spark://127.0.0.1:" + h.ports[0]
	for masters := 1; masters <= 5; masters++ {
		out := h.install(t, true)
		if masters == 2 {
			mustContain(t, out, "both are needed", "add a third", "spark.master "+h.list)
			assert.NotContains(t, out, "To survive")
		} else {
			assert.NotContains(t, out, "a third", "%d masters", masters)
		}
		h.list += fmt.Sprintf(",127.0.0.%d:7077", masters+1)
	}
}

func TestInstallNamesTheGroupThatItCannotKeep(t *testing.T) {
	capability.NeedRoot(t, "give a file to another group")
	capability.NeedProgram(t, "setpriv")
	const other = 54321
	h := newSwitchHost(t)
	// Without CAP_CHOWN, root can give a file only to itself and its own groups, like any user.
	install := func(flags ...string) (string, error) {
		args := []string{"--bounding-set=-chown", "--inh-caps=-chown", os.Args[0], "install", "--spark-home", h.home}
		cmd := exec.CommandContext(t.Context(), "setpriv", append(args, flags...)...)
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), runMainEnv + "=1"}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	for _, flags := range [][]string{{"--cluster", h.list}, {"--undo"}} {
		before := tree(t, filepath.Dir(h.envFile))
		require.NoError(t, os.Chown(h.envFile, 0, other))
		out, err := install(flags...)
		require.EqualError(t, err, "exit status 78", out)
		mustContain(t, out, h.envFile, "group 54321", "chgrp")
		assert.NotContains(t, out, "as the owner")

		require.NoError(t, os.Chown(h.envFile, other, 0))
		out, err = install(flags...)
		require.EqualError(t, err, "exit status 78", out)
		mustContain(t, out, "as the owner of "+h.envFile)
		assert.NotContains(t, out, "chgrp")
		assert.Equal(t, before, tree(t, filepath.Dir(h.envFile)))

		require.NoError(t, os.Chown(h.envFile, 0, 0))
		out, err = install(flags...)
		require.NoError(t, err, out)
	}
}
