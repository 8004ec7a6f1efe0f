package packaging

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/security/redact"
	"raftmaster/cluster/testing/eventually"
)

const imageValues = "--set=master.image=registry:5000/master,worker.image=worker:mine"

func apply(t *testing.T, manifest string, flags ...string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "manifest.yaml")
	require.NoError(t, os.WriteFile(file, []byte("---\n"+manifest), 0o600)) // without the marker, "{" starts JSON
	flags = append([]string{"apply", "--validate=strict", "--warnings-as-errors", "-f", file}, flags...)
	output(t, "kubectl", flags...)
}

// createNamespace returns a namespace that admits only pods of the restricted security standard.
func createNamespace(t *testing.T) string {
	name := strings.ToLower(strings.TrimPrefix(filepath.Base(t.Name()), "TestKubernetes"))
	apply(t, `{apiVersion: v1, kind: Namespace, metadata: {name: `+name+`, labels: {
		pod-security.kubernetes.io/enforce: restricted, pod-security.kubernetes.io/warn: restricted}}}`)
	t.Cleanup(func() { output(t, "kubectl", "delete", "namespace", name, "--wait=false", "--ignore-not-found") })
	return name
}

// installChart validates, installs and upgrades the chart under the name "spark", and waits until the controllers have
// created the pods, which do not run. It returns the release's objects.
func installChart(t *testing.T, pods int, values ...string) map[string]object {
	namespace := createNamespace(t)
	const noNode = "--set=master.nodeSelector.no=node,worker.nodeSelector.no=node"
	values = append([]string{"chart", "-n", namespace, imageValues, noNode}, values...)
	helm := func(args ...string) string { return output(t, "helm", append(args, values...)...) }
	helm("lint", "--strict")
	apply(t, helm("template", "spark"), "-n", namespace, "--dry-run=server")
	helm("install", "spark")
	before := objects(t, namespace, "secrets")
	helm("upgrade", "spark", "--set=master.allowDegraded=true")
	// No pod becomes ready, so ordered management would stop at the first master.
	eventually.True(t, "the pods", func() bool { return len(objects(t, namespace, "pods")) == pods })
	all := objects(t, namespace, "pods,secrets,configmaps,services,ingresses,networkpolicies")
	for name, secret := range before {
		if !strings.Contains(name, "helm") && !maps.Equal(secret.Data, all[name].Data) {
			t.Errorf("the upgrade has changed %s", name)
		}
	}
	checkClusterTLS(t, all)
	return all
}

// podsOf returns the pods of a component, sorted by name.
func podsOf(all map[string]object, component string) (pods []object) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if strings.HasPrefix(name, "Pod/spark-raftmaster-"+component) {
			pods = append(pods, all[name])
		}
	}
	return pods
}

// checkClusterTLS checks that the masters identify each other by a key that no job can read.
func checkClusterTLS(t *testing.T, all map[string]object) {
	for _, pod := range podsOf(all, "") {
		hasKey := slices.ContainsFunc(pod.Spec.Volumes, func(v podVolume) bool { return v.Name == "tls" })
		c := pod.Spec.Containers[0]
		usesKey := slices.Contains(c.Args, "--cluster-tls-key=/tls/tls.key")
		isMaster := c.Name == "master"
		assert.Equal(t, isMaster, hasKey, "whether %s has the key", pod.Metadata.Name)
		assert.Equal(t, isMaster, usesKey, "whether %s uses the key", pod.Metadata.Name)
	}
}

