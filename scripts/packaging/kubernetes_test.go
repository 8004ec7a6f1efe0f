package packaging

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/certtest"
)

// startDaemon runs a program until the test ends, and shows the end of its output if the test fails.
func startDaemon(t *testing.T, name string, args ...string) {
	var log strings.Builder
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Stdout = &log
	cmd.Stderr = &log
	check(t, cmd.Start())
	t.Cleanup(func() {
		err := cmd.Wait()
		if t.Failed() {
			t.Logf("%s: %v\n%s", name, err, log.String()[max(log.Len()-2000, 0):])
		}
	})
}

func freeAddress(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	check(t, l.Close())
	return l.Addr().String()
}

// startControlPlane runs etcd, the API server and the controllers that create pods, and sets KUBECONFIG.
func startControlPlane(t *testing.T) {
	dir, token := t.TempDir(), rand.Text()
	etcd, api := "http://"+freeAddress(t), freeAddress(t)
	ca := certtest.New(t, "kubernetes")
	cert, key, caFile := ca.Write(dir, ca.Issue(nil, "127.0.0.1"))
	check(t, os.WriteFile(dir+"/tokens", []byte(token+",admin,admin,system:masters\n"), 0o600),
		os.WriteFile(dir+"/config", fmt.Appendf(nil, `{apiVersion: v1, kind: Config, current-context: c,
			clusters: [{name: c, cluster: {server: "https://%s", certificate-authority: %q}}],
			users: [{name: c, user: {token: %q}}], contexts: [{name: c, context: {cluster: c, user: c}}]}`,
			api, caFile, token), 0o600))
	t.Setenv("KUBECONFIG", dir+"/config")
	t.Setenv("KUBECACHEDIR", dir+"/cache")
	startDaemon(t, "etcd", "--data-dir="+dir+"/etcd", "--listen-client-urls="+etcd,
		"--advertise-client-urls="+etcd, "--listen-peer-urls=http://"+freeAddress(t))
	startDaemon(t, "kube-apiserver", "--etcd-servers="+etcd, "--endpoint-reconciler-type=none",
		"--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
		"--secure-port="+strings.TrimPrefix(api, "127.0.0.1:"),
		"--tls-cert-file="+cert, "--tls-private-key-file="+key, "--token-auth-file="+dir+"/tokens",
		"--service-account-key-file="+cert, "--service-account-signing-key-file="+key,
		"--service-account-issuer=https://"+api, "--service-cluster-ip-range=10.0.0.0/24")
	eventually.NoError(t, "the API server", func() error {
		return exec.Command("kubectl", "get", "--raw", "/readyz").Run()
	})
	startDaemon(t, "kube-controller-manager", "--kubeconfig="+dir+"/config", "--secure-port=0",
		"--leader-elect=false", "--controllers=statefulset,deployment,replicaset,serviceaccount")
}

// object has the fields of Kubernetes objects that the tests read.
type object struct {
	Kind     string
	Metadata struct {
		Name        string
		Labels      map[string]string
		Annotations map[string]string
	}
	Data map[string]string
	Spec struct {
		// Service
		Selector map[string]string
		Ports    []struct{ Name string }
		// Ingress
		TLS   []struct{ SecretName string }
		Rules []struct {
			Host string
			HTTP struct{ Paths []struct{ Backend backend } }
		}
		// NetworkPolicy
		PodSelector selector
		PolicyTypes []string
		Ingress     []struct {
			From  []struct{ PodSelector selector }
			Ports []struct{ Port int }
		}
		// Pod
		Hostname, Subdomain string
		SecurityContext     struct{ RunAsUser, RunAsGroup, FSGroup *int }
		Containers          []podContainer
		Volumes             []podVolume
	}
}

type backend struct {
	Service struct {
		Name string
		Port struct{ Name string }
	}
}

type selector struct{ MatchLabels map[string]string }

func (s selector) selects(pod object) bool {
	for key, value := range s.MatchLabels {
		if pod.Metadata.Labels[key] != value {
			return false
		}
	}
	return true
}

type podContainer struct {
	Name, Image string
	Args        []string
	Env         []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef     struct{ FieldPath string }
			SecretKeyRef struct{ Name, Key string }
		}
	}
	Ports                         []containerPort
	LivenessProbe, ReadinessProbe probe
	Lifecycle                     struct {
		PreStop struct{ Exec struct{ Command []string } }
	}
	VolumeMounts []struct{ Name, MountPath string }
}

type containerPort struct {
	Name          string
	ContainerPort int
}

type probe struct {
	HTTPGet struct{ Path, Port, Scheme string }
}

type podVolume struct {
	Name      string
	ConfigMap struct{ Name string }
	Secret    struct {
		SecretName  string
		DefaultMode os.FileMode
		Items       []struct{ Key string }
	}
}

// objects returns the objects of a namespace by kind and name, with the data of Secrets decoded.
func objects(t *testing.T, namespace, kinds string) map[string]object {
	t.Helper()
	var list struct{ Items []object }
	check(t, json.Unmarshal([]byte(output(t, "kubectl", "get", "-n", namespace, "-o", "json", kinds)), &list))
	all := map[string]object{}
	for _, o := range list.Items {
		for key, value := range o.Data {
			if o.Kind == "Secret" {
				decoded, err := base64.StdEncoding.DecodeString(value)
				check(t, err)
				o.Data[key] = string(decoded)
			}
		}
		all[o.Kind+"/"+o.Metadata.Name] = o
	}
	return all
}
