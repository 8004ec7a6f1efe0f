package chaos

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/realspark"
	"raftmaster/cluster/testing/tier"
)

// underLoad runs steps on a healthy cluster of three masters that receives submissions.
func underLoad(t *testing.T, steps func(r *runner)) {
	t.Parallel()
	r := newRunner(t, plan{Options: Options{Masters: 3, Programs: programs(t)}, seed: 1})
	v := r.catch(func() {
		r.await(promiseLiveness, `"raftctl health" to exit 0`, settleLimit, r.hasTolerance)
		steps(r)
	})
	require.Nil(t, v, "the run ended with a %v", v)
}

// requireStarts requires that submissions are acknowledged, and that the workers start more drivers.
func (r *runner) requireStarts() {
	want := len(r.starts()) + 10
	r.requireWrite(promiseLiveness, writeLimit)
	r.await(promiseLiveness, "drivers to start", settleLimit, func() error {
		if got := len(r.starts()); got < want {
			return fmt.Errorf("%d of %d have started", got, want)
		}
		return nil
	})
}

func requireCleanExit(t *testing.T, p *realspark.Process) {
	t.Helper()
	require.NoError(t, p.Signal(syscall.SIGTERM))
	code, err := p.Wait(settleLimit)
	require.NoError(t, err)
	require.Zero(t, code, "exit code of %s", p.Name)
}

func TestBlockedOrClosedLogStopsNothing(t *testing.T) {
	tier.Need(t, tier.CI)
	underLoad(t, func(r *runner) {
		leader := r.WaitLeader()
		standbys := r.Standbys(leader)
		closed := []*realspark.Process{leader.Process(), r.Workers()[0].Process}
		blocked := []*realspark.Process{standbys[0].Process(), standbys[1].Process(), r.Workers()[1].Process}
		all := append(blocked, closed...)
		for _, p := range all {
			require.NoError(t, p.LogPipe.Block())
		}
		r.requireStarts()

		for _, p := range closed {
			require.NoError(t, p.LogPipe.Close())
		}
		r.requireStarts()
		var metrics []byte
		require.NoError(t, r.api.Get(t.Context(), leader.WebURL(), "/metrics", &metrics))
		counter := regexp.MustCompile(`(?m)^raftmaster_log_lines_dropped_total .*`).Find(metrics)
		require.Regexp(t, ` [1-9]`, string(counter), "count of dropped lines")

		for _, p := range all {
			requireCleanExit(t, p)
		}
	})
}

func TestStuckLeaderIsReplaced(t *testing.T) {
	tier.Need(t, tier.CI)
	underLoad(t, func(r *runner) {
		stuck := r.WaitLeader()
		r.writeFile(stuck.DataDir()+stuckSuffix, "")
		lastAlive := time.Now()
		r.await(promiseLiveness, "a write through another master", writeLimit, func() error {
			if stuck.GetOK("/healthz") == nil {
				lastAlive = time.Now()
				return errors.New("/healthz of the stuck master succeeds")
			}
			if !r.load.wroteSince(lastAlive) {
				return errors.New("no submission was acknowledged")
			}
			return nil
		})
		r.requireStarts()
		require.Error(t, stuck.GetOK("/readyz"), "/readyz")
		require.Error(t, r.hasTolerance(), "raftctl health")

		require.NoError(t, os.Remove(stuck.DataDir()+stuckSuffix))
		r.await(promiseLiveness, `"raftctl health" to exit 0`, settleLimit, r.hasTolerance)
		r.makeLeader(stuck)
		r.requireStarts()
		for job, dirs := range r.starts() {
			require.Len(t, dirs, 1, "starts of %s", job)
		}
	})
}
