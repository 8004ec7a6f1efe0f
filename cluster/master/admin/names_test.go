package admin

import (
	"context"
	"fmt"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// startWorkerAt registers a worker with a new ID and port, a millisecond after the last one, and returns the ID.
func (s *scene) startWorkerAt(host string) string {
	s.now++
	addr := fsm.Address{Host: host, Port: 1 + int(s.now%60_000)}
	id := "worker-" + addr.String()
	s.n.apply(s.t, fsm.RegisterWorker{Meta: s.meta(), ID: id, Host: host, Port: addr.Port, Address: addr})
	return id
}

// lookUpNames runs that part of a round of Watch, and waits for its lookups. It needs a synctest bubble.
func (s *scene) lookUpNames() {
	s.b.updateNames(s.t.Context())
	synctest.Wait()
}

func TestNamesFollowWorkersThatExchangeAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const first, second = "192.0.2.21", "192.0.2.22"
		s := newScene(t)
		names := map[string]string{first: "wa", second: "wb"}
		s.b.names.Query = func(_ context.Context, addr netip.Addr) ([]string, error) {
			return []string{names[addr.String()]}, nil
		}
		drained := func(name string) string {
			change, err := s.b.Drain(t.Context(), adminapi.DrainRequest{Worker: name, On: true, DryRun: true})
			return change.Host + adminapi.ErrorCode(err)
		}
		shown := func(id string) string {
			detail, ok := s.b.Worker(id)
			require.True(t, ok, id)
			return detail.Worker.HostName
		}
		old := []string{s.startWorkerAt(first), s.startWorkerAt(second)}
		s.lookUpNames()
		require.Equal(t, first, drained("wa"))

		for _, id := range old {
			s.n.apply(t, fsm.RemoveWorker{Meta: s.meta(), ID: id, Reason: "restarted"})
		}
		names = map[string]string{first: "wb", second: "wa"}
		wb := s.startWorkerAt(first)
		wa := s.startWorkerAt(second)
		assert.Equal(t, adminapi.CodeNotFound, drained("wa"), "before the lookup")
		assert.Empty(t, shown(wa), "before the lookup")
		assert.Empty(t, s.b.HostName(first), "before the lookup")
		assert.Empty(t, s.b.HostAddresses("wa"), "before the lookup")

		s.lookUpNames()
		assert.Equal(t, second, drained("wa"))
		assert.Equal(t, "wa", shown(wa))
		assert.Equal(t, "wb", s.b.HostName(first))
		ref, err := s.b.Resolve("wb", adminapi.KindWorker)
		require.NoError(t, err)
		assert.Equal(t, wb, ref.ID)
	})
}

func TestEachAddressIsLookedUpOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const workers, addresses = 1000, 250
		s := newScene(t)
		var lookups atomic.Int32
		s.b.names.Query = func(context.Context, netip.Addr) ([]string, error) {
			lookups.Add(1)
			return []string{"w"}, nil
		}
		var newest string
		for i := range workers {
			newest = s.startWorkerAt(fmt.Sprint("192.0.2.", i%addresses))
		}
		s.lookUpNames()
		s.lookUpNames()
		assert.EqualValues(t, addresses, lookups.Load(), "after the registrations")

		s.now += 1000
		s.n.apply(t, fsm.LeaderElected{Meta: s.meta(), NodeID: "n2", Settings: fsm.DefaultSettings()})
		for w := range s.n.View().Workers {
			s.n.apply(t, fsm.ReconcileWorker{Meta: s.meta(), WorkerID: w.ID})
			s.n.apply(t, fsm.RegisterWorker{Meta: s.meta(), ID: w.ID, Host: w.Host, Port: w.Port, Address: w.Address})
		}
		s.lookUpNames()
		assert.EqualValues(t, addresses, lookups.Load(), "after a failover")

		s.n.apply(t, fsm.RemoveWorker{Meta: s.meta(), ID: newest, Reason: "gone"})
		s.n.apply(t, fsm.ReapWorkers{Meta: s.meta(), IDs: []string{newest}})
		s.lookUpNames()
		assert.EqualValues(t, addresses, lookups.Load(), "after the newest worker is gone")
	})
}
