package realspark

import (
	"net"
	"os"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/adminapi"
)

// takeIPv6Ports returns an offset from Spark's ports at which the next five are reserved on ::1, the only IPv6 address
// that needs no root. They lie below the ephemeral ports. The first stays open as the lock.
func takeIPv6Ports(t *testing.T) int {
	t.Helper()
	ln, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skip("LEFT OUT: this machine has no IPv6")
	}
	require.NoError(t, ln.Close())
	const blocks = 200
	for i := range blocks {
		offset := 14_000 + 5*((os.Getpid()+i)%blocks)
		ln, err = net.Listen("tcp", "[::1]:"+strconv.Itoa(masterPort+offset))
		if err == nil {
			t.Cleanup(func() { assert.NoError(t, ln.Close()) })
			return offset
		}
	}
	t.Fatalf("reserve ports: %v", err)
	return 0
}

// Spark's worker compares the URL in a launch with a text of its own making. Ours is more lenient.
func TestFailoverOnIPv6(t *testing.T) {
	needSeveralMasters(t)
	forNewest(t, func(t *testing.T, spark Spark) {
		offset := takeIPv6Ports(t)
		c := NewCluster(t, Options{Kind: KindRaft, Spark: spark})
		for i, m := range c.Masters() {
			m.Host = "::1"
			m.PortOffset = offset + 1 + i
		}
		leader := c.StartMasters()
		w := c.StartWorkers(1, WorkerOptions{Kind: WorkerSpark, Host: "[::1]", Port: masterPort + offset + 4})[0]
		a := c.StartApp(AppOptions{Host: "[::1]", Cores: 1}).WaitStarted()
		waitExecutors(t, a, 1, 0)
		a.Run(2, 0.05)

		leader.Kill()
		waitAttached(t, c.WaitLeader(leader))
		a.Run(2, 0.05)
		checkUndisturbed(t, a, 1, w)
		var log adminapi.Log
		_, err := c.Raftctl(&log, "logs", a.ID, "--executor", "0")
		require.NoError(t, err)
		assert.Contains(t, log.Text, "Finished task")

		a.Finish()
		waitCompleted(t, c, a.ID, "FINISHED")
		assert.Empty(t, w.LogMatches("Invalid Master.*"))
	})
}
