package packaging

import (
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/certtest"
)

// release is an installation of the chart under the name "spark", whose pods run in an engine.
type release struct {
	*engine
	namespace, notes string
	objects          map[string]object
	masters, workers []*pod
}

// The names of the images are the targets of the Containerfile.
const imageValues = "--set=master.image=master,worker.image=worker"

func apply(t *testing.T, manifest string, flags ...string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "manifest.yaml")
	check(t, os.WriteFile(file, []byte("---\n"+manifest), 0o600)) // without the marker, "{" starts JSON
	flags = append([]string{"apply", "--validate=strict", "--warnings-as-errors", "-f", file}, flags...)
	output(t, "kubectl", flags...)
}

// createNamespace returns a namespace that admits only pods of the restricted security standard.
func createNamespace(t *testing.T) string {
	name := filepath.Base(t.Name())
	apply(t, `{apiVersion: v1, kind: Namespace, metadata: {name: `+name+`, labels: {
		pod-security.kubernetes.io/enforce: restricted, pod-security.kubernetes.io/warn: restricted}}}`)
	return name
}

// installChart validates, installs and upgrades the chart, and waits until the controllers have created the pods.
func installChart(t *testing.T, namespace string, pods int, values ...string) *release {
	values = append([]string{"chart", "-n", namespace, imageValues}, values...)
	helm := func(args ...string) string { return output(t, "helm", append(args, values...)...) }
	helm("lint", "--strict")
	apply(t, helm("template", "spark"), "-n", namespace, "--dry-run=server")
	r := &release{engine: newEngine(t), namespace: namespace, notes: helm("install", "spark")}
	before := objects(t, namespace, "secrets")
	helm("upgrade", "spark")
	// No pod becomes ready in this control plane, so ordered management would stop at the first master.
	eventually.True(t, "the pods", func() bool { return len(objects(t, namespace, "pods")) == pods })
	r.objects = objects(t, namespace, "pods,secrets,configmaps,services")
	for name, secret := range before {
		if !strings.Contains(name, "helm") && !maps.Equal(secret.Data, r.objects[name].Data) {
			t.Errorf("the upgrade has changed %s", name)
		}
	}
	r.checkClusterTLS()
	return r
}

// checkClusterTLS checks that the masters identify each other by a key that no job can read.
func (r *release) checkClusterTLS() {
	for name, o := range r.objects {
		if o.Kind != "Pod" {
			continue
		}
		hasKey := slices.ContainsFunc(o.Spec.Volumes, func(v podVolume) bool {
			return v.Secret.Items == nil && r.objects["Secret/"+v.Secret.SecretName].Data["tls.key"] != ""
		})
		c := o.Spec.Containers[0]
		usesKey := slices.Contains(c.Args, "--cluster-tls-key=/tls/tls.key")
		if isMaster := c.Image == "master"; hasKey != isMaster || usesKey != isMaster {
			r.t.Errorf("%s has the key: %t, uses it: %t", name, hasKey, usesKey)
		}
	}
}

// run starts the pods. The masters' names resolve only after all masters are running.
func (r *release) run() {
	for _, name := range slices.Sorted(maps.Keys(r.objects)) {
		if o := r.objects[name]; o.Kind == "Pod" {
			p := newPod(r.engine, o, r.objects)
			if r.start(p.container); p.withSpark {
				r.workers = append(r.workers, p)
				r.publish(p.hostname, p.ip)
			} else {
				r.masters = append(r.masters, p)
			}
		}
	}
	for _, p := range slices.Concat(r.masters, r.workers) {
		p.until(r.t, "the liveness of "+p.hostname, p.live)
		if len(r.masters) > 1 && p.ready() == nil {
			r.t.Errorf("%s is ready without a cluster", p.hostname)
		}
	}
	r.publishMasters()
}

