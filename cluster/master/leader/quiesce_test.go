package leader

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

// commitQueued commits the proposals that are held, but not those that follow from them.
func (w *world) commitQueued() {
	batch := w.queue
	w.queue = nil
	w.applied(w.commit(batch...))
	w.settle()
}

// placing returns a worker for which the placement of a job has been proposed. Commits and receipts are held.
func placing(t *testing.T, submit func(*world)) (*world, *fakeWorker) {
	w := newWorld(t)
	fw := w.joined(1)
	delete(w.net.receipts, fw.addr)
	w.core.quiescing++
	submit(w)
	require.False(t, w.core.launching(), "while nothing may be placed")
	w.held = true
	w.core.quiescing--
	w.settle()
	return w, fw
}

func submitDriver(w *world) { w.submitted() }

func TestLaunchingLastsUntilTheReceiptIsCommitted(t *testing.T) {
	for name, submit := range map[string]func(*world){
		"driver":   submitDriver,
		"executor": func(w *world) { w.joinedApp(1) },
	} {
		t.Run(name, func(t *testing.T) {
			w, fw := placing(t, submit)
			require.True(t, w.core.launching(), "before the placement is committed")
			w.commitQueued()
			require.True(t, w.core.launching(), "before the receipt")
			w.net.receipts[fw.addr] = true
			w.settle()
			require.True(t, w.core.launching(), "before the receipt is committed")
			w.commitQueued()
			require.False(t, w.core.launching(), "in the end")
		})
	}
}

func TestLaunchingLastsUntilAnUnsentDriverIsQueuedAgain(t *testing.T) {
	w, fw := placing(t, submitDriver)
	w.net.attached[fw.addr] = false
	w.commitQueued()
	require.Len(t, committed[fsm.ReconcileWorker](w), 1)
	require.True(t, w.core.launching(), "before the commit")
	w.commitQueued()
	require.False(t, w.core.launching(), "after the commit")
}

func TestLaunchingEndsIfTheReceiptOrItsCommitFails(t *testing.T) {
	for _, received := range []bool{false, true} {
		w, fw := placing(t, submitDriver)
		w.net.receipts[fw.addr] = received
		w.commitQueued()
		w.fail(errors.New("disk full"))
		require.False(t, w.core.launching(), "received: %v", received)
	}
}
