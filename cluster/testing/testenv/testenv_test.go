package testenv

import (
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestClear(t *testing.T) {
	cleared := []string{
		"PYSPARK_DRIVER_PYTHON", "PYTHONPATH", "SPARK_HOME", "_SPARK_AUTH_SECRET", "HADOOP_CONF_DIR", "YARN_CONF_DIR",
		"MASTER", "DEPLOY_MODE", "RAFTMASTER_CLUSTER", "RAFTCTL_TOKEN_FILE",
	}
	kept := []string{"HTTPS_PROXY", "GOPROXY", "MASTER_KEY", "RAFTMASTER_TEST_CACHE", "RAFTMASTER_SPARK_RELEASES"}
	for _, name := range slices.Concat(cleared, kept, []string{"RAFTCTL_CONFIG"}) {
		t.Setenv(name, "caller")
	}

	Clear()

	for _, name := range cleared {
		_, found := os.LookupEnv(name)
		assert.False(t, found, "%s is still set", name)
	}
	for _, name := range kept {
		assert.Equal(t, "caller", os.Getenv(name), name)
	}
	assert.Equal(t, os.DevNull, os.Getenv("RAFTCTL_CONFIG"))
}
