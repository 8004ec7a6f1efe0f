package config

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Each error shows the value and the allowed values.
func TestInvalidProperties(t *testing.T) {
	for _, c := range []struct{ option, allowed string }{
		{"spark.worker.timeout=60s", "a number of seconds"},
		{"spark.worker.timeout=0", "at least 1"},
		{"spark.deploy.recoveryTimeout=0", "a positive duration"},
		{"spark.deploy.recoveryTimeout=-5s", "a positive duration"},
		{"spark.deploy.recoveryTimeout=5 parsecs", "a positive duration"},
		{"spark.deploy.recoveryTimeout=99999999999d", "a positive duration"},
		{"spark.raftmaster.app.timeout=soon", "a positive duration"},
		{"spark.dead.worker.persistence=-1", "at least 0"},
		{"spark.deploy.retainedApplications=many", "an integer"},
		{"spark.deploy.retainedDrivers=-2", "at least 0"},
		{"spark.deploy.maxExecutorRetries=1.5", "an integer"},
		{"spark.deploy.spreadOut=yes", "true or false"},
		{"spark.deploy.spreadOutApps=1", "true or false"},
		{"spark.deploy.workerSelectionPolicy=RANDOM", "CORES_FREE_DESC"},
		{"spark.deploy.defaultCores=0", "at least 1"},
		{"spark.deploy.maxDrivers=0", "at least 1"},
		{"spark.deploy.appNumberModulo=999", "at least 1000"},
		{"spark.deploy.appIdPattern=app %s %d", "without spaces"},
		{"spark.deploy.driverIdPattern=driver-%x", "%d for the number"},
		{"spark.raftmaster.state.maxSize=256", "at least 8m"},
		{"spark.raftmaster.driver.relaunchDelay=-1s", "0 to 24h"},
		{"spark.raftmaster.driver.relaunchDelay=25h", "0 to 24h"},
		{"spark.raftmaster.driver.relaunchDelay=86401", "0 to 24h"},
		{"spark.decommission.enabled=yes", "true or false"},
		{"spark.master.ui.decommission.allow.mode=SOME", "LOCAL, DENY, ALLOW"},
		{"spark.master.rest.maxRequestBodySize=0", "a positive size"},
		{"spark.master.rest.maxRequestBodySize=1.5m", "a positive size"},
		{"spark.master.rest.allowedAppResourcePatterns=ok,(?<!x)y", "RE2"},
		{"spark.raftmaster.rest.sparkVersion=4 3", "a Spark version"},
		{"spark.master.rest.host=a:6066", "without a port"},
		{"spark.master.rest.port=7077", "different from the cluster port"},
		{"spark.master.ui.port=http", "a port number"},
		{"spark.master.ui.port=70000", "65535"},
		{"spark.master.rest.port=-1", "65535"},
		{"spark.master.rest.enabled=on", "true or false"},
		{"spark.port.maxRetries=-1", "from 0 to 65535"},
		{"spark.rpc.message.maxSize=0", "from 1 to 2047"},
		{"spark.rpc.message.maxSize=4096", "from 1 to 2047"},
		{"spark.raftmaster.failover.timeout=5ms", "from 50ms to 1m0s"},
		{"spark.raftmaster.failover.timeout=2h", "from 50ms to 1m0s"},
		{"spark.raftmaster.log.level=loud", "trace, debug, info, warn, error"},
		{"spark.ui.reverseProxy=maybe", "true or false"},
		{"spark.authenticate=perhaps", "true or false"},
	} {
		t.Run(c.option, func(t *testing.T) {
			_, err := (world{env: map[string]string{"SPARK_MASTER_OPTS": "'-D" + c.option + "'"}}).load()
			require.ErrorContains(t, err, ": must be ")
			require.ErrorContains(t, err, c.allowed)
			_, value, _ := strings.Cut(c.option, "=")
			if !strings.Contains(err.Error(), value) && !strings.Contains(err.Error(), "2h0m0s") {
				t.Errorf("error %q does not contain the value", err)
			}
		})
	}
}

func TestInvalidFlagsAndEnvironment(t *testing.T) {
	for _, c := range []struct {
		name string
		w    world
		want string
	}{
		{"port", world{flags: Flags{"port": "0", "data-dir": "/d"}}, "port=0"},
		{"port too high", world{flags: Flags{"port": "65536"}}, "port=65536"},
		{"port variable", world{env: map[string]string{"SPARK_MASTER_PORT": "spark"}}, "SPARK_MASTER_PORT=spark"},
		{"UI on the cluster port", world{flags: Flags{"webui-port": "7077"}}, "different from the cluster port"},
		{"host with port", world{flags: Flags{"host": "a:7077"}}, "without a port"},
		{"empty advertise host", world{flags: Flags{"advertise-host": "x y"}}, "advertise-host"},
		{"snapshot interval", world{flags: Flags{"snapshot-interval": "1s"}},
			"snapshot-interval"},
		{"snapshot age", world{flags: Flags{"snapshot-max-age": "-1s"}}, "snapshot-max-age"},
		{"snapshot count", world{flags: Flags{"snapshot-keep": "0"}}, "snapshot-keep"},
		{"snapshots inside the data",
			world{flags: Flags{"data-dir": "/d", "snapshot-dir": "/d/s"}}, "snapshot-dir"},
		{"failover", world{flags: Flags{"failover-timeout": "1ms"}}, "failover-timeout"},
	} {
		_, err := c.w.load()
		assert.ErrorContains(t, err, c.want, c.name)
	}
}

