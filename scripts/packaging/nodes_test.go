package packaging

import (
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/sockerr"
)

// One job runs through all faults and updates. The test is not parallel, because it takes nodes away.
func TestKubernetesFaults(t *testing.T) {
	needKubernetes(t)
	r := startRelease(t, "worker: { replicas: 3 }")
	j := r.startJob(clientMode, 3)
	j.checkUI()
	recovered := func(fault string) {
		t.Helper()
		r.run("kubectl rollout status deploy/spark-raftmaster-worker")
		r.awaitMasters()
		j.awaitExecutors(3)
		t.Logf("executors after %s: %v", fault, j.kept)
	}

	r.run("kubectl delete pod $(ctl 0 leader | cut -d . -f 1)")
	recovered("the deletion of the leader's pod")

	withDriver := func(pod object) bool { return pod.Spec.NodeName == j.driver.Spec.NodeName }
	spared := slices.IndexFunc(r.pods("master"), withDriver)
	node, awaitFailover := j.giveUpLeadersNode((spared + 1) % 3)
	r.run("kubectl drain --delete-emptydir-data " + node)
	awaitFailover()
	r.await("2/3", "kubectl get sts $M")
	r.checkRefused("master.properties.a=b")
	r.run("kubectl uncordon " + node)
	recovered("a drain")

	node, awaitFailover = j.giveUpLeadersNode((spared + 2) % 3)
	r.run("scripts/packaging/with-kubernetes --power-off " + node)
	awaitFailover()
	r.await("2/3", "kubectl get sts $M")
	r.checkRefused("master.properties.a=b")
	r.run("scripts/packaging/with-kubernetes --power-on " + node)
	recovered("a power loss")

	r.run("kubectl rollout restart sts/$M")
	recovered("a rolling restart")

	r.follow("Updates")
	recovered("a new setting")
	r.await(`"failover_timeout_millis": ?2000`, "ctl 0 status -o json")
	j.checkUI()
	j.finish()
}

// giveUpLeadersNode moves the leadership to the node of a master, and lets the job lose its executors there. It must
// not be the driver's node. awaitFailover waits for another leader.
func (j *job) giveUpLeadersNode(i int) (node string, awaitFailover func()) {
	j.t.Helper()
	node = j.pods("master")[i].Spec.NodeName
	for _, pod := range j.pods("worker") {
		if pod.Spec.NodeName == node {
			maps.DeleteFunc(j.kept, func(_, host string) bool { return host == pod.Status.PodIP })
		}
	}
	leader, other := strconv.Itoa(i), strconv.Itoa((i+1)%3)
	if address := j.run("address " + leader); j.run("ctl 0 leader") != address {
		j.run("ctl 0 transfer-leadership --yes --to " + address)
	}
	return node, func() { j.await("^spark-raftmaster-master-[^"+leader+"]", "ctl "+other+" leader") }
}

// The release also has HTTPS, an unknown user ID and the guide's values for scheduled snapshots.
func TestKubernetesRecovery(t *testing.T) {
	needKubernetes(t)
	t.Parallel()
	snapshots := regexp.MustCompile(`(?s)\n    master:\n.*?\n\n`).FindString(read(t, kubernetesGuide))
	r := startRelease(t, snapshots, `
security: { tls: { enabled: true } }
master:
  podSecurityContext: &ids { runAsUser: 1000680000, runAsGroup: 4321, fsGroup: 4322 }
  properties: { spark.raftmaster.snapshot.interval: 10s }
worker: { podSecurityContext: *ids }`)
	j := r.startJob(clientMode, 1)
	assert.Contains(t, r.run("ctl 0 security check"), " 0 open, 0 unchecked", "security check")
	r.run("ctl 0 snapshot inspect --verify " + r.await(`/snapshots/[^ ]+`, "kubectl logs $M-0"))

	for _, heading := range []string{"Recover a lost quorum", "Restore a backup"} { // with a leader and no backup
		_, err := r.try("set +e; SURVIVOR=2 LOST='0 1' BACKUP=none\n" + guideScript(t, heading))
		require.Error(t, err, "%q has not stopped at its first step", heading)
	}

	r.follow("Replace a lost volume", "SURVIVOR=1 LOST=0")
	r.await("replacement finished", "ctl 1 events --kind operator")
	r.awaitMasters()

	r.run("kubectl delete pvc/data-$M-0 pvc/data-$M-1 pod/$M-0 pod/$M-1")
	r.follow("Recover a lost quorum", "SURVIVOR=2 LOST='0 1'")
	r.awaitMasters()
	j.awaitExecutors(1)

	r.follow("Save a backup", "BACKUP=state.snap")
	clusterID := func() string { return r.await(`"cluster_id": ?"[^"]+"`, "ctl 0 status -o json") }
	before := clusterID()
	r.follow("Restore a backup", "BACKUP=state.snap")
	r.awaitMasters()
	assert.NotEqual(t, before, clusterID(), "the restore has not replaced the cluster")
	j.finish()
}

