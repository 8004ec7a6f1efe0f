package node

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/fsm"
)

const (
	// maxInflight limits the proposals of one account whose result is not known yet.
	maxInflight = 8192
	// lateResultTimeout is how long results that Raft produced before it shut down may take to be collected.
	lateResultTimeout = 100 * time.Millisecond
)

// proposer accepts commands without blocking. One goroutine hands them to Raft in order, and another waits for their
// results in the same order and reports the failures.
type proposer struct {
	n                   *Node
	submitter, reporter sync.WaitGroup
	// gate is a lock with a timeout. It is held to hand a command to Raft, and while Raft is stopped or replaced.
	gate chan struct{}

	mu        sync.Mutex
	changed   *sync.Cond
	queued    []fsm.Command
	submitted []proposal
	inflight  map[string]int // queued commands and submitted ones with a future, by account
	closed    bool           // new commands fail with ErrStopped
	finished  bool           // the submitter has exited, so the reporter exits when it is idle
}

// proposal is a command that was either handed to a Raft instance or has failed with err.
type proposal struct {
	cmd    fsm.Command
	in     *instance
	future raft.Future
	err    error
}

func newProposer(n *Node) *proposer {
	p := &proposer{n: n, gate: make(chan struct{}, 1), inflight: map[string]int{}}
	p.changed = sync.NewCond(&p.mu)
	p.submitter.Go(p.submitLoop)
	p.reporter.Go(p.reportLoop)
	return p
}

// Propose queues a command and returns at once. The result arrives through Hooks.Applied or Hooks.ProposeFailed, unless
// Shutdown or Kill has already returned.
func (n *Node) Propose(cmd fsm.Command) {
	p := n.proposer
	p.update(func() {
		switch {
		case p.closed:
			p.submitted = append(p.submitted, proposal{cmd: cmd, err: ErrStopped})
		case p.inflight[account(cmd)] >= maxInflight:
			p.submitted = append(p.submitted, proposal{cmd: cmd, err: ErrOverloaded})
		default:
			p.count(cmd, 1)
			p.queued = append(p.queued, cmd)
		}
	})
}

// account returns the share of proposals that a command counts against. Registrations and submissions have one for each
// source and the planner has its own, so that a flood of other commands cannot make them fail. The leader's memory
// budget bounds their sum.
func account(cmd fsm.Command) string {
	switch c := cmd.(type) {
	case fsm.RegisterWorker:
		return c.Source
	case fsm.RegisterApplication:
		return c.Source
	case fsm.SubmitDriver:
		return c.Source
	case fsm.PlaceExecutors, fsm.PlaceDrivers:
		return "planner"
	}
	return ""
}

// count adds n to the proposals in flight for the account of cmd. The caller holds the lock.
func (p *proposer) count(cmd fsm.Command, n int) {
	key := account(cmd)
	if p.inflight[key] += n; p.inflight[key] == 0 {
		delete(p.inflight, key)
	}
}

// update runs change with the lock held and wakes both goroutines.
func (p *proposer) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	p.changed.Broadcast()
}

// take waits until *queue is not empty or *done is set, and then removes and returns the queue's content.
func take[T any](p *proposer, queue *[]T, done *bool) (batch []T) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(*queue) == 0 && !*done {
		p.changed.Wait()
	}
	batch, *queue = *queue, nil
	return batch
}

func (p *proposer) submitLoop() {
	encoder := fsm.NewEncoder()
	for batch := take(p, &p.queued, &p.closed); batch != nil; batch = take(p, &p.queued, &p.closed) {
		for _, cmd := range batch {
			result := p.submit(encoder, cmd)
			p.update(func() {
				if result.in == nil {
					p.count(cmd, -1)
				}
				p.submitted = append(p.submitted, result)
			})
		}
	}
}

func (p *proposer) submit(encoder *fsm.Encoder, cmd fsm.Command) proposal {
	p.gate <- struct{}{}
	defer func() { <-p.gate }()
	if p.n.stopping() {
		return proposal{cmd: cmd, err: ErrStopped}
	}
	in := p.n.instance.Load()
	future, err := p.n.appendCommand(in, encoder, cmd, 0)
	if err != nil {
		return proposal{cmd: cmd, err: err}
	}
	return proposal{cmd: cmd, in: in, future: future}
}

