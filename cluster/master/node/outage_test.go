package node

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/transport/raftnet"
)

// The test supplies the time and the reports to an outageLog of its own.
func TestOutageLog(t *testing.T) {
	t.Parallel()
	c := startAll(t, 3, nil)
	eventually.True(t, "watch connections", c.connected)
	c.converge()
	self, b, d := c.members[0].node, c.members[1], c.members[2]
	sink := &logSink{}
	e := &env{nodeID: self.nodeID, cfg: self.cfg, log: hclog.New(&hclog.LoggerOptions{Output: sink})}
	n := &clusterState{env: e}
	n.instance.Store(self.instance.Load())
	n.peers.peers = self.peers.list()
	o, now, seen := newOutageLog(e, n), time.Now(), 0
	run := func(period time.Duration, heard []*member, want ...string) {
		t.Helper()
		a := &assessment{reports: make(map[string]raftnet.Report)}
		for _, m := range heard {
			a.reports[m.node.nodeID] = raftnet.Report{}
		}
		for end := now.Add(period); now.Before(end); now = now.Add(time.Second) {
			o.check(now, a)
		}
		text := sink.String()[seen:]
		seen += len(text)
		require.Equal(t, min(len(want), 1), strings.Count(text, "\n"), "want %q, logged:\n%s", want, text)
		for _, fragment := range want {
			require.Contains(t, text, fragment)
		}
	}
	both, onlyB := []*member{b, d}, []*member{b}
	run(time.Hour, both)
	run(time.Second, onlyB) // a connection that breaks for a moment
	run(time.Minute, both)

	run(5*time.Second, onlyB, "[WARN]", "master is down", d.addr, "one more failure stops scheduling")
	run(reminderInterval-10*time.Second, onlyB)
	run(20*time.Second, onlyB, "[WARN]", "master is down", d.addr)
	run(time.Minute, nil, "[WARN]", b.addr, d.addr, "quorum lost")
	run(time.Minute, onlyB, "[INFO]", "master is back", b.addr, "one more failure stops scheduling")
	run(time.Hour, both, "[INFO]", "master is back", d.addr, "tolerates the loss of 1 more")

	n.peers.update(d.addr, func(p *peer) { p.goodbyeBoot = p.hello.BootID })
	run(restartGrace-time.Second, onlyB) // a restart
	run(time.Minute, both)

	run(restartGrace/2, onlyB) // a restart whose new process connects a moment before its first report
	n.peers.update(d.addr, func(p *peer) { p.hello.BootID = "next" })
	run(time.Second, onlyB)
	run(time.Minute, both)
	run(5*time.Second, onlyB, "[WARN]", d.addr) // the new process has announced nothing
	run(time.Minute, both, "[INFO]", "master is back")

	n.peers.update(d.addr, func(p *peer) { p.goodbyeBoot = p.hello.BootID })
	run(restartGrace+time.Second, onlyB, "[WARN]", d.addr)
}
