package runner

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"raftmaster/transport/spark/sparkmsg"
)

func plan(s Spec, supervise bool) DriverPlan {
	return DriverPlan{
		Prepare: func(context.Context) (Spec, error) { return s, nil }, Started: func(int) {},
		Supervise: supervise, Grace: time.Minute,
	}
}

func seconds(n ...int) (all []time.Duration) {
	for _, s := range n {
		all = append(all, time.Duration(s)*time.Second)
	}
	return all
}

func expectDriver(
	ctx context.Context, t *testing.T, r *Runner, p DriverPlan, want sparkmsg.DriverState, wantErr error,
) {
	t.Helper()
	state, err := r.RunDriver(ctx, p)
	assert.Equal(t, want, state, "RunDriver")
	assert.ErrorIs(t, err, wantErr)
}

func TestDriverEnds_B144(t *testing.T) {
	r, ctx := newRunner(t), t.Context()
	expectDriver(ctx, t, r, plan(shell(r, "driver-1", "exit 0"), false), sparkmsg.DriverFinished, nil)
	expectDriver(ctx, t, r, plan(shell(r, "driver-1", "exit 3"), false), sparkmsg.DriverFailed, nil)
	expectDriver(ctx, t, r, plan(shell(r, "driver-1", "kill -9 $$"), false), sparkmsg.DriverFailed, nil)

	errNoJar := errors.New("no jar")
	unprepared := DriverPlan{Prepare: func(context.Context) (Spec, error) { return Spec{}, errNoJar }}
	expectDriver(ctx, t, r, unprepared, sparkmsg.DriverError, errNoJar)

	s := shell(r, "driver-2", "")
	s.Argv[0] = "/no/such/java"
	expectDriver(ctx, t, r, plan(s, true), sparkmsg.DriverError, unix.ENOENT)
}

// The restart delay doubles up to a minute, every run writes a header, and exit status 0 ends supervision.
func TestSuperviseBackoff_B144(t *testing.T) {
	r, clock := newRunner(t), newFakeClock()
	r.now, r.after = clock.Now, clock.After
	s := shell(r, "driver-1", `echo x >> runs; [ $(wc -l < runs) -ge 10 ]`)
	s.Header = "Launch Command\n"
	p, starts := plan(s, true), 0
	p.Started = func(int) { starts++ }
	expectDriver(t.Context(), t, r, p, sparkmsg.DriverFinished, nil)
	assert.Equal(t, seconds(1, 2, 4, 8, 16, 32, 60, 60, 60), clock.delays, "delays")
	assert.Equal(t, 10, strings.Count(read(t, s.path("stderr")), s.Header))
	assert.Equal(t, 10, starts)
}

// Only a run of more than five seconds resets the restart delay.
func TestLongRunResetsBackoff_B144(t *testing.T) {
	r, clock := newRunner(t), newFakeClock()
	r.now, r.after = clock.Now, clock.After
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	p, run := plan(shell(r, "driver-1", "exit 1"), true), 0
	p.Started = func(int) {
		switch run++; run {
		case 4:
			clock.Advance(5 * time.Second)
		case 5:
			clock.Advance(5*time.Second + time.Millisecond)
		case 7:
			cancel()
		}
	}
	expectDriver(ctx, t, r, p, sparkmsg.DriverKilled, nil)
	assert.Equal(t, seconds(1, 2, 4, 8, 1, 2), clock.delays, "delays")
}

func TestKillDriver(t *testing.T) {
	r := newRunner(t)
	t.Run("running", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		p := plan(shell(r, "driver-1", "exec sleep 600"), true)
		p.Started = func(int) { cancel() }
		expectDriver(ctx, t, r, p, sparkmsg.DriverKilled, nil)
	})
	t.Run("exits with 0 during the kill", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		s := shell(r, "driver-2", `trap "exit 0" TERM; echo $$ > ready; while :; do sleep 0.01; done`)
		p := plan(s, false)
		p.Started = func(int) {
			pidIn(t, s.path("ready"))
			cancel()
		}
		expectDriver(ctx, t, r, p, sparkmsg.DriverFinished, nil)
	})
	t.Run("during the restart delay", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		r.after = func(time.Duration) <-chan time.Time {
			cancel()
			return nil
		}
		expectDriver(ctx, t, r, plan(shell(r, "driver-3", "exit 1"), true), sparkmsg.DriverKilled, nil)
	})
	t.Run("during preparation", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		p := DriverPlan{Prepare: func(ctx context.Context) (Spec, error) {
			cancel()
			return Spec{}, ctx.Err()
		}}
		expectDriver(ctx, t, r, p, sparkmsg.DriverKilled, nil)
	})
}
