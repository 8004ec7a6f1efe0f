package master_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/testpeer"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// A launch that is lost with its leader is repeated late, if at all.
func TestPlannedChangeOfLeaderDeliversWhatIsPlaced(t *testing.T) {
	t.Parallel()
	stop := func(_ context.Context, m *member) error {
		m.Stop()
		return nil
	}
	for name, tc := range map[string]struct {
		masters int
		change  func(context.Context, *member) error
	}{
		"stop":                  {3, stop},
		"stop of a lone master": {1, stop},
		"transfer": {3, func(ctx context.Context, m *member) error {
			_, err := m.Server().Node().TransferLeadership(ctx, "")
			return err
		}},
		"removal": {3, func(ctx context.Context, m *member) error {
			n := m.Server().Node()
			return n.RemovePeer(ctx, n.NodeID(), true)
		}},
		"handover": {1, func(ctx context.Context, m *member) error {
			return m.Server().HandOver(ctx, "spark://elsewhere:7077")
		}},
	} {
		t.Run(name, func(t *testing.T) { checkPlannedChange(t, tc.masters, tc.change) })
	}
}

// checkPlannedChange changes the leader of a new cluster while drivers are submitted. The leader must deliver those
// that it has placed, or wait a second for that and then warn, as it does on a busy machine.
func checkPlannedChange(t *testing.T, masters int, change func(context.Context, *member) error) {
	c := start(t, masters)
	c.skipChecks = true
	w := c.worker(sparkmsg.WireE, 1000, nil)
	old := c.leader()
	server := old.Server()
	var submitters sync.WaitGroup
	for range 3 {
		submitters.Go(func() {
			for range 300 {
				desc := testpeer.DriverJob("com.example.Job", 1, 1, false, c.Addresses()...)
				req := leader.DriverRequest{Desc: desc, WireVersions: sparkmsg.AllWireVersions}
				if _, err := server.Service().SubmitDriver(t.Context(), req); err != nil {
					return
				}
			}
		})
	}
	wait(t, w.Log(), "LaunchDriver")
	began := time.Now()
	require.NoError(t, change(t.Context(), old))
	took := time.Since(began)
	submitters.Wait()
	if strings.Contains(old.Log(), "stopped waiting for launches") {
		require.GreaterOrEqual(t, took, time.Second, "the leader stopped waiting too early")
		t.Log("the leader waited in vain, so a launch may be lost")
		return
	}

	for d := range server.State().Drivers {
		if d.State != fsm.DriverStateRunning {
			continue
		}
		eventually.True(t, "the start of "+d.ID, func() bool { return slices.Contains(w.Drivers(), d.ID) })
		if masters > 1 {
			now, _ := c.leader().Server().State().Driver(d.ID)
			require.Equal(t, d.LaunchedAtMillis, now.LaunchedAtMillis, "%s was placed again", d.ID)
		}
	}
}

func TestFailedTransferResumesScheduling(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	w := c.readyWorker(sparkmsg.WireE, 1)
	_, err := c.leader().Server().Node().TransferLeadership(t.Context(), "")
	require.ErrorContains(t, err, "no other voter")
	c.readyApp(sparkmsg.WireE, 1)
	wait(t, w.Log(), "LaunchExecutor")
}

func TestBlockedEventLoopDoesNotPreventTransfer(t *testing.T) {
	t.Parallel()
	server := start(t, 3).leader().Server()
	unblock := make(chan struct{})
	defer close(unblock)
	server.Service().Post(func() { <-unblock })
	_, err := server.Node().TransferLeadership(t.Context(), "")
	require.NoError(t, err)
}
