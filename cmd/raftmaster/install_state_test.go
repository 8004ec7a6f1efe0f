package main

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/cluster/testing/capability"
)

const moveSteps = "install.md#move-the-data-directory"

// defaultDir returns the master's default data directory for a value of XDG_STATE_HOME.
func (h switchHost) defaultDir(stateHome string) string {
	return filepath.Join(stateHome, "raftmaster", "127.0.0.1-"+h.ports[0])
}

// useStateHome sets XDG_STATE_HOME, which unlike HOME also applies to root, and returns the data directory.
func (h switchHost) useStateHome(t *testing.T, stateHome string) string {
	writeFile(t, h.envFile, h.env+" XDG_STATE_HOME="+shellQuote(stateHome))
	return h.defaultDir(stateHome)
}

// writeState makes dir the data directory of a master that has joined a cluster.
func (h switchHost) writeState(t *testing.T, dir string) {
	t.Helper()
	p := startLeader(t, h.ports, dir)
	p.terminate(t, syscall.SIGTERM)
}

// giveTo gives the installation to the account alice with that home, and returns her master's data directory. Like an
// account in LDAP, she is known only to getent.
func (h switchHost) giveTo(t *testing.T, home string) string {
	t.Helper()
	capability.NeedRoot(t, "give a directory to another user")
	require.NoError(t, os.Chown(h.home, 54321, 54321))
	bin := t.TempDir()
	entry := shellQuote("alice:x:54321:54321::" + home + ":/bin/sh")
	writeFile(t, filepath.Join(bin, "getent"), "#!/bin/sh\n[ \"$*\" = 'passwd 54321' ] || exit 2\necho "+entry)
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	return h.defaultDir(filepath.Join(home, ".local", "state"))
}

func linkTo(t *testing.T, target string) string {
	t.Helper()
	link := filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.Symlink(target, link))
	return link
}

func TestInstallNamesTheDataDirectory(t *testing.T) {
	h := newSwitchHost(t)
	h.useStateHome(t, h.home)
	require.NotContains(t, runInstall(t, true, h.home), "outlast", "a lone master keeps no state")

	dir := h.useStateHome(t, h.home+"-state")
	mustContain(t, h.install(t, true), dir, "outlast upgrades", "same account")
	require.NoDirExists(t, dir)

	for _, setting := range []string{"RAFTMASTER_DATA_DIR", "SPARK_DAEMON_JAVA_OPTS=-Dspark.deploy.recoveryDirectory"} {
		dir := filepath.Join(linkTo(t, h.home), "data")
		writeFile(t, h.envFile, h.env+" "+setting+"="+dir)
		out := h.install(t, true)
		mustContain(t, out, dir, "outlast upgrades")
		require.NotContains(t, out, moveSteps, setting)
	}
}

func TestInstallRefusesADefaultDirectoryInsideSpark(t *testing.T) {
	h := newSwitchHost(t)
	h.env += " RAFTMASTER_CLUSTER=" + h.list
	previous, _ := installable(t)
	unused, err := raftstore.Open(raftstore.Options{Dir: h.defaultDir(h.home + "/unused"), Logger: hclog.NewNullLogger()})
	require.NoError(t, err)
	require.NoError(t, unused.Close())
	for name, stateHome := range map[string]string{
		"directly":                  h.home + "/.local/state",
		"link to the installation":  linkTo(t, h.home) + "/.local/state",
		"link to a subdirectory":    linkTo(t, h.home+"/conf") + "/.local/state",
		"link that is yet to move":  linkTo(t, previous) + "/.local/state",
		"master that started empty": h.home + "/unused",
	} {
		t.Run(name, func(t *testing.T) {
			dir := h.useStateHome(t, stateHome)
			before := tree(t, h.home)
			for _, flags := range [][]string{{"--cluster", h.list}, nil} {
				out := runInstall(t, false, linkTo(t, h.home), flags...)
				mustContain(t, out, dir, "RAFTMASTER_DATA_DIR", "has run before", moveSteps, "Nothing was changed")
				require.NotContains(t, out, "would not start")
				require.Equal(t, before, tree(t, h.home))
			}
		})
	}
}

func TestInstallWarnsOfStateInsideSpark(t *testing.T) {
	h := newSwitchHost(t)
	dir := h.useStateHome(t, h.home)
	h.writeState(t, dir)
	before := tree(t, dir)
	mustContain(t, h.install(t, true), "Warning", dir, moveSteps)
	require.Equal(t, before, tree(t, dir))
}