// publishMasters does the work of the cluster's DNS, and waits until all pods are ready.
func (r *release) publishMasters() {
	for _, p := range r.masters {
		if p.selectedBy(r.objects["Service/"+p.Spec.Subdomain]) {
			r.publish(p.Spec.Hostname+"."+r.domainName(p.Spec.Subdomain), p.ip)
		}
	}
	for _, p := range slices.Concat(r.masters, r.workers) {
		p.until(r.t, "the readiness of "+p.hostname, p.ready)
	}
	r.masters[0].await(r.t, "", "raftctl", "health")
}

func (r *release) domainName(service string) string {
	return service + "." + r.namespace + ".svc.cluster.local"
}

// leader returns the leader and a standby.
func (r *release) leader() (leader, standby *pod) {
	i := int(r.masters[0].await(r.t, `master-(\d)`, "raftctl", "leader")[1][0] - '0')
	return r.masters[i], r.masters[(i+1)%len(r.masters)]
}

func TestDeployChart(t *testing.T) {
	needTools(t, "helm", "kubectl", "etcd", "kube-apiserver", "kube-controller-manager")
	startControlPlane(t)
	// This definition accepts any fields, unlike that of the Prometheus Operator.
	apply(t, `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition,
		metadata: {name: servicemonitors.monitoring.coreos.com},
		spec: {group: monitoring.coreos.com, scope: Namespaced, names: {kind: ServiceMonitor, plural: servicemonitors},
		versions: [{name: v1, served: true, storage: true,
		schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}`)

	t.Run("invalid", func(t *testing.T) {
		for value, want := range map[string]string{
			"master.image=": "master.image", "worker.image=": "worker.image", "master.replicas=2": "replicas",
			"worker.memory=4Gi": "memory",
		} {
			out, err := exec.Command("helm", "template", "chart", imageValues, "--set", value).CombinedOutput()
			if err == nil || !strings.Contains(string(out), want) {
				t.Errorf("%s: %v\n%s", value, err, out)
			}
		}
	})
	t.Run("resize", func(t *testing.T) {
		workers := func(value string) string {
			return output(t, "helm", "template", "chart", imageValues, "-s", "templates/workers.yaml", "--set", value)
		}
		if before := workers("master.replicas=3"); workers("master.replicas=5") != before ||
			workers("properties.a=b") == before {
			t.Error("a new property must restart the workers, and a new master must not")
		}
	})
	t.Run("minimal", func(t *testing.T) {
		installChart(t, createNamespace(t), 2, "--set=master.replicas=1,master.antiAffinity=preferred",
			"--set=security.authenticate=false,worker.replicas=null,master.storage.className=fast",
			"--set=worker.env[0].name=A,worker.env[0].value=b,worker.podAnnotations.a=b,master.nodeSelector.a=b",
			`--set-json=worker.volumes=[{"name":"v","emptyDir":{}}]`,
			`--set-json=worker.volumeMounts=[{"name":"v","mountPath":"/v"}]`).run()
	})
	t.Run("existing-secrets", testExistingSecrets)
	t.Run("tls", func(t *testing.T) {
		r := installChart(t, createNamespace(t), 5, "--set=security.tls.enabled=true,serviceMonitor.enabled=true")
		r.run()
		r.masters[0].await(t, " 0 open, 0 unchecked", "raftctl", "security", "check")
	})
	t.Run("defaults", func(t *testing.T) {
		r := installChart(t, createNamespace(t), 5)
		r.run()
		testFailoverAndDrain(t, r)
		testService(t, r)
	})
}

func testExistingSecrets(t *testing.T) {
	namespace, ca := createNamespace(t), certtest.New(t, "ca")
	cert, key, caFile := ca.Write(t.TempDir(),
		ca.Issue(nil, "*.spark-raftmaster-masters."+namespace+".svc.cluster.local"))
	const token = "0123456789abcdef"
	output(t, "kubectl", "-n", namespace, "create", "secret", "generic", "mine", "--from-literal=spark-secret=s"+token,
		"--from-literal=master-tokens="+token, "--from-literal=admin-token="+token,
		"--from-file=tls.crt="+cert, "--from-file=tls.key="+key, "--from-file=ca.crt="+caFile)
	r := installChart(t, namespace, 5, "--set=master.replicas=5,worker.enabled=false,security.existingSecret=mine",
		"--set=security.tls.enabled=true,security.tls.existingSecret=mine")
	r.run()
	r.masters[0].await(t, "", "raftctl", "transfer-leadership", "--yes")
}

