package upgrade

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/realspark"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/transport/spark/sparkmsg"
)

var addRelease = flag.String("add-release", "",
	"first add the fixtures of a release; this is the absolute path of its unpacked Linux archive")

// Each directory in testdata holds what the programs of one release wrote. These files never change.
const (
	dataArchive = "data.tar.gz"
	backupFile  = "backup.snap"
)

// What the fixtures contain.
const (
	fixtureApp       = "nightly"
	fixtureMainClass = "org.example.Waiting"
	fixtureGrace     = "7m"
	// fixtureHost is outside the subnets of other tests, because a master that loads a fixture dials its peers.
	fixtureHost = "127.9.0.1"
	// fixtureDriverCores is more than the worker in the fixtures has, so that the driver waits.
	fixtureDriverCores = 8
)

// docs/COMPATIBILITY.md promises that the data directories and backups of every release stay readable.
func TestReadsDataOfEveryRelease(t *testing.T) {
	if *addRelease != "" {
		writeFixtures(t, *addRelease)
	}
	releases, err := filepath.Glob("testdata/raftmaster-*")
	require.NoError(t, err)
	require.NotEmpty(t, releases)
	programs := build(t, nil)
	for _, release := range releases {
		t.Run(filepath.Base(release)+"/data directory", func(t *testing.T) {
			c := prepareCluster(t, programs, 1)
			dir := c.Masters()[0].DataDir()
			require.NoError(t, os.Mkdir(dir, 0o700))
			runTar(t, "--no-same-owner", "-C", dir, "-xzf", filepath.Join(release, dataArchive))
			c.StartMasters()
			c.checkFixtureState()
			c.expect(0, fixtureApp, "events")

			w := c.startWorker(c.ClientHost(0), fixtureDriverCores)
			launch, err := w.Log().Wait("LaunchDriver", time.Minute)
			require.NoError(t, err)
			args := launch.Msg.(*sparkmsg.LaunchDriver).DriverDesc.Command.Arguments
			assert.Contains(t, args, fixtureMainClass, "arguments of the waiting driver")
		})
		t.Run(filepath.Base(release)+"/backup", func(t *testing.T) {
			c := prepareCluster(t, programs, 1)
			c.StartMasters()
			backup := filepath.Join(release, backupFile)
			c.expect(0, "Verified", "snapshot", "inspect", backup, "--verify")
			c.expect(0, "", "snapshot", "restore", backup, "--force-other-cluster", "--yes")
			c.checkFixtureState()
		})
	}
}

func (c *cluster) checkFixtureState() {
	c.t.Helper()
	c.expect(0, fixtureApp, "apps", "--state", "finished")
	c.expect(0, fixtureMainClass, "drivers", "--state", "active,completed", "-o", "json")
	c.expect(0, fixtureGrace, "sharing", "status")
}

// writeFixtures runs the programs of an unpacked archive and keeps their data directory and a backup.
func writeFixtures(t *testing.T, unpacked string) {
	name := filepath.Base(unpacked)
	dir := filepath.Join("testdata", strings.TrimSuffix(name, "-linux-"+runtime.GOARCH))
	require.NoError(t, os.Mkdir(dir, 0o755))
	c := prepareCluster(t, realspark.ProgramsIn(filepath.Join(unpacked, "bin")), 1)
	c.StartMasters()
	common := testpeer.Common{Host: fixtureHost, Masters: c.addresses()}
	w := c.startWorker(fixtureHost, fixtureDriverCores/2)

	app, err := testpeer.NewApp(testpeer.AppConfig{Common: common, Name: fixtureApp})
	require.NoError(t, err)
	defer app.Close()
	eventually.True(t, "an executor", func() bool { return w.CoresUsed() > 0 })
	c.expect(0, "", "sharing", "on", "--grace", fixtureGrace)
	app.Unregister()
	c.expect(0, fixtureApp, "apps", "--state", "finished")

	client, err := testpeer.NewSubmitClient(testpeer.SubmitConfig{Common: common})
	require.NoError(t, err)
	defer client.Close()
	job := testpeer.DriverJob(fixtureMainClass, fixtureDriverCores, 1024, false, common.Masters...)
	_, err = client.Submit(t.Context(), job)
	require.NoError(t, err)
	c.checkFixtureState()

	c.expect(0, "checksum ok", "snapshot", "save", filepath.Join(dir, backupFile))
	m := c.Masters()[0]
	m.Stop()
	runTar(t, "--owner=0", "--group=0", "-C", m.DataDir(), "-czf", filepath.Join(dir, dataArchive), ".")
}

func runTar(t *testing.T, args ...string) {
	t.Helper()
	out, err := exec.Command("tar", args...).CombinedOutput()
	require.NoError(t, err, "tar %v\n%s", args, out)
}
