package master_test

import (
	"fmt"
	"strings"
	"testing"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

// The property starts a new cluster with sharing on and evictions off. Reclaims and the operator's changes show in the
// API, in the events and in the metrics.
func TestSharingOverHTTP(t *testing.T) {
	t.Parallel()
	c := start(t, 1, func(cfg *config.Config) { cfg.Deploy.Sharing = true })
	c.readyWorker(sparkmsg.WireE, 2)
	half := func(cfg *testpeer.AppConfig) { cfg.MemoryMB = 8192 }
	first := c.app(sparkmsg.WireE, 0, half)
	c.waitRunning(first, 2)
	l := c.leader()
	l.shows(t, "/v1/sharing", `"on":true`, `"grace_millis":-1`, `"overcommit":4`)
	var change adminapi.SharingChange
	l.operate(t, "/v1/sharing/set", adminapi.SharingRequest{On: true, Grace: "1h", Overcommit: 2}, &change)
	second := c.app(sparkmsg.WireE, 0, half)
	l.shows(t, "/v1/sharing", `"grace_millis":3600000`, `"overcommit":2`, `"parked_executors":1`)
	l.shows(t, "/v1/executors?state=parked", `"state":"PARKED"`, `"cores":0`)
	l.shows(t, "/v1/why-waiting?id="+registered(t, second), `"limit":"grace"`)
	l.shows(t, "/v1/sharing/dry-run?grace=0s&overcommit=3", `"overcommit":3`, `"action":"evict"`, `"later":false`)
	l.shows(t, "/app/json/?appId="+first.ID(), "DECOMMISSIONED")
	l.shows(t, "/metrics", `raftmaster_executors{state="PARKED"} 1`, `raftmaster_reclaims_total{action="park"} 1`,
		`raftmaster_reclaims_total{action="evict"} 0`, `raftmaster_user_share_cores{user="(other)"} 0`)

	l.operate(t, "/v1/sharing/set", adminapi.SharingRequest{On: true, Grace: "0s"}, &change)
	c.waitRunning(second, 1)
	l.operate(t, "/v1/sharing/set", adminapi.SharingRequest{}, &change)
	l.shows(t, "/metrics", `raftmaster_reclaims_total{action="evict"} 1`, "raftmaster_sharing 0")
	l.shows(t, "/v1/events?kind=operator", `"message":"sharing on"`, `"reason":"grace period: 0s, overcommit factor: 2"`,
		`"message":"sharing off"`)
	l.shows(t, "/v1/events?kind=executor", `"message":"evicted"`, `"reason":"for `+second.ID())
}

func TestOvercommittedCoresOverHTTP(t *testing.T) {
	t.Parallel()
	c := start(t, 1, func(cfg *config.Config) { cfg.Deploy.Sharing = true })
	c.readyWorker(sparkmsg.WireE, 2)
	for range 3 {
		c.waitRunning(c.app(sparkmsg.WireE, 0, nil), 2)
	}
	l := c.leader()
	l.shows(t, "/json/", `"coresused":2`, `"coresfree":0`)
	l.shows(t, "/v1/workers", `"cores_used":2`, `"cores_overcommitted":4`)
	l.shows(t, "/v1/status", `"cores_used":2`, `"cores_overcommitted":4`)
	l.shows(t, "/metrics", "raftmaster_cores_used 2", "raftmaster_cores_overcommitted 4")
	l.shows(t, "/", "4 cores overcommitted")
	l.shows(t, "/workers/", "4 cores overcommitted", "<small>4 overcommitted")
}

// shows waits until a page has all the texts. It ignores the spaces around the colons of JSON.
func (m *member) shows(t *testing.T, path string, texts ...string) {
	t.Helper()
	compact := strings.NewReplacer(`": `, `":`, `" : `, `":`)
	eventually.NoError(t, path, func() error {
		_, body := m.get(path)
		for _, text := range texts {
			if !strings.Contains(compact.Replace(body), text) {
				return fmt.Errorf("%q is missing in %s", text, body)
			}
		}
		return nil
	})
}

func TestBusyWorkersMetric(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	for range 3 {
		c.readyWorker(sparkmsg.WireE, 2)
	}
	c.leader().shows(t, "/metrics", "raftmaster_workers_busy 0")
	c.waitRunning(c.app(sparkmsg.WireE, 2, nil), 2)
	c.leader().shows(t, "/metrics", "raftmaster_cores_used 2", "raftmaster_workers_busy 2")
}
