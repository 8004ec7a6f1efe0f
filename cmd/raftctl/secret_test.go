package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/client/submit"
	"raftmaster/cluster/config"
	"raftmaster/cluster/ops/drill"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cmd/raftctl/internal/ctl"
)

// securedDefaults writes a spark-defaults.conf that matches harness.WithSecret("hunter2"), and returns its path.
func securedDefaults(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "spark-defaults.conf")
	require.NoError(t, os.WriteFile(path, []byte("spark.authenticate true\nspark.authenticate.secret hunter2\n"+
		"spark.network.crypto.enabled true\nspark.network.crypto.authEngineVersion 2\n"+
		"spark.network.crypto.cipher AES/GCM/NoPadding\nspark.network.crypto.saslFallback false\n"), 0o600))
	return path
}

func TestRPCCommandsUseSparkSecuritySettings(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, harness.WithSecret("hunter2"), func(cfg *config.Config) { cfg.EnableDrills = true })
	w, file := c.startWorker(), securedDefaults(t)
	masters := "--masters spark://" + c.Masters[0].String()
	right := c.with("--properties-file", file)

	id := decode[submit.Submission](right.run("-o json submit --driver-memory 64m", jar).ok()).ID
	eventually.True(t, "the driver", func() bool { return len(w.Drivers()) == 1 })
	c.setenv("SPARK_CONF_DIR", filepath.Dir(file)).run("driver-status --gateway rpc", id).ok(id)
	c.setenv("RAFTCTL_PROPERTIES_FILE", file).run("kill driver --gateway rpc --yes", id).ok()
	right.run("submit --dry-run --conf spark.authenticate.secret=hunter3", jar).expect(ctl.ExitError, "wrong secret")

	wrong := right.setenv("_SPARK_AUTH_SECRET", "hunter3")
	for line, code := range map[string]ctl.ExitCode{
		"submit " + jar: ctl.ExitError,
		"driver-status --gateway rpc " + masters + " " + id: ctl.ExitError,
		"kill driver --gateway rpc --yes " + id:             ctl.ExitError,
		"canary --spark-version 4.3.0":                      ctl.ExitError,
		"load --yes " + masters:                             ctl.ExitError,
		"drill transfer --dry-run":                          ctl.ExitRefused,
	} {
		wrong.run(line).expect(code, "wrong secret", "spark.authenticate.secret", "--properties-file").
			lacks("hunter", "outbox")
		c.run(line).expect(code, "spark.authenticate=true", "--properties-file")
	}
	// Without endpoints, the search for the Spark release meets the problem first.
	at(t).run("submit", masters, jar).expect(ctl.ExitError, "spark.authenticate=true")

	testApp := drill.SparkTestApp{Auth: c.Auth()}
	_, err := testApp.Register(t.Context(), []string{c.Masters[0].String()}, "test")
	assert.NoError(t, err, "register the test application of a drill")
	// The executor must not fit on w, where load would never see it.
	right.run("load --yes --workers 2 --apps 1 --executors 1 --executor-memory 8192 --phases apps", masters).
		ok("2 workers")
}

func TestSubmitForwardsSecuritySettingsWithoutTheSecret(t *testing.T) {
	t.Parallel()
	g := startGateway(t)
	at(t).with("--properties-file", securedDefaults(t)).run("submit --spark-version 4.3.0", g.flags(),
		"--conf spark.authenticate.secret=hunter3", jar).ok()
	sent := strings.Join(g.received(), "\n")
	assert.Contains(t, sent, "spark.network.crypto.cipher")
	assert.NotContains(t, sent, "hunter")
}

func TestRecoverAuthenticatesWithTheSecret(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, harness.WithSecret("hunter2"))
	c.expectConsistent(3)
	stopped := c.Masters[2]
	stopped.Stop()
	line := "recover --single --dry-run --data-dir " + stopped.Config.DataDir
	c.await(line, ctl.ExitRefused, "spark.authenticate")
	c.setenv("_SPARK_AUTH_SECRET", "hunter3").await(line, ctl.ExitRefused, "wrong secret")
	c.setenv("_SPARK_AUTH_SECRET", "hunter2").await(line, ctl.ExitRefused, "the cluster is alive")
}
