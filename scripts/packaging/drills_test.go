package packaging

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/ops/drill"
)

// fromDrillsGuide returns the code in the guide to drills that begins with prefix.
func fromDrillsGuide(t *testing.T, prefix string) string {
	t.Helper()
	code := regexp.MustCompile("`(" + regexp.QuoteMeta(prefix) + "[^`]*)`")
	match := code.FindStringSubmatch(read(t, "../../docs/operations/drills.md"))
	require.NotNil(t, match, "drills.md has no code that begins with %q", prefix)
	return match[1]
}

// checkDrillReport checks the output of "raftctl drill all" for masters that are process 1 of their containers.
func checkDrillReport(t *testing.T, report string) {
	t.Helper()
	t.Log(report)
	require.Regexp(t, `Skipped: pause-leader: .*process 1`, report)
	for _, kind := range drill.Kinds() {
		if kind != drill.PauseLeader {
			require.Regexp(t, `\n\d +`+kind+` .* passed\n`, report)
		}
	}
}

// Drills are off by default. With the guide's setting they pass, while a job's only task keeps running.
func TestDeployComposeDrills(t *testing.T) {
	needEngine(t)
	p := newProject(t, "compose.yaml")
	drillAll := fromDrillsGuide(t, "docker compose run") + " --yes"
	p.run("docker compose up --build --detach")
	p.await("drills are disabled", "! "+drillAll)

	p.run(fromDrillsGuide(t, "RAFTMASTER_OPTS=--enable-drills docker compose"))
	p.await("", "docker compose exec m1 raftctl drain w2 --yes")
	finish := p.startJob("w1")
	p.await("", drillAll+" --dry-run")
	checkDrillReport(t, p.run(drillAll))
	finish()
}

// The test is not parallel, because a drill refuses masters that an overloaded machine has made unhealthy.
func TestKubernetesDrills(t *testing.T) {
	needKubernetes(t)
	r := startRelease(t, "security: { tls: { enabled: true } }")
	j := r.startJob(clientMode, 1)
	assert.NotContains(t, r.run("ctl 0 workers"), "cannot connect")
	_, err := r.try("ctl 0 drill all --dry-run")
	require.ErrorContains(t, err, "drills are disabled")

	r.run("upgrade " + fromDrillsGuide(t, "--set master."))
	r.awaitMasters()
	drillAll := fromDrillsGuide(t, "kubectl exec") + " --yes"
	r.await("Dry run", drillAll+" --dry-run")
	checkDrillReport(t, r.run(drillAll))
	j.finish()
}
