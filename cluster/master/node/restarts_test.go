package node

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
)

// takeImage copies the data directory of a stopped master, and returns a function that puts the copy back.
func (m *member) takeImage() (restore func()) {
	m.t.Helper()
	image := filepath.Join(m.t.TempDir(), "image")
	require.NoError(m.t, os.CopyFS(image, os.DirFS(m.dir)))
	return func() {
		m.t.Helper()
		require.NoError(m.t, os.RemoveAll(m.dir))
		require.NoError(m.t, os.Rename(image, m.dir))
	}
}

func TestFollowerFromOldDiskImage(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	for name, whileDown := range map[string]func(*cluster){
		"same leader": func(*cluster) {},
		"new leader":  func(c *cluster) { c.transferTo(c.followers()[0]) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startAll(t, 3, nil)
			c.converge()
			f := c.followers()[0]
			f.kill()
			restore := f.takeImage()
			f.start()
			c.proposeMany(20)
			id := c.propose()
			c.converge()
			for _, m := range c.running() {
				m.node.Check(t.Context()) // fetches the reports
				assert.False(t, m.emitted(EventEntriesLost),
					"%s took an ordinary restart for a loss of entries", m.addr)
			}

			f.kill()
			whileDown(c)
			restore()
			c.rejectEntries(f) // as over a slow link
			f.start()
			l := c.leader()
			eventually.True(t, "the lag", func() bool { return l.peer(f.addr).Lag >= 20 })
			eventually.True(t, "the alarm", func() bool { return l.alarmed(AlarmEntriesLost, f.addr) })
			eventually.True(t, "the event", func() bool { return l.emitted(EventEntriesLost) })
			assert.NotEmpty(t, l.peer(f.addr).OutOfSync, "the follower counts as in sync")

			c.net.onDeliver(f.addr, nil)
			eventually.True(t, "the follower to catch up without a new entry", func() bool { return f.has(id) })
			eventually.True(t, "the alarm to clear", func() bool { return !c.anyAlarm(AlarmEntriesLost) })
			c.awaitCounted(3)
		})
	}
}
