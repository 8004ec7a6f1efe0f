package realspark

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Workers and applications of two Spark releases share one cluster at the same
// time: every application gets executors on workers of its own release only, and
// a failover changes nothing about that.
func TestMixedReleases(t *testing.T) { mixReleases(t, defaultWorkers(t)) }

// Each raftmaster worker launches executors of its own Spark installation.
func TestMixedReleasesWithGoWorkers(t *testing.T) { mixReleases(t, WorkerRaft) }

func mixReleases(t *testing.T, kind WorkerKind) {
	t.Helper()
	needSeveralMasters(t)
	selectTest(t)
	list := releases()
	if len(list) < 2 {
		t.Skipf("LEFT OUT: %s names one release only", releasesEnv)
	}
	var sparks []Spark
	for _, release := range []string{list[0], list[len(list)-1]} {
		sparks = append(sparks, install(t, release))
	}
	shareCluster(t, sparks, kind, false)
}

// In both deploy modes, spark-submit exits with an error that names the two releases.
func TestJobOfAnotherReleaseFails(t *testing.T) {
	needSeveralMasters(t)
	selectTest(t)
	other := install(t, "3.5.10")
	needCompiler(t, other)
	c, _ := newCluster(t, install(t, "4.3.0"), map[string]string{"spark.raftmaster.release.timeout": "20s"})
	c.StartWorkers(1, WorkerOptions{})
	client, err := c.submit(AppOptions{Spark: other, Name: "pi"}, c.host(firstApp), nil,
		other.Home+"/examples/src/main/python/pi.py")
	require.NoError(t, err)
	wait := map[string]string{"spark.standalone.submit.waitAppCompletion": "true"}
	d := c.SubmitDriver(DriverOptions{Gateway: GatewayRPC, AppOptions: AppOptions{Spark: other, Conf: wait}})
	for _, p := range []*Process{client, d.Client} {
		code, err := p.Wait(startTimeout)
		require.NoError(t, err)
		reasons := p.LogMatches(`.*no worker has Spark 3\..*; the workers have Spark 4\.3\.0.*`)
		t.Logf("%s exited with %d:\n%s", p.Name, code, strings.Join(reasons, "\n"))
		assert.NotZero(t, code, "exit code of %s", p.Name)
		assert.NotEmpty(t, reasons, "%s did not fail with the reason", p.Name)
	}
}
