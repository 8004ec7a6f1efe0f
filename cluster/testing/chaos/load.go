package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"raftmaster/cluster/client/submit"
)

const (
	// clientPause is the mean time between two rounds of one client.
	clientPause = 100 * time.Millisecond
	askTimeout  = writeLimit
	// minJobBytes makes every submission larger than the packets that ruleDropLarge lets through.
	minJobBytes = 2 << 10
	// largeJobBytes is near the limit of a log entry.
	largeJobBytes = 400 << 10
	// recentDrivers is the number of latest drivers among which a client picks.
	recentDrivers = 12
)

// job is a driver that a client submits. Its name is its main class and unique in a run.
type job struct {
	name string
	// unplaceable makes the driver request more cores than a worker has. Only clients change its state.
	unplaceable bool
	supervise   bool
	duration    time.Duration
	exitStatus  int
	bytes       int
}

// Load is a set of clients that submit, kill and query drivers, and the record of their operations. Each master has one
// REST client and one RPC client that contact no other. Its methods are safe for concurrent use.
type Load struct {
	jar     string
	jobs    atomic.Int64
	stop    context.CancelFunc
	clients sync.WaitGroup
	// hurry makes the leader's clients write without pausing.
	hurry atomic.Bool
	// largeJobs is the number of coming submissions that have largeJobBytes. The first few stay in the queue, so that
	// a snapshot takes seconds on a slow link.
	largeJobs, ballast atomic.Int64

	mu      sync.Mutex
	history []operation
	writes  []period // of acknowledged submissions, ordered by their end
	drivers []string // their IDs, in the same order
	queued  []string // unplaceable drivers that are still to be killed
}

// StartLoad starts the clients. They stop when the test ends.
func (c *Cluster) StartLoad(seed uint64) *Load { return c.startClients(seed, (*client).run) }

// startWriters starts clients that only submit, and so often that the time between two writes is a measurement.
func (c *Cluster) startWriters() *Load { return c.startClients(1, (*client).write) }

func (c *Cluster) startClients(seed uint64, run func(*client, context.Context)) *Load {
	ctx, stop := context.WithCancel(context.Background())
	l := &Load{jar: c.jar, stop: stop}
	c.t.Cleanup(l.Stop)
	for i, m := range c.Masters() {
		rest, err := submit.NewREST(clientConfig(m.RESTAddress()))
		c.must(err)
		rpc, err := submit.NewRPC(clientConfig(m.Address()))
		c.must(err)
		for j, gateway := range []submit.Client{rest, rpc} {
			id := 2*i + j
			cl := &client{Load: l, id: id, gateway: gateway, submits: j == 0, rng: rand.New(rand.NewPCG(seed, uint64(id)))}
			l.clients.Go(func() {
				defer gateway.Close()
				run(cl, ctx)
			})
		}
	}
	return l
}

// clientConfig has the shortest LeaderTimeout, which disables retries, so one call is one operation.
func clientConfig(masters ...string) submit.Config {
	return submit.Config{
		Masters: masters, SparkVersion: sparkRelease, AskTimeout: askTimeout, LeaderTimeout: time.Nanosecond,
	}
}

// Stop waits for the operations in progress and stops the clients.
func (l *Load) Stop() {
	l.stop()
	l.clients.Wait()
}

// LongestPause returns the longest time between from and to in which no submission was acknowledged.
func (l *Load) LongestPause(from, to time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return longestPause(l.writes, period{from, to})
}

// operations returns a copy of the history so far.
func (l *Load) operations() []operation {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.history)
}

// wroteSince reports whether a submission that was sent after t has been acknowledged.
func (l *Load) wroteSince(t time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range slices.Backward(l.writes) {
		if w.from.After(t) || w.to.Before(t) {
			return w.from.After(t)
		}
	}
	return false
}

// client sends one request at a time to one master.
type client struct {
	*Load
	id      int
	gateway submit.Client
	submits bool // otherwise it kills
	rng     *rand.Rand
}

func (c *client) run(ctx context.Context) {
	for ctx.Err() == nil {
		leads := c.status()
		if leads && c.submits {
			c.submit(c.newJob())
		} else if leads {
			c.kill()
		}
		if !leads || !c.hurry.Load() {
			time.Sleep(time.Duration(c.rng.Int64N(int64(2 * clientPause))))
		}
	}
}

