package master_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/certtest"
	"raftmaster/transport/raftnet"
	"raftmaster/transport/spark/sparkmsg"
)

// withRPCTLS enables spark.ssl.rpc.* with stores that keytool has written.
func withRPCTLS(cfg *config.Config) {
	const dir = "../security/testdata/"
	cfg.Security.RPCSSL = config.SSL{
		Enabled: true, KeyStore: dir + "key.jks", KeyStorePassword: "storepass", KeyPassword: "keypass",
		TrustStore: dir + "trust.jks",
	}
}

// The new leader authenticates to the other masters, to the worker and to the application.
func TestSecuredClusterFailsOver(t *testing.T) {
	t.Parallel()
	c := start(t, 3, harness.WithSecret("hunter2"), withRPCTLS)
	c.readyWorker(sparkmsg.WireE, 2)
	a := c.readyApp(sparkmsg.WireE, 2)
	before := c.waitRunning(a, 2)
	c.leader().Stop()
	c.waitTakeover()
	assert.Equal(t, before, c.waitRunning(a, 2))
}

func TestSecretClosesTheClusterPortToOutsiders(t *testing.T) {
	t.Parallel()
	optional := func(cfg *config.Config) {
		withClusterTLS(t, certtest.New(t, "ca"))(cfg)
		cfg.ClusterTLS.Optional = true
	}
	for name, option := range map[string]harness.Option{"secret only": func(*config.Config) {}, "optional": optional} {
		m := start(t, 1, harness.WithSecret("hunter2"), option).masters[0]
		for _, outsider := range []*raftnet.Security{nil, {Secret: "guess"}} {
			eventually.NoError(t, name+": a refusal", func() error { // a handshake can time out on a loaded machine
				remote, err := raftnet.Network{TLS: outsider}.Probe(t.Context(), m.String(), raftnet.Hello{})
				require.Error(t, err, name)
				require.Empty(t, remote.NodeID, name)
				if errors.Is(err, raftnet.ErrAuthentication) {
					return nil
				}
				return err
			})
		}
	}
}

func TestMasterWithAnotherSecretIsReported(t *testing.T) {
	t.Parallel()
	c := harness.New(t, 2, harness.WithSecret("hunter2"))
	c.Masters[1].Config.Security.Secret = "hunter3"
	c.StartAll()
	for _, m := range c.Masters {
		eventually.True(t, "an alarm and a log line on "+m.String(), func() bool {
			return strings.Contains(m.Log(), "wrong secret") &&
				slices.ContainsFunc(m.Server().Brief().Alarms, func(a adminapi.Alarm) bool {
					return a.Code == "peer_auth_failed" && strings.Contains(a.Text, "spark.authenticate.secret")
				})
		})
		assert.NotContains(t, m.Log(), "hunter", "the log of %s contains a secret", m)
	}
}
