package leader

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// pauseSlack is how early or late a timeout may be after a pause of the process.
const pauseSlack = 5 * time.Second

// pausingClock jumps ahead just before one of its readings, as if the process had been suspended there.
type pausingClock struct {
	w     *world
	pause time.Duration
	at    int // the number of that reading, counted from the call of during
	left  int // readings until the jump
	// jumped is set if the steps of during have reached that reading.
	jumped bool
}

func (c *pausingClock) Now() time.Time {
	c.left--
	if c.left == 0 {
		c.w.clock.now = c.w.clock.now.Add(c.pause)
		c.jumped = true
	}
	return c.w.clock.now
}

// during runs the steps in which the pause falls, and the Tick that follows them.
func (c *pausingClock) during(steps func()) {
	c.left = c.at
	steps()
	c.left = 0
	c.w.core.Tick()
	c.w.settle()
}

// tickTwice lets two seconds pass, in which no worker sends a heartbeat.
func (c *pausingClock) tickTwice() {
	for range 2 {
		c.w.clock.now = c.w.clock.now.Add(time.Second)
		c.w.core.Tick()
		c.w.settle()
	}
}

// atEachReading runs a test once for each length of a pause, and each reading of the clock within pausingClock.during.
func atEachReading(t *testing.T, test func(*testing.T, *world, *pausingClock)) {
	for _, pause := range []time.Duration{1100 * time.Millisecond, 5 * time.Second, 10 * time.Minute} {
		for at := 1; ; at++ {
			clock := &pausingClock{pause: pause, at: at}
			t.Run(fmt.Sprintf("%s at reading %d", pause, at), func(t *testing.T) {
				// An election then leaves the worker as long as any other step.
				clock.w = newStandby(t, func(c *Config) { c.RecoveryTimeout = workerSilence })
				clock.w.core.deps.Clock = clock
				clock.w.elect()
				test(t, clock.w, clock)
				require.True(t, clock.jumped || at > 1, "the clock was never read")
			})
			if !clock.jumped {
				break
			}
		}
	}
}

// atEachReadingWithPeers lets the pause fall into several kinds of steps, and then checks a worker and an application.
func atEachReadingWithPeers(t *testing.T, check func(*world, *fakeWorker, *fakeApp)) {
	for name, step := range map[string]func(*world, *fakeWorker, *fakeApp){
		"idle":              func(*world, *fakeWorker, *fakeApp) {},
		"election":          func(w *world, _ *fakeWorker, _ *fakeApp) { w.elect() },
		"resynchronization": func(w *world, _ *fakeWorker, _ *fakeApp) { w.core.PushesDropped() },
		"messages": func(_ *world, fw *fakeWorker, a *fakeApp) {
			fw.heartbeat()
			a.target(4)
		},
	} {
		t.Run(name, func(t *testing.T) {
			atEachReading(t, func(_ *testing.T, w *world, clock *pausingClock) {
				fw := w.joined(1)
				a := w.joinedApp(1)
				fw.runAll()
				clock.during(func() {
					step(w, fw, a)
					clock.tickTwice()
				})
				check(w, fw, a)
			})
		})
	}
}

func TestPauseAtAnyReadingKeepsTheWorkerTimeout(t *testing.T) {
	atEachReadingWithPeers(t, func(w *world, fw *fakeWorker, _ *fakeApp) {
		w.heartbeating = nil
		w.advance(workerSilence - pauseSlack)
		fw.wantState(fsm.WorkerAlive)
		w.advance(2 * pauseSlack)
		fw.wantState(fsm.WorkerDead)
	})
}

func TestPauseAtAnyReadingKeepsTheAppTimeout(t *testing.T) {
	atEachReadingWithPeers(t, func(w *world, _ *fakeWorker, a *fakeApp) {
		a.partition()
		w.advance(testConfig().AppTimeout - pauseSlack)
		require.False(w.t, a.entry().State.Finished(), "finished before its timeout")
		w.advance(2 * pauseSlack)
		assert.True(w.t, a.entry().State.Finished(), "finished after its timeout")
	})
}

func TestPauseAtAnyReadingKeepsRepeatingMasterChanged(t *testing.T) {
	atEachReading(t, func(t *testing.T, w *world, clock *pausingClock) {
		fw := w.joined(1)
		w.core.PushesDropped()
		clock.during(clock.tickTwice)
		before := len(got[*sparkmsg.MasterChanged](w.net, fw.addr))
		w.advance(maxAnnounceInterval + pauseSlack)
		assert.Greater(t, len(got[*sparkmsg.MasterChanged](w.net, fw.addr)), before, "MasterChanged")
	})
}

func TestPauseAtAnyReadingKeepsRepeatingKills(t *testing.T) {
	atEachReading(t, func(t *testing.T, w *world, clock *pausingClock) {
		fw := w.joined(1)
		id := w.submitted()
		clock.during(func() { w.killDriver(id) })
		w.advance(killInterval + pauseSlack)
		assert.Greater(t, len(fw.driverKills()), 1, "KillDriver")
	})
}
