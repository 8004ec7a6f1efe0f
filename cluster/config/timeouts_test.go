package config

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// After a failover, Spark's master waits for a driver for the recovery timeout. At other times it waits for ever, and
// only spark.network.timeout limits how long a network may fail.
func TestAppTimeoutUndercutsNoTimeoutOfSparkSilently(t *testing.T) {
	for _, c := range []struct {
		options string
		want    time.Duration
		warns   bool
	}{
		{"-Dspark.worker.timeout=30", 2 * time.Minute, false},
		{"-Dspark.worker.timeout=600", 10 * time.Minute, false},
		{"-Dspark.deploy.recoveryTimeout=5min", 5 * time.Minute, false},
		{"-Dspark.worker.timeout=600 -Dspark.raftmaster.app.timeout=45", 45 * time.Second, false},
		{"-Dspark.network.timeout=120s", 2 * time.Minute, false},
		{"-Dspark.network.timeout=600s", 2 * time.Minute, true},
		{"-Dspark.network.timeout=600s -Dspark.raftmaster.app.timeout=45", 45 * time.Second, false},
	} {
		cfg := world{env: opts(c.options)}.mustLoad(t)
		warned := strings.Contains(strings.Join(cfg.Warnings, "\n"), "spark.network.timeout")
		assert.Equal(t, c.want, cfg.Deploy.AppTimeout, "%s, warnings %q", c.options, cfg.Warnings)
		assert.Equal(t, c.warns, warned, "%s, warnings %q", c.options, cfg.Warnings)
	}
}

func TestWorkerReadsFetchTimeout(t *testing.T) {
	w, _ := workerWorld{
		env:   map[string]string{"SPARK_WORKER_OPTS": "-Dspark.files.fetchTimeout=5min"},
		flags: Flags{ArgMasters: "m1:1", "host": "127.0.0.1"},
	}.mustLoad(t)
	assert.Equal(t, 5*time.Minute, w.FetchTimeout)
}
