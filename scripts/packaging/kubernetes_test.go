package packaging

import (
	"encoding/base64"
	"encoding/json"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/tier"
)

// needKubernetes skips the test below tier long. It never lets a test use the machine's own cluster.
func needKubernetes(t *testing.T) {
	t.Helper()
	if !tier.Includes(tier.Long) {
		t.Skip("LEFT OUT: run scripts/test kubernetes")
	}
	require.NotEmpty(t, os.Getenv("RAFTMASTER_TEST_KUBERNETES"),
		"this test needs go test -exec $PWD/scripts/packaging/with-kubernetes")
}

// object has the fields of Kubernetes objects that the tests read.
type object struct {
	Kind     string
	Metadata struct {
		Name        string
		Labels      map[string]string
		Annotations map[string]string
	}
	Data   map[string]string
	Status struct{ PodIP string }
	Spec   struct {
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
		NodeName        string
		SecurityContext struct{ RunAsUser, RunAsGroup, FSGroup *int }
		Containers      []podContainer
		Volumes         []podVolume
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
	Ports       []containerPort
}

type containerPort struct {
	Name          string
	ContainerPort int
}

type podVolume struct {
	Name   string
	Secret struct{ SecretName string }
}

// objects returns the objects of a namespace by kind and name, with the data of Secrets decoded.
func objects(t *testing.T, namespace, kinds string) map[string]object {
	t.Helper()
	var list struct{ Items []object }
	require.NoError(t, json.Unmarshal([]byte(output(t, "kubectl", "get", "-n", namespace, "-o", "json", kinds)), &list))
	all := map[string]object{}
	for _, o := range list.Items {
		for key, value := range o.Data {
			if o.Kind == "Secret" {
				decoded, err := base64.StdEncoding.DecodeString(value)
				require.NoError(t, err)
				o.Data[key] = string(decoded)
			}
		}
		all[o.Kind+"/"+o.Metadata.Name] = o
	}
	return all
}
