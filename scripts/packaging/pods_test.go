package packaging

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// testPods runs the containers of the chart's pods under the engine, with TLS, an unknown user ID and the guide's
// values for snapshots. That tests their arguments, credentials, probes and hook, but nothing of Kubernetes.
func testPods(t *testing.T) {
	name := needEngine(t)
	newProject(t, "compose.yaml").run("docker compose build")
	guide := read(t, "../../docs/operations/kubernetes.md")
	values := filepath.Join(t.TempDir(), "values.yaml")
	check(t, os.WriteFile(values, []byte(regexp.MustCompile(`(?s)\n    master:\n.*?\n\n`).FindString(guide)), 0o600))
	// The files of Secrets get the test's own group, which stands for fsGroup.
	ids := fmt.Sprintf(`{"runAsUser":1000680000,"runAsGroup":4321,"fsGroup":%d}`, os.Getgid())
	all := installChart(t, 4, "--values="+values, "--set=worker.replicas=1,security.tls.enabled=true",
		"--set=master.image="+name+":local,worker.image="+name+"-worker:local",
		"--set-json=master.podSecurityContext="+ids, "--set-json=worker.podSecurityContext="+ids,
		`--set=properties.spark\.raftmaster\.snapshot\.interval=10s`)

	worker := podsOf(all, "worker")[0]
	services := map[string]any{"w": composeService(t, all, worker, "w")}
	hosts := map[string]object{"w": worker}
	for i, pod := range podsOf(all, "master") {
		host := pod.Spec.Hostname + "." + pod.Spec.Subdomain + ".pods.svc.cluster.local"
		services[fmt.Sprint("m", i)] = composeService(t, all, pod, host)
		hosts[host] = pod
	}
	text, err := json.Marshal(map[string]any{"services": services})
	file := filepath.Join(t.TempDir(), "compose.yaml")
	check(t, err, os.WriteFile(file, text, 0o600))
	p := newProject(t, file)
	p.run("docker compose up --detach")
	for host, pod := range hosts {
		c := pod.Spec.Containers[0]
		for _, probe := range []probe{c.LivenessProbe, c.ReadinessProbe} {
			get := probe.HTTPGet
			i := slices.IndexFunc(c.Ports, func(p containerPort) bool { return p.Name == get.Port })
			p.await("", fmt.Sprintf("docker compose exec w wget --no-proxy --no-check-certificate -qO- %s://%s:%d%s",
				get.Scheme, host, c.Ports[i].ContainerPort, get.Path))
		}
	}
	p.await(" 0 open, 0 unchecked", "docker compose exec m0 raftctl security check")

	// The job's result is not awaited: Spark may repeat a task that ends just as its executor exits, and no other
	// worker could run it.
	p.startJob("w")
	hook := worker.Spec.Containers[0].Lifecycle.PreStop.Exec.Command
	check(t, os.WriteFile(filepath.Join(p.dir, "hook"), []byte(strings.Join(hook, "\x00")), 0o600))
	hookEnds := p.start("xargs -0 docker compose exec -T w < hook; touch hook-ended")
	p.await("DECOMMISSIONED", "docker compose exec m0 raftctl workers")
	// A JVM takes longer to start than the hook would if it did not wait.
	p.run("docker compose exec w spark-submit --version; test ! -e hook-ended")
	p.run("docker compose exec w touch /tmp/finish")
	hookEnds()

	saved := p.await(`/snapshots/\S+`, "docker compose logs m0")[0]
	p.run("docker compose exec m0 raftctl snapshot inspect --verify " + saved)
	p.await("", "docker compose exec m0 raftctl health")
}

// composeService translates a pod into a service that the others reach as host. Writable volumes become tmpfs.
func composeService(t *testing.T, all map[string]object, pod object, host string) map[string]any {
	c := pod.Spec.Containers[0]
	fields := map[string]string{"metadata.name": pod.Metadata.Name, "status.podIP": host}
	env := map[string]string{}
	for _, v := range c.Env {
		secret := v.ValueFrom.SecretKeyRef
		env[v.Name] = v.Value + fields[v.ValueFrom.FieldRef.FieldPath] + all["Secret/"+secret.Name].Data[secret.Key]
	}
	var args []string
	for _, arg := range c.Args {
		args = append(args, strings.ReplaceAll(arg, "$(POD_NAME)", env["POD_NAME"]))
	}
	binds, tmpfs := []string{}, []string{}
	for _, m := range c.VolumeMounts {
		i := slices.IndexFunc(pod.Spec.Volumes, func(v podVolume) bool { return v.Name == m.Name })
		if dir := writeVolume(t, all, pod.Spec.Volumes[i]); dir != "" {
			binds = append(binds, dir+":"+m.MountPath+":ro")
		} else {
			tmpfs = append(tmpfs, m.MountPath+":exec,mode=777")
		}
	}
	ids := pod.Spec.SecurityContext
	return map[string]any{
		"image": c.Image, "command": args, "environment": env, "volumes": binds, "tmpfs": tmpfs,
		"user": fmt.Sprint(*ids.RunAsUser, ":", *ids.RunAsGroup), "group_add": []int{*ids.FSGroup},
		"read_only": true, "cap_drop": []string{"ALL"},
		"networks": map[string]any{"default": map[string]any{"aliases": []string{host}}},
	}
}

// writeVolume returns a directory with the files of a ConfigMap or Secret, or "" for any other volume.
func writeVolume(t *testing.T, all map[string]object, v podVolume) string {
	source, mode := all["ConfigMap/"+v.ConfigMap.Name], os.FileMode(0o644)
	if v.Secret.SecretName != "" {
		source, mode = all["Secret/"+v.Secret.SecretName], v.Secret.DefaultMode
	}
	if source.Data == nil {
		return ""
	}
	dir := t.TempDir()
	check(t, os.Chmod(dir, 0o755))
	for key, text := range source.Data {
		if v.Secret.Items == nil || slices.Contains(v.Secret.Items, struct{ Key string }{key}) {
			path := filepath.Join(dir, key)
			check(t, os.WriteFile(path, []byte(text), mode), os.Chmod(path, mode))
		}
	}
	return dir
}