func TestKubernetesValues(t *testing.T) {
	needKubernetes(t)
	// This definition accepts any fields, unlike that of the Prometheus Operator.
	apply(t, `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition,
		metadata: {name: servicemonitors.monitoring.coreos.com},
		spec: {group: monitoring.coreos.com, scope: Namespaced, names: {kind: ServiceMonitor, plural: servicemonitors},
		versions: [{name: v1, served: true, storage: true,
		schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}`)

	t.Run("invalid", func(t *testing.T) {
		for value, want := range map[string]string{
			"master.image=": "master.image", "worker.image=": "worker.image", "master.replicas=2": "replicas",
			"worker.memory=4Gi": "memory", "master.podSecurityContext.runAsUser=0": "runAsUser",
			"ingress.enabled=true": "ingress.host", "ingress.host=https://a": "host", "networkPolicy.enable=1": "enable",
		} {
			out, err := exec.Command("helm", "template", "chart", imageValues, "--set", value).CombinedOutput()
			require.Error(t, err, value)
			assert.Contains(t, string(out), want, value)
		}
	})
	t.Run("restarts", testRestarts)
	t.Run("scrape-token", func(t *testing.T) {
		// Only the generated Secret is known to have the key, and a missing key would stop all scrapes.
		for secret, want := range map[string]bool{"": true, "mine": false} {
			services := output(t, "helm", "template", "chart", imageValues, "-s", "templates/services.yaml",
				"--set=serviceMonitor.enabled=true,security.existingSecret="+secret)
			assert.Equal(t, want, strings.Contains(services, "key: read-token"),
				"existingSecret=%q: the ServiceMonitor sends the read token", secret)
		}
	})
	t.Run("defaults", testDefaults)
	t.Run("driver-ui", testDriverUISettings)
	t.Run("minimal", func(t *testing.T) {
		installChart(t, 2, "--set=master.replicas=1,master.antiAffinity=preferred",
			"--set=security.authenticate=false,worker.replicas=null,master.storage.className=fast",
			"--set=worker.env[0].name=A,worker.env[0].value=b,worker.podAnnotations.a=b,master.nodeSelector.a=b",
			`--set-json=worker.volumes=[{"name":"v","emptyDir":{}}]`,
			`--set-json=worker.volumeMounts=[{"name":"v","mountPath":"/v"}]`,
			`--set-json=master.volumes=[{"name":"v","persistentVolumeClaim":{"claimName":"shared"}}]`,
			`--set-json=master.volumeMounts=[{"name":"v","mountPath":"/v"}]`)
	})
	t.Run("reused-values", func(t *testing.T) { // --reuse-values omits those that 0.1.0 did not have
		installChart(t, 5, "--set=master.properties=null,worker.properties=null,connect=null")
	})
	t.Run("existing-secrets", func(t *testing.T) {
		all := installChart(t, 5, "--set=master.replicas=5,worker.enabled=false,serviceMonitor.enabled=true",
			"--set=security.existingSecret=mine,security.tls.enabled=true,security.tls.existingSecret=mine")
		for _, v := range podsOf(all, "master")[0].Spec.Volumes {
			if name := v.Secret.SecretName; name != "" && name != "mine" {
				t.Errorf("the masters mount the Secret %s", name)
			}
		}
	})
	t.Run("no-user-ids", func(t *testing.T) {
		all := installChart(t, 5, "--set=master.podSecurityContext=null,worker.podSecurityContext=null")
		for _, pod := range podsOf(all, "") {
			ids := pod.Spec.SecurityContext
			assert.Nil(t, ids.RunAsUser, "%s has a user or group ID", pod.Metadata.Name)
			assert.Nil(t, ids.RunAsGroup, "%s has a user or group ID", pod.Metadata.Name)
			assert.Nil(t, ids.FSGroup, "%s has a user or group ID", pod.Metadata.Name)
		}
	})
	t.Run("ingress", testIngress)
	t.Run("network-policy", testNetworkPolicy)
}

func testDefaults(t *testing.T) {
	all := installChart(t, 5)
	_, rest, _ := strings.Cut(output(t, "helm", "show", "chart", "chart"), "appVersion: ")
	images := map[string]string{"master": "registry:5000/master:" + strings.Fields(rest)[0], "worker": "worker:mine"}
	for _, pod := range podsOf(all, "") {
		c := pod.Spec.Containers[0]
		assert.Equal(t, images[c.Name], c.Image, "image of %s", pod.Metadata.Name)
	}
	for name, o := range all {
		assert.NotEqual(t, "Ingress", o.Kind, "%s exists by default", name)
		assert.NotEqual(t, "NetworkPolicy", o.Kind, "%s exists by default", name)
	}
}

// The chart derives the same settings as the masters, also from a Secret that it has not generated.
func testDriverUISettings(t *testing.T) {
	namespace := createNamespace(t)
	output(t, "kubectl", "-n", namespace, "create", "secret", "generic", "mine", "--from-literal=spark-secret=s3cret")
	all := installChart(t, 5, "--set=security.existingSecret=mine")
	got := all["Secret/spark-raftmaster-client"].Data["spark-defaults.conf"] + "\n"
	want := config.SparkSecurity{Secret: "s3cret"}.DriverUISettings()
	want += "spark.redaction.regex " + redact.SparkNames + "\n"
	for line := range strings.Lines(want) {
		if !strings.HasPrefix(line, "#") && !strings.Contains(got, line) {
			t.Errorf("the settings of applications lack %q:\n%s", line, got)
		}
	}
	for name, text := range all["ConfigMap/spark-raftmaster"].Data {
		assert.NotContains(t, text, "secretKey", "%s of the ConfigMap has the key", name)
	}
}

