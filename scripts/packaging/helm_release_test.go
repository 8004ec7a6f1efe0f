package packaging

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
)

const (
	kubernetesGuide = "../../docs/operations/kubernetes.md"
	// scriptTimeout ends a script that retries without success. A restart of five masters takes five minutes.
	scriptTimeout = 10 * time.Minute
)

// smallPods lets several releases share nodes of two cores.
const smallPods = `
master: { resources: { requests: { cpu: 10m } } }
worker: { replicas: 1, cores: 1, drainSeconds: 60, resources: { requests: { cpu: 10m, memory: 1Gi } } }
connect: { resources: { requests: { cpu: 10m } } }
`

// helmRelease is the chart running in a namespace of its own.
type helmRelease struct {
	t              *testing.T
	namespace, dir string
	scheme         string // of the masters' web port
	readToken      string
}

// guideScript returns the first shell script after a heading of the guide.
func guideScript(t *testing.T, heading string) string {
	t.Helper()
	m := regexp.MustCompile("(?s)# " + heading + "\n.*?```sh\n(.*?)```").FindStringSubmatch(read(t, kubernetesGuide))
	require.NotNil(t, m, "the guide has no script under %q", heading)
	return m[1]
}

// startRelease installs the chart with the given YAML documents as values, and waits until it is healthy.
func startRelease(t *testing.T, values ...string) *helmRelease {
	t.Helper()
	r := &helmRelease{t: t, namespace: createNamespace(t), dir: t.TempDir()}
	scripts, err := filepath.Abs("..")
	require.NoError(t, err)
	require.NoError(t, os.Symlink(scripts, filepath.Join(r.dir, "scripts")))
	r.write("kubeconfig", read(t, os.Getenv("KUBECONFIG")))
	r.run("kubectl config set-context --current --namespace " + r.namespace)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(r.try(`set +e; kubectl get pods -o wide; ctl 0 status
				kubectl logs --prefix --tail 30 -l app.kubernetes.io/name=raftmaster`))
		}
	})
	install := "helm install spark scripts/packaging/chart --set master.image=$MASTER_IMAGE,worker.image=$WORKER_IMAGE"
	for i, text := range append([]string{smallPods}, values...) {
		file := fmt.Sprintf("values%d.yaml", i)
		r.write(file, text)
		install += " --values " + file
	}
	r.scheme = regexp.MustCompile(`(https?)://localhost`).FindStringSubmatch(r.run(install))[1]
	r.readToken = objects(t, r.namespace, "secrets")["Secret/spark-raftmaster"].Data["read-token"]
	r.run("kubectl rollout status deploy/spark-raftmaster-worker")
	r.awaitMasters()
	return r
}

func (r *helmRelease) write(name, text string) {
	require.NoError(r.t, os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o600))
}

// try runs a script with the guide's shell functions, and returns its standard output. An error has both outputs.
func (r *helmRelease) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), scriptTimeout)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "bash", "-ec", guideScript(r.t, "Kubernetes")+script)
	cmd.Dir = r.dir
	cmd.Env = append(os.Environ(), "KUBECONFIG="+filepath.Join(r.dir, "kubeconfig"))
	cmd.Stderr = &stderr
	cmd.WaitDelay = 10 * time.Second
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", script, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

func (r *helmRelease) run(script string) string {
	r.t.Helper()
	out, err := r.try(script)
	require.NoError(r.t, err)
	return out
}

// await repeats a command until its output matches an extended regular expression, and returns the first match.
func (r *helmRelease) await(pattern, command string) string {
	r.t.Helper()
	return r.run(fmt.Sprintf("until %s 2>&1 | grep -m 1 -Eo '%s'; do sleep 2; done", command, pattern))
}

// follow runs the script under a heading of the guide, as an interactive shell would, and confirms its plan. The values
// are the operator's, as shell assignments.
func (r *helmRelease) follow(heading string, values ...string) string {
	r.t.Helper()
	began := time.Now()
	out := r.run("set +e; confirm() { :; }; " + strings.Join(values, " ") + "\n" + guideScript(r.t, heading))
	r.t.Logf("%s: %v", heading, time.Since(began).Round(time.Second))
	return out
}

// awaitMasters waits until the masters are healthy, have equal states, and are ready in the view of Kubernetes.
func (r *helmRelease) awaitMasters() {
	r.t.Helper()
	r.run("kubectl rollout status sts/$M; retry ctl 0 health; ctl 0 hash")
}

// checkRefused checks that the chart refuses an upgrade for the sake of the quorum.
func (r *helmRelease) checkRefused(values string) {
	r.t.Helper()
	_, err := r.try("upgrade --set " + values)
	require.ErrorContains(r.t, err, "would cost the quorum", "upgrade with %s", values)
}

func (r *helmRelease) pods(component string) []object {
	return podsOf(objects(r.t, r.namespace, "pods"), component)
}

