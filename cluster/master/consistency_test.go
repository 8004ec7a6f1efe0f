package master_test

import (
	"net/http"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/harness"
)

// A leader that is cut off keeps its lease for a while. Behind a firewall that rejects connections, its successor is
// elected during that time, so the lease alone must not make it answer as the leader.
func TestIsolatedLeaderDoesNotAnswerAsLeader(t *testing.T) {
	t.Parallel()
	c := start(t, 3, harness.WithREST, func(cfg *config.Config) {
		cfg.EnableDrills, cfg.DrillsInProcess = true, true
	})
	old := c.leader()
	network := old.Server().NodeConfig().Faults.Partitioner
	network.Cut()
	defer network.Heal()

	var requests sync.WaitGroup
	requests.Go(func() {
		status, body := old.get("/leader")
		assert.NotEqual(t, http.StatusOK, status, "/leader responded with 200: %s", body)
	})
	for _, path := range []string{"/json/", "/v1/status", "/v1/leader", "/v1/drivers", "/v1/driver?id=d"} {
		requests.Go(func() {
			_, body := old.get(path)
			assert.Contains(t, body, "STANDBY", "%s did not respond as a standby", path)
		})
	}
	requests.Go(func() {
		assert.Equal(t, http.StatusServiceUnavailable, old.rest(t, http.MethodGet, "readyz", "").Status)
	})
	for path, method := range map[string]string{"status/d": http.MethodGet, "kill/d": http.MethodPost} {
		requests.Go(func() {
			assert.Contains(t, old.rest(t, method, path, "").Message, "STANDBY",
				"REST %s did not respond as a standby", path)
		})
	}
	requests.Go(func() {
		found, err := old.Server().Service().KillApplication(t.Context(), "a")
		assert.Error(t, err, "killing an application returned found=%t", found)
	})
	requests.Wait()
}
