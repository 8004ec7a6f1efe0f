package realspark

import (
	"errors"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/client/submit"
	"raftmaster/cluster/ops/canary"
	"raftmaster/transport/certtest"
	"raftmaster/transport/spark/sparkauth"
)

// testSecret is longer than 57 bytes, so SASL's encoding of it contains a line feed.
var testSecret = strings.Repeat("s3cret", 11)

// securedConf returns the settings that all processes share. mode is a list such as "pem-engine2-gcm".
func securedConf(t *testing.T, mode string) map[string]string {
	t.Helper()
	conf := map[string]string{"spark.authenticate": "true", "spark.authenticate.secret": testSecret}
	for word := range strings.SplitSeq(mode, "-") {
		switch word {
		case "sasl":
		case "engine1", "engine2":
			conf["spark.network.crypto.enabled"] = "true"
			conf["spark.network.crypto.saslFallback"] = "false"
			conf["spark.network.crypto.authEngineVersion"] = strings.TrimPrefix(word, "engine")
		case "ctr", "gcm":
			conf["spark.network.crypto.cipher"] = "AES/" + strings.ToUpper(word) + "/NoPadding"
		case "jks", "pem":
			conf["spark.ssl.rpc.enabled"] = "true"
			for name, value := range tlsFiles(t, word) {
				conf["spark.ssl.rpc."+name] = value
			}
		default:
			t.Fatalf("unknown word %q in mode %q", word, mode)
		}
	}
	return conf
}

// tlsFiles writes one key for the whole cluster. Its certificate names none of the hosts, which Spark does not check.
func tlsFiles(t *testing.T, format string) map[string]string {
	t.Helper()
	if format == "pem" {
		ca := certtest.New(t, "ca")
		cert := ca.Issue(nil, "spark.example")
		cert.Cert = append(cert.Cert, ca.PEM...)
		chain, key, _ := ca.Write(t.TempDir(), cert)
		return map[string]string{"openSslEnabled": "true", "certChain": chain, "privateKey": key}
	}
	java, err := JavaHome()
	require.NoError(t, err)
	const password = "changeit"
	store := filepath.Join(t.TempDir(), "spark.jks")
	out, err := exec.Command(filepath.Join(java, "bin", "keytool"), "-genkeypair", "-keyalg", "RSA",
		"-dname", "CN=spark.example", "-storetype", "JKS", "-keystore", store,
		"-storepass", password, "-keypass", password).CombinedOutput()
	require.NoError(t, err, "keytool\n%s", out)
	return map[string]string{
		"keyStore": store, "keyStorePassword": password, "trustStore": store, "trustStorePassword": password,
	}
}

// forModes runs the test for each release in each of its modes.
func forModes(t *testing.T, modes map[string][]string, test func(t *testing.T, spark Spark, conf map[string]string)) {
	t.Helper()
	forReleases(t, func(t *testing.T, spark Spark) {
		list := modes[spark.Release]
		if list == nil {
			list = []string{"sasl"} // Other releases lack some of the modes.
		}
		for _, mode := range list {
			t.Run(mode, func(t *testing.T) {
				selectTest(t)
				test(t, spark, securedConf(t, mode))
			})
		}
	})
}

// Spark's worker and ours run one job through a leader kill. Every role dials and accepts: the new leader dials the
// workers and the driver, and the executors dial their workers.
func TestSecuredJobThroughLeaderKill(t *testing.T) {
	needSeveralMasters(t)
	forModes(t, map[string][]string{
		"3.5.10": {"sasl", "engine1-ctr", "engine2-gcm"},
		"4.3.0":  {"sasl", "engine1-gcm", "engine2-ctr", "jks-sasl", "pem-engine2-gcm"},
	}, func(t *testing.T, spark Spark, conf map[string]string) {
		c, _ := newCluster(t, spark, conf)
		workers := []*Worker{
			c.StartWorker(WorkerOptions{Kind: WorkerSpark, Cores: 1, Conf: conf}),
			c.StartWorker(WorkerOptions{Kind: WorkerRaft, Cores: 1, Conf: conf}),
		}
		for _, w := range workers {
			w.WaitAlive()
		}
		appConf := maps.Clone(conf)
		appConf["spark.executorEnv.PADDING"] = strings.Repeat("x", 70_000) // three GCM segments, to the master and from it
		a := c.StartApp(AppOptions{Cores: 2, ExecutorCores: 1, Conf: appConf}).WaitStarted()
		waitExecutors(t, a, 2, 0)
		a.Begin(6, 1)
		leader := c.WaitLeader()
		leader.Kill()
		waitAttached(t, c.WaitLeader(leader))
		waitRunningOnTwoWorkers(t, c, a)
		a.End(6)
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		checkUndisturbed(t, a, 2, workers...)
		waitCoresUsed(t, c, 0)
		for _, p := range c.procs {
			unwanted := `.*(authentication failed|continuing with SASL|decrypt AES|` + testSecret + `).*`
			if found := p.LogMatches(unwanted); len(found) > 0 {
				t.Errorf("%s logged %.300s", p.Name, found[0])
			}
		}
	})
}