// write submits drivers that stay in the queue.
func (c *client) write(ctx context.Context) {
	for ctx.Err() == nil {
		c.submit(job{name: fmt.Sprint("Job", c.jobs.Add(1)), bytes: minJobBytes, unplaceable: true})
		time.Sleep(pollInterval)
	}
}

// recentDriver returns one of the latest drivers, most often the very latest, or an ID that no master assigns.
func (c *client) recentDriver() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.drivers) == 0 {
		return "driver-none"
	}
	age := c.rng.IntN(2) * c.rng.IntN(min(len(c.drivers), recentDrivers))
	return c.drivers[len(c.drivers)-1-age]
}

// status queries a recent driver and reports whether the master responded as the leader, or forwarded to it.
func (c *client) status() bool {
	op := operation{kind: opStatus, client: c.id, driver: c.recentDriver(), period: period{from: time.Now()}}
	status, err := c.gateway.Status(context.Background(), op.driver)
	if err != nil {
		return false
	}
	op.ok = status.Found
	op.state = status.State
	c.record(op)
	return true
}

// kill kills the queued drivers, and sometimes a recent one that may be running.
func (c *client) kill() {
	c.mu.Lock()
	targets := c.queued
	c.queued = nil
	c.mu.Unlock()
	if c.rng.IntN(4) == 0 {
		targets = append(targets, c.recentDriver())
	}
	for i, id := range targets {
		op := operation{kind: opKill, client: c.id, driver: id, period: period{from: time.Now()}}
		result, err := c.gateway.Kill(context.Background(), id)
		op.ok = result.Accepted
		op.unknown = err != nil
		c.record(op)
		if err != nil {
			c.mu.Lock()
			c.queued = append(c.queued, targets[i:]...)
			c.mu.Unlock()
			return
		}
	}
}

func (c *client) newJob() job {
	j := job{name: fmt.Sprint("Job", c.jobs.Add(1)), bytes: minJobBytes, unplaceable: true}
	switch {
	case c.largeJobs.Load() > 0:
		j.bytes = largeJobBytes
	case !c.hurry.Load() && c.rng.IntN(2) == 0:
		j.unplaceable = false
		j.supervise = c.rng.IntN(2) == 0
		j.duration = time.Duration(c.rng.IntN(2)*c.rng.IntN(3000)) * time.Millisecond
		if !j.supervise { // the worker would rightly restart a supervised driver that fails
			j.exitStatus = c.rng.IntN(2)
		}
	}
	return j
}

func (c *client) submit(j job) {
	padding := make([]byte, j.bytes) // random, so that compression does not remove it
	for i := range padding {
		padding[i] = byte('a' + c.rng.IntN(26))
	}
	request := c.request(j, string(padding))
	op := operation{kind: opSubmit, client: c.id, job: j, period: period{from: time.Now()}}
	result, err := c.gateway.Submit(context.Background(), request)
	_, op.unknown = errors.AsType[*submit.UnknownError](err)
	op.ok = err == nil
	op.driver = result.ID
	c.record(op)
}

func (l *Load) request(j job, argument string) submit.Job {
	request := submit.Job{
		Resource: l.jar, MainClass: j.name, Args: []string{argument}, Supervise: j.supervise,
		Environment: map[string]string{
			"JOB_NAME": j.name, "JOB_SECONDS": fmt.Sprint(j.duration.Seconds()), "JOB_STATUS": strconv.Itoa(j.exitStatus),
		},
	}
	if j.unplaceable {
		request.Cores = workerCores + 1
	}
	return request
}

// record adds an operation that has just ended to the history.
func (l *Load) record(op operation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	op.to = time.Now()
	l.history = append(l.history, op)
	if op.kind != opSubmit || !op.ok {
		return
	}
	l.writes = append(l.writes, op.period)
	l.drivers = append(l.drivers, op.driver)
	if op.job.bytes == largeJobBytes {
		l.largeJobs.Add(-1)
		if l.ballast.Add(-1) >= 0 {
			return
		}
	}
	if op.job.unplaceable {
		l.queued = append(l.queued, op.driver)
	}
}