func TestInstallSaysThatAListAddsNoMember(t *testing.T) {
	h := newSwitchHost(t)
	dir := h.useStateHome(t, t.TempDir())
	require.NotContains(t, h.install(t, true), "adds no member")
	h.writeState(t, dir)
	out := h.install(t, true)
	mustContain(t, out, "adds no member", "raftctl peers add")
	require.NotContains(t, out, "To survive")
}

func TestRootInstallsForTheOwner(t *testing.T) {
	h := newSwitchHost(t)
	dir := h.giveTo(t, t.TempDir())
	h.writeState(t, dir)
	out := h.install(t, true)
	mustContain(t, out, "alice", dir, "adds no member")
	require.NotContains(t, out, moveSteps)

	dir = h.giveTo(t, h.home)
	mustContain(t, h.install(t, true), "Warning", dir, moveSteps)
}

func TestRootLooksForTheOwnersState(t *testing.T) {
	h := newSwitchHost(t)
	home := t.TempDir()
	dir := h.giveTo(t, home)
	h.writeState(t, dir)
	before := tree(t, home)
	env := []string{"SPARK_HOME=" + linkTo(t, h.home)}

	p := startAs(t, daemonName, inBackground, env, masterClass, "--cluster", h.list)
	p.waitLog(t, "state is in another directory", 1)
	require.Equal(t, exitConfig, p.exitCode(t))
	mustContain(t, p.log.String(), dir, "account alice")
	requireSafeAdvice(t, p.log.String())
	require.Empty(t, tree(t, h.stateHome))

	starts := func(name string, flags ...string) {
		t.Helper()
		p := startAs(t, name, inBackground, env, append([]string{masterClass}, flags...)...)
		p.waitLog(t, "Started REST", 1)
		p.terminate(t, syscall.SIGTERM)
	}
	starts(daemonName) // alone and without state
	starts("raftmaster", "--cluster", h.list)
	require.NoError(t, os.Chown(h.home, 54322, 54322)) // no passwd entry
	starts(daemonName, "--cluster", h.list)
	require.Equal(t, before, tree(t, home))
}

// A token in the account's home stays behind with the state.
func TestAnotherFailureDoesNotHideTheRefusal(t *testing.T) {
	h := newSwitchHost(t)
	h.env += " RAFTMASTER_CLUSTER=" + h.list + " RAFTMASTER_TOKEN_FILE=/left/behind"
	h.useStateHome(t, h.home)
	mustContain(t, runInstall(t, false, h.home), "/left/behind", moveSteps)
}

func TestFailedLookupOfTheOwnerIsReported(t *testing.T) {
	h := newSwitchHost(t)
	h.giveTo(t, t.TempDir())
	require.NoError(t, os.Chown(h.home, 54322, 54322))
	require.NotContains(t, h.install(t, true), "cannot look up", "owner without a passwd entry")

	bin := t.TempDir()
	writeFile(t, filepath.Join(bin, "getent"), "#!/bin/sh\nexit 1\n")
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	require.Contains(t, h.install(t, true), "cannot look up")
}

func TestHomeWithASparkJarIsNoInstallation(t *testing.T) {
	h := newSwitchHost(t)
	home := t.TempDir()
	writeFile(t, filepath.Join(home, "jars", "spark-core_2.12-3.5.1.jar"), "")
	h.useStateHome(t, home+"/.local/state")
	require.NotContains(t, h.install(t, true), moveSteps)
}

func TestDataDirectoryDoesNotMatterWhereNoMasterCanRun(t *testing.T) {
	h := newSwitchHost(t)
	h.env += " SPARK_MASTER_HOST=192.0.2.1 RAFTMASTER_CLUSTER=192.0.2.1:" + h.ports[0] + ",198.51.100.1:7077"
	h.useStateHome(t, h.home)
	out := runInstall(t, true, h.home)
	require.Contains(t, out, "would not start")
	require.NotContains(t, out, moveSteps)

	// A master behind NAT has no listed address either.
	h.env += " SPARK_MASTER_HOST=127.0.0.1 RAFTMASTER_ADVERTISE_HOST=192.0.2.1 RAFTMASTER_TOKEN_FILE=/left/behind"
	h.useStateHome(t, h.home)
	require.Contains(t, runInstall(t, false, h.home), moveSteps)
}