func TestGoWorkerUnderSecuredSparkMaster(t *testing.T) {
	forModes(t, map[string][]string{
		"3.5.10": {"engine2-gcm"},
		"4.3.0":  {"jks-engine1-ctr"},
	}, func(t *testing.T, spark Spark, conf map[string]string) {
		c := NewCluster(t, Options{Kind: KindSpark, Spark: spark, Conf: conf})
		c.StartMasters()
		workers := c.StartWorkers(1, WorkerOptions{Kind: WorkerRaft, Cores: 1, Conf: conf})
		a := c.StartApp(AppOptions{Conf: conf}).WaitStarted()
		a.Run(4, 0.05)
		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		checkUndisturbed(t, a, 1, workers...)
	})
}

// The canary is the driver here, so a real executor authenticates to raftctl.
func TestSecuredCanary(t *testing.T) {
	needSeveralMasters(t)
	forModes(t, map[string][]string{
		"3.5.10": {"engine1-ctr"},
		"4.3.0":  {"pem-engine2-gcm"},
	}, func(t *testing.T, spark Spark, conf map[string]string) {
		c, leader := newCluster(t, spark, conf)
		c.StartWorkers(1, WorkerOptions{Kind: WorkerRaft, Cores: 1, Conf: conf})
		var report canary.Report
		code, err := c.Raftctl(&report, "--properties-file", filepath.Join(c.Dir(), "conf", leader.Name()+".conf"),
			"canary", "--host", c.ClientHost(0))
		require.NoError(t, err)
		t.Logf("report: %+v", report)
		assert.Zero(t, code, "exit code")
		assert.Equal(t, 1, report.OK)
		assert.True(t, report.Clean, "the canary has not cleaned up")
	})
}

// Spark's master reveals the cause of a rejection only in the text of its failure, or by closing the connection.
func TestMismatchWithSparkMasterIsNamed(t *testing.T) {
	engine := sparkauth.Config{Secret: testSecret, Engine: true, EngineVersion: 2}
	with := func(edit func(*sparkauth.Config)) sparkauth.Config {
		auth := engine
		edit(&auth)
		return auth
	}
	sasl, fallback := sparkauth.Config{Secret: testSecret}, with(func(a *sparkauth.Config) { a.SASLFallback = true })
	wrong := with(func(a *sparkauth.Config) { a.Secret, a.SASLFallback = "wrong", true })
	modes := map[string]map[sparkauth.Config]error{
		"sasl": {
			sasl: nil, fallback: nil, {}: sparkauth.ErrSecretRequired, wrong: sparkauth.ErrWrongSecret,
			engine: sparkauth.ErrDowngrade,
		},
		"engine2": {
			engine: nil, {}: sparkauth.ErrSecretRequired, wrong: sparkauth.ErrWrongSecret, sasl: sparkauth.ErrDowngrade,
			with(func(a *sparkauth.Config) { a.EngineVersion = 1 }):      sparkauth.ErrHungUp,
			with(func(a *sparkauth.Config) { a.Cipher = sparkauth.GCM }): sparkauth.ErrHungUp,
		},
		"plain": {sasl: sparkauth.ErrPeerHasNoSecret, fallback: sparkauth.ErrPeerHasNoSecret},
	}
	forNewest(t, func(t *testing.T, spark Spark) {
		for _, mode := range slices.Sorted(maps.Keys(modes)) {
			t.Run(mode, func(t *testing.T) {
				opts := Options{Kind: KindSpark, Spark: spark}
				if mode != "plain" {
					opts.Conf = securedConf(t, mode)
				}
				master := NewCluster(t, opts).StartMasters()
				for auth, want := range modes[mode] {
					assert.ErrorIs(t, requestStatus(t, master, spark, auth), want, "%v", auth)
				}
			})
		}
	})
}

func requestStatus(t *testing.T, master *Master, spark Spark, auth sparkauth.Config) error {
	t.Helper()
	client, err := submit.NewRPC(submit.Config{
		Masters: []string{master.Address()}, SparkVersion: spark.Release, Auth: auth,
		AskTimeout: startTimeout, LeaderTimeout: 1,
	})
	require.NoError(t, err)
	defer client.Close()
	_, err = client.Status(t.Context(), "driver-1")
	if none, ok := errors.AsType[*submit.NoLeaderError](err); ok {
		return none.Answers[0].Cause
	}
	return err
}
