package realspark

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Concurrent clusters never share a subnet, and a released subnet can be reused.
func TestSubnetsAreExclusive(t *testing.T) {
	first, release, err := takeSubnet()
	require.NoError(t, err)
	second, releaseSecond, err := takeSubnet()
	require.NoError(t, err)
	defer releaseSecond()
	assert.NotEqual(t, first, second)
	release()
	third, releaseThird, err := takeSubnet()
	require.NoError(t, err)
	defer releaseThird()
	assert.Equal(t, first, third)
}

// Close kills a cluster process and its children, including one that left the process group.
func TestCloseReapsDescendants(t *testing.T) {
	c := NewCluster(t, Options{Kind: KindRaft, JavaHome: t.TempDir()})
	pids := filepath.Join(c.Dir(), "pids")
	p, err := c.start("parent", "127.0.0.1", nil,
		[]string{"/bin/sh", "-c", fmt.Sprintf("sleep 600 & echo $! >>%s; setsid sleep 600 & echo $! >>%s; wait",
			pids, pids)})
	require.NoError(t, err)
	var children [2]int
	Eventually(t, 10*time.Second, "two children", func() error {
		data, err := os.ReadFile(pids)
		if err != nil {
			return err
		}
		_, err = fmt.Sscan(string(data), &children[0], &children[1])
		return err
	})
	c.Close()
	assert.False(t, p.Running(), "the process still runs")
	for _, pid := range children {
		Eventually(t, 10*time.Second, "end of the children", func() error {
			if syscall.Kill(pid, 0) == nil && !isZombie(pid) {
				return fmt.Errorf("process %d is still running", pid)
			}
			return nil
		})
	}
	_, err = os.Stat(c.Dir())
	assert.ErrorIs(t, err, os.ErrNotExist, "the directory of a passed test")
}

func isZombie(pid int) bool {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return true // gone
	}
	var n int
	var name, state string
	_, err = fmt.Sscan(string(data), &n, &name, &state)
	return err == nil && state == "Z"
}
