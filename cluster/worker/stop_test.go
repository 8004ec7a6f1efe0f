package worker

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
)

func TestIdleWorkerAnnouncesItsStop(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, 1)
	w := startWorker(t, settings(t, c.Addresses(), 1), fakeJava(t, "exec sleep 600"))
	eventually.True(t, "the registration", func() bool { return w.View().Connected })
	id := w.View().ID
	w.stop()
	eventually.True(t, "the removal", func() bool {
		entry, _ := c.Leader().Server().State().Worker(id)
		return !entry.Live()
	})
	entry, _ := c.Leader().Server().State().Worker(id)
	assert.True(t, entry.Stopped, "the stop looks like a failure: %s", entry.RemovalReason)
}
