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
	*env
	cluster       *clusterState
	workarounds   *workarounds
	appendCommand func(*instance, *fsm.Encoder, fsm.Command, time.Duration) (raft.ApplyFuture, error)
	onFailure     func(fsm.Command, error)

	submitter, reporter sync.WaitGroup
	// gate is a lock with a timeout. It is held to hand a command to Raft, and while Raft is stopped or replaced.
	gate chan struct{}

	mu        sync.Mutex
	changed   *sync.Cond
	queued    []fsm.Command
	submitted []proposal
	inflight  map[string]int // queued commands and submitted ones with a future, by account
	state     proposerState
}

// proposerState is the progress of a proposer's shutdown.
type proposerState int

const (
	proposerOpen     proposerState = iota
	proposerClosed                 // new commands fail with ErrStopped, and the submitter exits when it is idle
	proposerFinished               // the submitter has exited, and the reporter exits when it is idle
)

// proposal is a command that was either handed to a Raft instance or has failed with err.
type proposal struct {
	cmd    fsm.Command
	in     *instance
	future raft.Future
	err    error
}

func (p *proposer) start() {
	p.gate = make(chan struct{}, 1)
	p.inflight = make(map[string]int)
	p.changed = sync.NewCond(&p.mu)
	p.submitter.Go(p.submitLoop)
	p.reporter.Go(p.reportLoop)
}

// Propose queues a command and returns at once. The result arrives through Hooks.Applied or Hooks.ProposeFailed, unless
// Shutdown or Kill has already returned.
func (n *Node) Propose(cmd fsm.Command) {
	p := &n.proposer
	p.update(func() {
		switch {
		case p.state != proposerOpen:
			p.submitted = append(p.submitted, proposal{cmd: cmd, err: ErrStopped})
		case p.inflight[account(cmd)] >= maxInflight:
			p.submitted = append(p.submitted, proposal{cmd: cmd, err: ErrOverloaded})
		default:
			p.count(cmd, 1)
			p.queued = append(p.queued, cmd)
		}
	})
}

// account returns the quota of proposals that a command counts against. Registrations and submissions have one for each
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
	p.inflight[key] += n
	if p.inflight[key] == 0 {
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

// takeQueued waits for queued commands and removes them. It returns nil once there will be no more.
func (p *proposer) takeQueued() []fsm.Command {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.queued) == 0 && p.state == proposerOpen {
		p.changed.Wait()
	}
	batch := p.queued
	p.queued = nil
	return batch
}

// takeSubmitted is like takeQueued, for the proposals whose results have not been reported.
func (p *proposer) takeSubmitted() []proposal {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.submitted) == 0 && p.state != proposerFinished {
		p.changed.Wait()
	}
	batch := p.submitted
	p.submitted = nil
	return batch
}

func (p *proposer) submitLoop() {
	encoder := fsm.NewEncoder()
	for batch := p.takeQueued(); batch != nil; batch = p.takeQueued() {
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
	if p.stopping() {
		return proposal{cmd: cmd, err: ErrStopped}
	}
	in := p.cluster.instance.Load()
	future, err := p.appendCommand(in, encoder, cmd, 0)
	if err != nil {
		return proposal{cmd: cmd, err: err}
	}
	return proposal{cmd: cmd, in: in, future: future}
}

func (p *proposer) reportLoop() {
	for batch := p.takeSubmitted(); batch != nil; batch = p.takeSubmitted() {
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
			p.workarounds.observeProposal(in, prop.err)
		}
		if prop.err != nil {
			p.onFailure(prop.cmd, prop.err)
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
	stopped := in.stopped
	abandoned := false
	var timeout <-chan time.Time
	return func() error {
		for !abandoned {
			select {
			case err := <-results:
				return err
			case <-stopped:
				stopped = nil
				timeout = time.After(lateResultTimeout)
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
	case <-time.After(4 * p.cfg.FailoverTimeout):
		p.log.Warn("stopping Raft while a proposal is blocked")
		return func() {}
	}
}

// close makes new proposals fail with ErrStopped.
func (p *proposer) close() { p.update(func() { p.state = proposerClosed }) }

// wait reports the remaining results and waits for both goroutines. Call it after close, once Raft has shut down.
func (p *proposer) wait() {
	p.submitter.Wait()
	p.update(func() { p.state = proposerFinished })
	p.reporter.Wait()
}

// appendCommand hands a command to Raft, if the cluster's protocol version allows it. A timeout of 0 waits for room in
// Raft's queue forever.
func (n *Node) appendCommand(in *instance, encoder *fsm.Encoder, cmd fsm.Command, timeout time.Duration,
) (raft.ApplyFuture, error) {
	if err := n.View().CheckAllowed(cmd); err != nil {
		return nil, err
	}
	if n.transfers.holding.Load() && in.raft.State() == raft.Leader {
		return nil, ErrTransferring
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