func TestKubernetesResize(t *testing.T) {
	needKubernetes(t)
	t.Parallel()
	r := startRelease(t, "master: { antiAffinity: preferred }\nworker: { cores: 2 }")
	j := r.startJob(clusterMode, 1)
	j.checkUI()
	r.follow("Go from three masters to five")
	r.await("5 masters, equal states", "ctl 0 hash")
	r.checkRefused("master.replicas=3")
	r.follow("Go back to three")
	r.await("3 masters, equal states", "ctl 0 hash")
	j.finish()
}

// The server of Spark Connect is the job whose workers must stay. Its two cores are spread over two of them.
func TestKubernetesRecipes(t *testing.T) {
	needKubernetes(t)
	t.Parallel()
	r := startRelease(t, "master: { replicas: 1 }\nworker: { cores: 2 }")
	r.follow("Autoscaling")
	r.run(`kubectl scale deploy/spark-raftmaster-worker --replicas 6
		upgrade --set 'master.properties.spark\.deploy\.spreadOutApps=true'
		kubectl rollout status deploy/spark-raftmaster-worker`)
	r.awaitMasters()
	assert.Contains(t, r.follow("Spark Connect"), "rows: 1000", "the client's output")
	j := &job{helmRelease: r, id: r.await("app-[0-9-]+", "ctl 0 apps"), driver: r.pods("connect")[0]}
	_, _, err := get("http://"+j.driver.Status.PodIP+":15002", "")
	assert.ErrorIs(t, err, sockerr.Refused, "connect to the server from the network")
	j.awaitExecutors(2)
	j.checkUI()

	r.await("^6$", "kubectl get pods -l app.kubernetes.io/component=worker -o yaml | grep -c pod-deletion-cost")
	wanted := strconv.Itoa(r.wantedWorkers())
	r.run("kubectl scale deploy/spark-raftmaster-worker --replicas " + wanted)
	r.await("^"+wanted+"$", "kubectl get pods | grep -c worker")
	var remaining []string
	for _, pod := range r.pods("worker") {
		remaining = append(remaining, pod.Status.PodIP)
	}
	slices.Sort(remaining)
	if diff := cmp.Diff(slices.Sorted(maps.Values(j.kept)), remaining); diff != "" {
		t.Errorf("workers (-busy +remaining):\n%s", diff)
	}
	j.awaitExecutors(2)
}

// wantedWorkers evaluates the guide's triggers as an autoscaler does. Each query is a sum of metrics.
func (r *helmRelease) wantedWorkers() (wanted int) {
	metrics := string(r.page("/metrics"))
	number := func(text string) float64 {
		n, err := strconv.ParseFloat(text, 64)
		require.NoError(r.t, err)
		return n
	}
	triggers := regexp.MustCompile(`(?s)query:(.*?)threshold: "(\d+)"`)
	for _, trigger := range triggers.FindAllStringSubmatch(read(r.t, kubernetesGuide), -1) {
		var sum float64
		for _, name := range regexp.MustCompile(`raftmaster_\w+`).FindAllString(trigger[1], -1) {
			_, rest, _ := strings.Cut(metrics, "\n"+name+" ")
			value, _, _ := strings.Cut(rest, "\n")
			sum += number(value)
		}
		wanted = max(wanted, int(math.Ceil(sum/number(trigger[2]))))
	}
	return wanted
}
