package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
)

// Settings for a stateHost, which replaces {dir} and the ports.
const (
	inRecoveryDir = " SPARK_MASTER_OPTS=-Dspark.deploy.recoveryDirectory={dir}/it's"
	inDefaultDir  = " SPARK_DAEMON_JAVA_OPTS=-Dspark.deploy.recoveryMode=FILESYSTEM"
	inUnit        = " STATE_DIRECTORY={dir}/unit"
	inDir         = " RAFTMASTER_DATA_DIR={dir}"
	ofThree       = " RAFTMASTER_CLUSTER=127.0.0.1:{port},127.0.0.2:{port},127.0.0.1:{port2}"
	onHost        = " SPARK_MASTER_HOST="
	onOtherPort   = " SPARK_MASTER_PORT={port2}"
)

// A stateHost runs masters with changing settings on one file system. Its tests are not parallel, because a process
// that another test forks holds the ports of a stopped master for a moment.
type stateHost struct {
	t     *testing.T
	dir   string
	ports []string // two cluster ports and the web UI
}

func newStateHost(t *testing.T) stateHost { return stateHost{t, t.TempDir(), freePorts(t, 3)} }

func (h stateHost) config(settings string) config.Config {
	const common = "SPARK_LOCAL_IP=127.0.0.1 SPARK_MASTER_PORT={port} SPARK_MASTER_WEBUI_PORT={web} " +
		"XDG_STATE_HOME={dir}/state"
	values := strings.NewReplacer(
		"{dir}", h.dir, "{port}", h.ports[0], "{port2}", h.ports[1], "{web}", h.ports[2], "'", `\'`)
	environ := strings.Fields(values.Replace(common + settings))
	cfg, err := config.Load(config.Source{Flags: config.Flags{"rest-port": "0"}, LookupEnv: config.LookupIn(environ)})
	require.NoError(h.t, err)
	return cfg
}

// start starts a master and stops it again. It returns the log, and the error of the start.
func (h stateHost) start(settings string) (string, error) {
	logger, log := harness.NewLogger(h.t, "master")
	s, err := master.Start(h.config(settings), logger, "test")
	if err == nil {
		s.Kill()
	}
	return log.String(), err
}

// lead runs a master until it leads, and returns its node ID.
func (h stateHost) lead(settings string) string {
	s, err := master.Start(h.config(settings), hclog.NewNullLogger(), "test")
	require.NoError(h.t, err)
	defer s.Kill()
	waitLeader(h.t, h.ports[2])
	return s.Node().NodeID()
}

// recordAddress runs a lone master until its data directory has its new address.
func (h stateHost) recordAddress(cfg config.Config) {
	logger, log := harness.NewLogger(h.t, "moved master")
	logger.SetLevel(hclog.Debug)
	s, err := master.Start(cfg, logger, "test")
	require.NoError(h.t, err)
	defer s.Kill()
	// Raft logs this in the step that writes the entry, which a shutdown waits for.
	eventually.True(h.t, "the new address", func() bool {
		return strings.Contains(log.String(), "updating configuration")
	})
}

// requireSafeAdvice checks that a message points to the documents, and offers no way to move state or start on it.
func requireSafeAdvice(t *testing.T, message string) {
	t.Helper()
	require.Contains(t, message, "troubleshooting.md#state-is-in-another-directory")
	require.NotRegexp(t, `\bmv |--data-dir|--cluster|\.old|has run`, message)
}

// requireRefusal expects a refusal that names the data directory and those that were found.
func (h stateHost) requireRefusal(settings string, found ...string) {
	cfg := h.config(settings)
	_, err := h.start(settings)
	require.ErrorIs(h.t, err, master.ErrStateElsewhere, "start with%s", settings)
	require.Equal(h.t, exitConfig, exitCode(err), "exit code for %v", err)
	require.EqualError(h.t, master.Check(h.t.Context(), cfg, hclog.NewNullLogger()), err.Error())
	requireSafeAdvice(h.t, err.Error())
	mustContain(h.t, err.Error(), found...)
	if !cfg.Ephemeral {
		require.ErrorContains(h.t, err, "empty in "+cfg.DataDir+",")
	}
}

// moveState moves the contents of one data directory to another, which may be above or below it.
func (h stateHost) moveState(from, to string) {
	aside := filepath.Join(h.dir, "aside")
	require.NoError(h.t, os.Rename(from, aside))
	require.NoError(h.t, os.RemoveAll(to))
	require.NoError(h.t, os.MkdirAll(filepath.Dir(to), 0o700))
	require.NoError(h.t, os.Rename(aside, to))
}