// A master finds its own entry in the cluster list by comparing text.
func TestCluster(t *testing.T) {
	load := func(list, host string, port int, advertise ...string) (Config, error) {
		w := world{flags: Flags{"cluster": list, "host": host, "port": strconv.Itoa(port)}}
		if len(advertise) > 0 {
			w.flags["advertise-host"] = advertise[0]
		}
		return w.load()
	}
	good := []struct {
		list, host string
		port       int
		advertise  []string
		url        string
	}{
		{"spark://a:7077,b:7077,c:7077", "b", 7077, nil, "spark://b:7077"},
		{"spark://a:7077, spark://b:7077", "a", 7077, nil, "spark://a:7077"},
		{"a:1,a:2,a:3", "a", 2, nil, "spark://a:2"},
		{"spark://a:7077,b:7077", "0.0.0.0", 7077, []string{"b"}, "spark://b:7077"},
		{"spark://127.0.0.1:1,127.0.0.1:2,localhost:3", "127.0.0.1", 2, nil, "spark://127.0.0.1:2"},
		{"spark://[::1]:1,[::1]:2", "::1", 2, nil, "spark://[::1]:2"},
		{"spark://localhost:7077", "localhost", 7077, nil, "spark://localhost:7077"},
	}
	for _, c := range good {
		cfg, err := load(c.list, c.host, c.port, c.advertise...)
		require.NoError(t, err, "%s as %s:%d %v", c.list, c.host, c.port, c.advertise)
		assert.Equal(t, c.url, cfg.MasterURL(), "%s as %s:%d %v", c.list, c.host, c.port, c.advertise)
	}
	bad := []struct {
		list, host string
		port       int
		advertise  []string
		want       []string
	}{
		{"spark://a:7077,b:7077", "c", 7077, nil,
			[]string{"spark://a:7077,b:7077", "does not contain this master, c:7077"}},
		{"spark://a:7077,b:7077", "a", 7078, nil, []string{"does not contain this master, a:7078"}},
		{"spark://A:7077,b:7077", "a", 7077, nil, []string{"does not contain this master"}},
		{"spark://a:7077,b:7077,a:7077", "a", 7077, nil, []string{"contains a:7077 twice"}},
		{"spark://a:7077,b:7077,b:7077", "a", 7077, nil, []string{"contains b:7077 twice"}},
		{"spark://a,b:7077", "a", 7077, nil, []string{`"a"`, "host:port"}},
		{"spark://a:0,b:7077", "a", 7077, nil, []string{"1 to 65535"}},
		{"spark://a:7077,,b:7077", "a", 7077, nil, []string{`""`}},
		{"spark://:7077", "a", 7077, nil, []string{"host name"}},
		{"spark://a:7077,127.0.0.1:7077", "a", 7077, nil,
			[]string{"127.0.0.1:7077", "cannot be reached from the other hosts"}},
		{"spark://localhost:7077,b:7077", "localhost", 7077, nil, []string{"localhost:7077", "--advertise-host"}},
		{"spark://0.0.0.0:7077,b:7077", "0.0.0.0", 7077, []string{"0.0.0.0"},
			[]string{"0.0.0.0:7077 cannot be advertised"}},
	}
	for _, c := range bad {
		_, err := load(c.list, c.host, c.port, c.advertise...)
		require.Error(t, err, "%s as %s:%d", c.list, c.host, c.port)
		for _, want := range c.want {
			assert.ErrorContains(t, err, want, "%s as %s:%d", c.list, c.host, c.port)
		}
	}
}

func TestParseTimeUnits(t *testing.T) {
	for in, want := range map[string]time.Duration{"5": 5 * time.Second, "5us": 5 * time.Microsecond,
		"5ms": 5 * time.Millisecond, "5s": 5 * time.Second,
		"5m": 5 * time.Minute, "5MIN": 5 * time.Minute, "5h": 5 * time.Hour, "5d": 120 * time.Hour,
		" 1s ": time.Second} {
		got, ok := timeout.parse(in)
		require.True(t, ok, "%q was rejected", in)
		assert.Equal(t, want, got, "%q", in)
	}
	for _, in := range []string{"", "s", "1.5s", "5 s", "1e3", "5w", "5ss", "-1s"} {
		_, ok := timeout.parse(in)
		assert.False(t, ok, "%q was accepted", in)
	}
}
