package config

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// After a failover, Spark's master waits for a driver for the recovery timeout.
func TestDefaultAppTimeoutIsNoShorterThanRecoveryTimeout(t *testing.T) {
	for options, want := range map[string]time.Duration{
		"-Dspark.worker.timeout=600":                                   30 * time.Minute,
		"-Dspark.worker.timeout=3600":                                  time.Hour,
		"-Dspark.deploy.recoveryTimeout=45min":                         45 * time.Minute,
		"-Dspark.worker.timeout=600 -Dspark.raftmaster.app.timeout=45": 45 * time.Second,
		"-Dspark.network.timeout=1h":                                   30 * time.Minute,
	} {
		cfg := world{env: opts(options)}.mustLoad(t)
		assert.Equal(t, want, cfg.Deploy.AppTimeout, options)
		assert.NotContains(t, strings.Join(cfg.Warnings, "\n"), "spark.network.timeout", options)
	}
}

func TestWorkerReadsFetchTimeout(t *testing.T) {
	w, _ := workerWorld{
		env:   map[string]string{"SPARK_WORKER_OPTS": "-Dspark.files.fetchTimeout=5min"},
		flags: Flags{ArgMasters: "m1:1", "host": "127.0.0.1"},
	}.mustLoad(t)
	assert.Equal(t, 5*time.Minute, w.FetchTimeout)
}