// get requests a URL, and returns the status and the body.
func get(url, token string) (int, []byte, error) {
	req, err := http.NewRequestWithContext(context.Background(), http.MethodGet, url, http.NoBody)
	if err != nil {
		return 0, nil, err
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	resp, err := (&http.Client{Transport: transport, Timeout: time.Minute}).Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return resp.StatusCode, body, err
}

// console returns the URL of the first master's web port.
func (r *helmRelease) console() string {
	return r.scheme + "://" + net.JoinHostPort(r.pods("master")[0].Status.PodIP, "8080")
}

// page waits until a reader gets a page of the console, and returns it.
func (r *helmRelease) page(path string) (page []byte) {
	r.t.Helper()
	url := r.console() + path
	eventually.NoError(r.t, url, func() error {
		status, body, err := get(url, r.readToken)
		if err == nil && status != http.StatusOK {
			return fmt.Errorf("status %d: %s", status, body)
		}
		page = body
		return err
	})
	return page
}

// shufflingJob repeats a shuffle and checks its result, once more after /tmp/finish has appeared in the driver's pod.
const shufflingJob = `
import operator, os, pathlib, time, pyspark
sc = pyspark.SparkContext(appName="shuffling")
last = False
while not last:
    last = os.path.exists("/tmp/finish")
    sums = sc.range(1000, numSlices=3).keyBy(lambda n: n % 2).reduceByKey(operator.add).collectAsMap()
    assert sums == {0: 249500, 1: 250000}, sums
    pathlib.Path("/tmp/app").write_text(sc.applicationId)
    time.sleep(5)
sc.stop()
pathlib.Path("/tmp/result").write_text("right")
`

// The commands that start /tmp/job.py in the pod $POD. Cluster mode needs a release with one worker.
const (
	clientMode  = `kubectl exec $POD -- bash -c 'spark-submit /tmp/job.py &> /tmp/job.log &'`
	clusterMode = `ctl 0 submit /tmp/job.py`
)

// job is a run of shufflingJob.
type job struct {
	*helmRelease
	id     string
	driver object // its pod
	// kept has the pod addresses of the executors that the job must keep, by executor ID.
	kept map[string]string
}

// startJob starts shufflingJob in the first worker's pod, and waits for a result and the given number of executors.
func (r *helmRelease) startJob(mode string, executors int) *job {
	r.t.Helper()
	j := &job{helmRelease: r, driver: r.pods("worker")[0]}
	r.t.Cleanup(func() {
		if r.t.Failed() {
			r.t.Log(r.try(j.inPod("grep -v INFO /tmp/job.log | tail -n 50")))
		}
	})
	r.write("job.py", shufflingJob)
	r.run("POD=" + j.driver.Metadata.Name + "; kubectl exec -i $POD -- tee /tmp/job.py < job.py; " + mode)
	j.id = r.await("app-[0-9-]+", j.inPod("cat /tmp/app"))
	j.awaitExecutors(executors)
	return j
}

func (j *job) inPod(command string) string {
	return "kubectl exec " + j.driver.Metadata.Name + " -- " + command
}

// executors asks the driver, through the console, for the pod addresses of its executors by ID.
func (j *job) executors() map[string]string {
	j.t.Helper()
	var list []struct{ ID, HostPort string }
	require.NoError(j.t, json.Unmarshal(j.page("/proxy/"+j.id+"/api/v1/applications/"+j.id+"/executors"), &list))
	hosts := map[string]string{}
	for _, e := range list {
		hosts[e.ID], _, _ = strings.Cut(e.HostPort, ":")
	}
	delete(hosts, "driver")
	return hosts
}

// awaitExecutors waits until the job has n executors, all in pods that exist. It checks that the job has kept the
// earlier ones, and requires that of the new ones from now on.
func (j *job) awaitExecutors(n int) {
	j.t.Helper()
	now := map[string]string{}
	eventually.NoError(j.t, "the job's executors", func() error {
		clear(now)
		executors := j.executors()
		for _, pod := range j.pods("worker") {
			for id, host := range executors {
				if host == pod.Status.PodIP {
					now[id] = host
				}
			}
		}
		if len(now) != n {
			return fmt.Errorf("it has %v, want %d", now, n)
		}
		return nil
	})
	for id := range j.kept {
		require.NotEmpty(j.t, now[id], "the job has lost executor %s: it had %v, and has %v", id, j.kept, now)
	}
	j.kept = now
}

// checkUI checks that a reader sees a stage but cannot kill it, and that an outsider sees nothing.
func (j *job) checkUI() {
	j.t.Helper()
	status := func(url, token string) int {
		status, _, err := get(url, token)
		require.NoError(j.t, err)
		return status
	}
	ui := j.console() + "/proxy/" + j.id
	got := map[string]int{
		"stage":               status(ui+"/stages/stage/?id=0&attempt=0", j.readToken),
		"kill":                status(ui+"/stages/stage/kill/?id=0", j.readToken),
		"outsider at console": status(ui+"/jobs/", ""),
		"outsider at driver":  status("http://"+net.JoinHostPort(j.driver.Status.PodIP, "4040")+"/jobs/", ""),
	}
	want := map[string]int{"stage": 200, "kill": 403, "outsider at console": 401, "outsider at driver": 403}
	if diff := cmp.Diff(want, got); diff != "" {
		j.t.Errorf("the job's UI (-want +got):\n%s", diff)
	}
}

// finish checks that the job has kept its executors, and that it ends with the right result.
func (j *job) finish() {
	j.t.Helper()
	j.awaitExecutors(len(j.kept))
	j.run(j.inPod("touch /tmp/finish"))
	j.await("^right$", j.inPod("cat /tmp/result"))
	j.await(j.id+" .*FINISHED", "ctl 0 apps")
}
