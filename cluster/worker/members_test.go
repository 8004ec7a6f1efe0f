package worker

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/internal/eventloop"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/harness"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
)

func TestWorkerThatListsOnlyTheLeaderFollowsItsDeath(t *testing.T) {
	capability.NeedTime(t)
	t.Parallel()
	for name, options := range map[string][]harness.Option{"open": nil, "secured": {harness.WithSecret("hunter2")}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := harness.Start(t, 3, options...)
			listed := c.Leader()
			s := settings(t, []frame.Address{listed.Address()}, 1)
			s.Security = listed.Config.Security
			w := startWorker(t, s, fakeJava(t, "exec sleep 600"))
			eventually.True(t, "the worker to learn the members", func() bool {
				if leader := c.FindLeader(); leader != nil && leader != listed && !w.View().Connected {
					// An election preceded the registration.
					w.stop()
					listed, s.Masters[0] = leader, leader.Config.Advertise()
					w = startWorker(t, s, fakeJava(t, "exec sleep 600"))
				}
				if !w.View().Connected {
					return false
				}
				n, err := eventloop.Call(t.Context(), w.loop, func() int { return len(w.core.knownMasters()) })
				return err == nil && n == 3
			})
			listed.Kill()
			a := startApp(t, c, 1)
			eventually.True(t, "an executor", func() bool { return running(a) == 1 && len(w.pids()) == 1 })
		})
	}
}

func memberList(list string) *sparkmsg.DriverStatusResponse {
	return &sparkmsg.DriverStatusResponse{WorkerHostPort: &list}
}

// membersQuery advances the clock and returns the only request for the members, which must go to master.
func (b *fixture) membersQuery(after time.Duration, master sparkmsg.Address) sent {
	b.t.Helper()
	b.advance(after)
	queries := take[*sparkmsg.RequestDriverStatus](b)
	require.Len(b.t, queries, 1)
	require.Equal(b.t, master, queries[0].to)
	return queries[0]
}

// listsOnlyA returns a worker that master A, its only configured master, has just accepted.
func listsOnlyA(t *testing.T) *fixture {
	b := newFixture(t, func(cfg *CoreConfig) { cfg.Masters = cfg.Masters[:1] })
	b.accept(&fakeConn{id: 1, peer: masterA}, masterA)
	return b
}

func TestMembersFollowTheActiveMaster(t *testing.T) {
	b := listsOnlyA(t)
	known := func(want string) { t.Helper(); expect(t, "known masters", fmt.Sprint(b.knownMasters()), want) }
	b.membersQuery(0, masterA).answer(memberList("a:7077,c:7077"), nil)
	b.membersQuery(membersInterval, masterA).answer(nil, errors.New("timeout"))
	b.membersQuery(membersInterval, masterA).answer(memberList("a:port"), nil)
	known("[a:7077 c:7077]")
	b.membersQuery(membersInterval, masterA).answer(memberList("a:7077,b:7077"), nil)
	known("[a:7077 b:7077]")
	late := b.membersQuery(membersInterval, masterA)

	b.outbox = nil
	next := &fakeConn{id: 2, inbound: true}
	b.OneWay(next, &masterB, &sparkmsg.MasterChanged{Master: ref(masterB)})
	to, response := b.challenges()
	expect(t, "challenges", fmt.Sprint(to), "[a:7077 b:7077]")
	b.OneWay(next, &masterB, response)
	b.membersQuery(membersDelay, masterB).answer(memberList("b:7077,d:7077"), nil)
	late.answer(memberList("a:7077,c:7077"), nil)
	known("[a:7077 b:7077 d:7077]")

	b.Closed(next.id, false)
	b.advance(b.cfg.RetryShort)
	dials := take[*sparkmsg.CheckExistence](b)
	assert.True(t, slices.ContainsFunc(dials, func(s sent) bool { return s.to.Host == "d" }),
		"dialed %v, want a retry at the learned member", dials)
}

func TestSparkMasterIsAskedForMembersOnce(t *testing.T) {
	b := listsOnlyA(t)
	b.membersQuery(0, masterA).answer(&sparkmsg.DriverStatusResponse{}, nil)
	b.advance(10 * membersInterval)
	assert.Empty(t, take[*sparkmsg.RequestDriverStatus](b), "more requests")
}

func TestMembersAreBounded(t *testing.T) {
	many := func(host string) *sparkmsg.DriverStatusResponse {
		var list []string
		for i := range 2 * maxMembers {
			list = append(list, fmt.Sprint(host, ":", i+1))
		}
		return memberList(strings.Join(list, ","))
	}
	b := listsOnlyA(t)
	b.membersQuery(0, masterA).answer(many("x"), nil)
	b.OneWay(&fakeConn{id: 2, inbound: true}, &masterB, &sparkmsg.MasterChanged{Master: ref(masterB)})
	take[*sparkmsg.RequestDriverStatus](b)[1].answer(many("y"), nil)
	assert.Len(t, b.members, maxMembers, "members")
}