// blockingJob has one task, which runs until the file /tmp/finish exists in its worker's pod.
const blockingJob = `
import os, time, pyspark
def task(_):
    open("/tmp/started", "w").close()
    while not os.path.exists("/tmp/finish"):
        time.sleep(0.1)
    return "task finished"
print(pyspark.SparkContext().parallelize([0], 1).map(task).collect())
`

// tmp returns the path, outside the pod, of a file in its /tmp.
func (p *pod) tmp(name string) string {
	i := slices.IndexFunc(p.mounts, func(m mount) bool { return m.target == "/tmp" })
	return filepath.Join(p.mounts[i].source, name)
}

// A task survives the leader's move to a new IP address and the preStop hook of its worker.
func testFailoverAndDrain(t *testing.T, r *release) {
	check(t, os.WriteFile(r.workers[0].tmp("job.py"), []byte(blockingJob), 0o644))
	job := r.workers[0].exec(t, "spark-submit", "--total-executor-cores", "1", "/tmp/job.py")
	var busy *pod
	job.until(t, "the task", func() (err error) {
		for _, busy = range r.workers {
			if _, err = os.Stat(busy.tmp("started")); err == nil {
				break
			}
		}
		return err
	})

	old, standby := r.leader()
	old.kill()
	eventually.True(t, "a new leader", func() bool {
		out, err := standby.command(t, "raftctl", "leader").Output()
		return err == nil && !strings.Contains(string(out), old.hostname)
	})
	old.ip = r.assignAddress(old.container)
	r.start(old.container)
	r.publishMasters()

	hook := busy.exec(t, busy.Spec.Containers[0].Lifecycle.PreStop.Exec.Command...)
	standby.await(t, "DECOMMISSIONED", "raftctl", "workers", "--host", busy.ip)
	// A JVM takes longer to start than the hook would if it did not wait.
	eventually.True(t, "a replacement executor", func() bool { return strings.Contains(read(t, job.log), "with ID 1") })
	if hook.exited() {
		t.Fatal("the preStop hook has not waited for the executor")
	}
	check(t, os.WriteFile(busy.tmp("finish"), nil, 0o644))
	hook.succeeds(t)
	if out := job.succeeds(t); !strings.Contains(out, "task finished") {
		t.Errorf("the job has no result:\n%s", out)
	}
	// The successors have the same IP addresses, and must get work again.
	for _, p := range r.workers {
		p.stop(t)
		r.start(p.container)
		p.until(t, "the readiness of "+p.hostname, p.ready)
	}
}

// The job of the notes and a change by raftctl reach the leader when the Service picks a standby.
func testService(t *testing.T, r *release) {
	const name = "spark-raftmaster"
	_, standby := r.leader()
	service := r.objects["Service/"+name]
	if !standby.selectedBy(service) || r.workers[0].selectedBy(service) {
		t.Fatalf("the Service selects %v", service.Spec.Selector)
	}
	for _, port := range service.Spec.Ports {
		conn, err := net.Dial("tcp", net.JoinHostPort(standby.ip, strconv.Itoa(port.TargetPort)))
		check(t, err)
		check(t, conn.Close())
	}
	r.publish(r.domainName(name), standby.ip)

	url := regexp.MustCompile(`One address: +(\S+)`).FindStringSubmatch(r.notes)[1]
	script := regexp.MustCompile(`-- spark-submit (\S+)`).FindStringSubmatch(r.notes)[1]
	job := r.workers[0].exec(t, "spark-submit", "--master", url, "--total-executor-cores", "1", script)
	if out := job.succeeds(t); !strings.Contains(out, "Pi is roughly 3.") {
		t.Errorf("the job has no result:\n%s", out)
	}
	standby.await(t, "drained", "raftctl", "--endpoints", "http://"+r.domainName(name)+":8080", "drain",
		r.workers[0].ip, "--yes")
}