func testRestarts(t *testing.T) {
	for value, want := range map[string][]string{
		"properties.a=b":              {"masters", "workers"},
		"master.properties.a=b":       {"masters"},
		"master.replicas=5":           {"masters"},
		"worker.properties.a=b":       {"workers"},
		"worker.removeIdleFirst=true": nil,
		"connect.enabled=true":        nil,
	} {
		var got []string
		for _, kind := range []string{"masters", "workers"} {
			args := []string{"template", "chart", imageValues, "-s", "templates/" + kind + ".yaml"}
			if output(t, "helm", args...) != output(t, "helm", append(args, "--set", value)...) {
				got = append(got, kind)
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s changes (-want +got):\n%s", value, diff)
		}
	}
}

func testIngress(t *testing.T) {
	all := installChart(t, 5, "--set=ingress.enabled=true,ingress.host=spark.example,ingress.className=any",
		"--set=ingress.tlsSecret=mine,ingress.annotations.a=b,ingress.serviceAnnotations.c=d")
	ingress := all["Ingress/spark-raftmaster"]
	rule := ingress.Spec.Rules[0]
	assert.Equal(t, "spark.example", rule.Host)
	assert.Equal(t, "mine", ingress.Spec.TLS[0].SecretName)
	target := rule.HTTP.Paths[0].Backend.Service
	service := all["Service/"+target.Name]
	assert.Equal(t, "web", target.Port.Name)
	assert.Contains(t, service.Spec.Ports, target.Port)
	assert.Equal(t, "b", ingress.Metadata.Annotations["a"], "annotations")
	assert.Equal(t, "d", service.Metadata.Annotations["c"])
	for _, pod := range podsOf(all, "") {
		selected := selector{service.Spec.Selector}.selects(pod)
		assert.Equal(t, pod.Spec.Containers[0].Name == "master", selected,
			"whether the Service selects %s", pod.Metadata.Name)
	}
}

// admits reports whether a policy, whose peers must be pod selectors, lets a pod connect to a port.
func admits(policy, from object, port int) bool {
	for _, rule := range policy.Spec.Ingress {
		if len(rule.Ports) > 0 && !slices.Contains(rule.Ports, struct{ Port int }{port}) {
			continue
		}
		if len(rule.From) == 0 {
			return true
		}
		for _, peer := range rule.From {
			if peer.PodSelector.selects(from) {
				return true
			}
		}
	}
	return false
}

func testNetworkPolicy(t *testing.T) {
	const randomPort = 43210
	labelled := func(role string) (pod object) {
		pod.Metadata.Labels = map[string]string{"role": role}
		return pod
	}
	for name, webClients := range map[string]string{
		"without-web": `[]`, "with-web": `[{"podSelector":{"matchLabels":{"role":"web"}}}]`,
	} {
		t.Run(name, func(t *testing.T) {
			all := installChart(t, 6, "--set=networkPolicy.enabled=true", "--set=connect.enabled=true",
				"--set-json=networkPolicy.webClients="+webClients,
				"--set=networkPolicy.clients[0].podSelector.matchLabels.role=driver")
			trusted := append(podsOf(all, ""), labelled("driver"))
			for _, pod := range podsOf(all, "") {
				c := pod.Spec.Containers[0]
				policy := all["NetworkPolicy/spark-raftmaster-"+c.Name]
				require.True(t, policy.Spec.PodSelector.selects(pod),
					"%+v does not select %s", policy.Spec, pod.Metadata.Name)
				require.Equal(t, []string{"Ingress"}, policy.Spec.PolicyTypes, pod.Metadata.Name)
				for _, from := range trusted {
					assert.True(t, admits(policy, from, randomPort), "a %s refuses %v", c.Name, from.Metadata.Labels)
				}
				for _, port := range c.Ports {
					assert.False(t, admits(policy, labelled("stranger"), port.ContainerPort),
						"a %s admits a stranger at %v", c.Name, port)
					want := port.Name == "web" && name == "with-web"
					assert.Equal(t, want, admits(policy, labelled("web"), port.ContainerPort),
						"whether a %s admits a web client at %v", c.Name, port)
				}
			}
		})
	}
}