func (p *proposer) reportLoop() {
	for batch := take(p, &p.submitted, &p.finished); batch != nil; batch = take(p, &p.submitted, &p.finished) {
		for len(batch) > 0 {
			end := 1
			for end < len(batch) && batch[end].in == batch[0].in {
				end++
			}
			p.report(batch[:end])
			batch = batch[end:]
		}
	}
}

// report waits for the results of proposals that all went to the same instance, or to none, and reports the failures.
func (p *proposer) report(batch []proposal) {
	in := batch[0].in
	var nextResult func() error
	if in != nil {
		nextResult = in.collectResults(batch)
	}
	for _, prop := range batch {
		if in != nil {
			prop.err = mapError(nextResult())
			p.mu.Lock()
			p.count(prop.cmd, -1)
			p.mu.Unlock()
			p.n.guards.observeProposal(in, prop.err)
		}
		if prop.err != nil {
			p.n.hooks.ProposeFailed(prop.cmd, prop.err)
		}
	}
}

// collectResults returns a function that waits for the result of each proposal in turn.
//
// If a disk write hangs while Raft shuts down, futures are left in its queue and never complete. They all fail together
// shortly after the shutdown. The goroutine that waits for them leaks, because a future cannot be canceled.
func (in *instance) collectResults(batch []proposal) func() error {
	results := make(chan error, len(batch))
	go func() {
		for _, prop := range batch {
			results <- prop.future.Error()
		}
	}()
	stopped, abandoned := in.stopped, false
	var timeout <-chan time.Time
	return func() error {
		for !abandoned {
			select {
			case err := <-results:
				return err
			case <-stopped:
				stopped, timeout = nil, time.After(lateResultTimeout)
			case <-timeout:
				abandoned = true
			}
		}
		return raft.ErrRaftShutdown
	}
}

// pause keeps commands from being handed to Raft until resume is called. It gives up if Raft does not accept the
// current one in time.
func (p *proposer) pause() (resume func()) {
	select {
	case p.gate <- struct{}{}:
		return func() { <-p.gate }
	case <-time.After(4 * p.n.cfg.FailoverTimeout):
		p.n.log.Warn("stopping Raft while a proposal is blocked")
		return func() {}
	}
}

// close makes new proposals fail with ErrStopped.
func (p *proposer) close() { p.update(func() { p.closed = true }) }

// wait reports the remaining results and waits for both goroutines. Call it after close, once Raft has shut down.
func (p *proposer) wait() {
	p.submitter.Wait()
	p.update(func() { p.finished = true })
	p.reporter.Wait()
}

// appendCommand hands a command to Raft, if the cluster's protocol version allows it. A timeout of 0 waits for room in
// Raft's queue forever.
func (n *Node) appendCommand(in *instance, encoder *fsm.Encoder, cmd fsm.Command, timeout time.Duration,
) (raft.ApplyFuture, error) {
	if err := n.View().CheckAllowed(cmd); err != nil {
		return nil, err
	}
	data, err := encoder.Encode(cmd)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", fsm.TypeOf(cmd), err)
	}
	return in.raft.Apply(raftstore.AddChecksum(data), timeout), nil
}

// commit proposes a command, waits until it is applied on this node and returns its index. The error is one of this
// package's, or the one with which the state machine rejected the command.
func (n *Node) commit(ctx context.Context, cmd fsm.Command) (uint64, error) {
	in, err := n.leading()
	if err != nil {
		return 0, err
	}
	future, err := n.appendCommand(in, fsm.NewEncoder(), cmd, enqueueTimeout(ctx))
	if err != nil {
		return 0, err
	}
	if err := in.wait(ctx, future); err != nil {
		return 0, mapError(err)
	}
	result, ok := future.Response().(fsm.Result)
	if !ok {
		return 0, fmt.Errorf("%w: this master halted before it applied %s", ErrUnknownOutcome, fsm.TypeOf(cmd))
	}
	return future.Index(), result.Err
}

// HandOver records that Spark's own master leads the cluster from now on (fsm.View.HandedOver).
func (n *Node) HandOver(ctx context.Context) error {
	_, err := n.commit(ctx, fsm.HandOver{Meta: newMeta("")})
	return err
}

// newMeta returns the header for a command that the node proposes by itself.
func newMeta(requestID string) fsm.Meta {
	now := time.Now()
	return fsm.Meta{NowMillis: now.UnixMilli(), Stamp: now.Format("20060102150405"), RequestID: requestID}
}