func TestMasterRefusesToStartBesideItsState(t *testing.T) {
	for name, steps := range map[string][]string{
		"grow and shrink":          {inRecoveryDir, inRecoveryDir + ofThree, inRecoveryDir},
		"grow under another name":  {inRecoveryDir + onHost + "localhost", inRecoveryDir + ofThree},
		"grow at another address":  {inRecoveryDir + onHost + "127.0.0.9", inRecoveryDir + ofThree},
		"another name":             {inDefaultDir, inDefaultDir + onHost + "localhost"},
		"a unit's address":         {inUnit, inUnit + onHost + "127.0.0.2"},
		"set recovery directory":   {inDefaultDir, inRecoveryDir},
		"set state directory":      {inDefaultDir, inUnit},
		"set data directory":       {inRecoveryDir, inRecoveryDir + inDir + "/new"},
		"unset the package's":      {inUnit + inDir + "/unit/data", inUnit},
		"data directory is parent": {inDir + "/a/raftmaster", inDir + "/a"},
		"data directory is child":  {inDir + "/a", inDir + "/a/b"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newStateHost(t)
			id := h.lead(steps[0])
			last := h.config(steps[0])
			for _, settings := range steps[1:] {
				h.requireRefusal(settings, last.DataDir)
				next := h.config(settings)
				if len(next.Cluster) > 1 && next.Advertise() != last.Advertise() {
					h.recordAddress(h.config(strings.TrimSuffix(settings, ofThree)))
				}
				h.moveState(last.DataDir, next.DataDir)
				require.Equal(t, id, h.lead(settings), "node ID")
				last = next
			}
		})
	}
}

func TestRefusalNamesEveryCopy(t *testing.T) {
	h := newStateHost(t)
	h.lead(inDefaultDir)
	first := h.config(inDefaultDir).DataDir
	second := h.config(inRecoveryDir).DataDir
	require.NoError(t, os.CopyFS(second, os.DirFS(first)))
	h.requireRefusal(inRecoveryDir+ofThree, first, second)
}

func TestMasterStartsBesideOtherState(t *testing.T) {
	for name, c := range map[string]struct {
		before, after string
		warns         bool
	}{
		"new master":                {inRecoveryDir, inRecoveryDir + ofThree + onHost + "127.0.0.2", false},
		"new address and directory": {inRecoveryDir, inRecoveryDir + inDir + "/new" + onHost + "127.0.0.2", true},
		"new master on this host":   {inRecoveryDir, inRecoveryDir + ofThree + onOtherPort, false},
		"listed by another name": {
			inRecoveryDir + onHost + "localhost", inRecoveryDir + ofThree + onHost + "127.0.0.2", false,
		},
		"migration":        {inRecoveryDir, inRecoveryDir + ofThree + " RAFTMASTER_AWAIT_RESTORE=true", true},
		"another port":     {inDefaultDir, inDefaultDir + onOtherPort, true},
		"another address":  {inDefaultDir, inDefaultDir + onHost + "127.0.0.2", true},
		"no recovery mode": {inDefaultDir, "", true},
	} {
		t.Run(name, func(t *testing.T) {
			h := newStateHost(t)
			h.lead(c.before)
			log, err := h.start(c.after)
			require.NoError(t, err)
			require.Equal(t, c.warns, strings.Contains(log, "starting empty beside"), "warning in %s", log)
			for line := range strings.Lines(log) {
				if strings.Contains(line, "starting empty beside") {
					requireSafeAdvice(t, line)
				}
			}
		})
	}
}

func TestStateThatWasMovedAsideIsIgnored(t *testing.T) {
	for _, settings := range []string{inRecoveryDir, inUnit, inUnit + inDir + "/unit/data"} {
		h := newStateHost(t)
		dir := h.config(settings).DataDir
		for _, suffix := range []string{".1767225600", "-old", "-1", ".old"} {
			_, err := h.start(settings)
			require.NoError(t, err)
			require.NoError(t, os.Rename(dir, dir+suffix))
		}
	}
}

// The state belongs to the last address of a lone master, and a directory without a cluster counts as empty.
func TestStateOfAMovedMasterReplacesAnUnusedDirectory(t *testing.T) {
	h := newStateHost(t)
	id := h.lead(inRecoveryDir + onHost + "127.0.0.2")
	_, err := h.start(inRecoveryDir + ofThree)
	require.NoError(t, err)
	h.recordAddress(h.config(inRecoveryDir))
	lone := h.config(inRecoveryDir).DataDir
	h.requireRefusal(inRecoveryDir+ofThree, lone)
	h.moveState(lone, h.config(inRecoveryDir+ofThree).DataDir)
	require.Equal(t, id, h.lead(inRecoveryDir+ofThree), "node ID")
}

func TestMemberRefusesToStartWithoutItsList(t *testing.T) {
	h := newStateHost(t)
	var servers []*master.Server
	for _, address := range []string{"", onHost + "127.0.0.2", onOtherPort} {
		s, err := master.Start(h.config(ofThree+address+" SPARK_MASTER_WEBUI_PORT=0"), hclog.NewNullLogger(), "test")
		require.NoError(t, err)
		servers = append(servers, s)
	}
	eventually.True(t, "the cluster", func() bool { return servers[0].Node().ClusterID() != "" })
	for _, s := range servers {
		s.Kill()
	}
	h.requireRefusal("", h.config(ofThree).DataDir)
}

func TestInstallNamesBothDirectoriesWhileTheMasterRuns(t *testing.T) {
	h := newSwitchHost(t)
	dir := t.TempDir()
	setting := "SPARK_DAEMON_JAVA_OPTS=-Dspark.deploy.recoveryDirectory=" + dir
	writeFile(t, h.envFile, h.env+" "+setting)
	startLone(t, "127.0.0.1", h.ports, setting)
	before := tree(t, h.home)
	lone := filepath.Join(dir, "raftmaster")
	mustContain(t, h.install(t, false), lone+";", lone+"-127.0.0.1-"+h.ports[0])
	require.Equal(t, before, tree(t, h.home))
}
