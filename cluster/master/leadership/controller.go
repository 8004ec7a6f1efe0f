package leadership

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/node"
	"raftmaster/fsm"
)

// Service is the part of leader.Service that a Controller uses.
type Service interface {
	Elected(term uint64, election leader.Election)
	Deposed(term uint64)
	Post(fn func())
	Quiesce(ctx context.Context) (resume func(), err error)
	PrepareHandOver(ctx context.Context, masters string) error
}

// Node is the part of node.Node that a Controller uses.
type Node interface {
	View() fsm.View
	NodeID() string
	ClusterID() string
	Leader() (id, address string)
	RecordedLeader() string
	Vacancy(term uint64) node.Vacancy
	HandOver(ctx context.Context) error
}

// Controller starts and stops the leader service of one master.
type Controller struct {
	service      Service
	awaitRestore bool
	log          hclog.Logger

	startedNode Node          // read it with node()
	nodeStarted chan struct{} // closed once startedNode is set

	alive    atomic.Bool              // the leader service has taken over
	lastTerm atomic.Uint64            // the last term in which this node was elected
	campaign atomic.Pointer[campaign] // the election in progress, if this node started it

	mu   sync.Mutex
	term uint64 // in which this node is the Raft leader; 0 on a follower
}

// New returns the Controller of a standby. awaitRestore is --await-restore. The caller must call SetNode.
func New(service Service, awaitRestore bool, log hclog.Logger) *Controller {
	return &Controller{service: service, awaitRestore: awaitRestore, log: log, nodeStarted: make(chan struct{})}
}

// SetNode supplies the node once it has started. A single voter can be elected before that; Elected then waits.
func (c *Controller) SetNode(n Node) {
	c.startedNode = n
	close(c.nodeStarted)
}

func (c *Controller) node() Node {
	<-c.nodeStarted
	return c.startedNode
}

// Alive reports whether the leader service has taken over. It does not check the lease.
func (c *Controller) Alive() bool { return c.alive.Load() }

// Elected is the node's hook for a won election.
func (c *Controller) Elected(term uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastTerm.Store(term)
	c.term = term
	if c.awaitingRestore() {
		c.log.Warn(awaitingRestoreText, "term", term)
		return
	}
	if c.handedOver() {
		c.log.Warn(handedOverText, "term", term)
		return
	}
	c.takeOverLocked(c.election(term))
}

// Deposed is the node's hook for the loss of the leadership.
func (c *Controller) Deposed(term uint64) {
	c.alive.Store(false)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.term = 0
	c.standDownLocked(term)
}

// Quiesce is the node's hook for a planned change of leader, which goes ahead even if launches remain unconfirmed.
func (c *Controller) Quiesce(ctx context.Context) (resume func()) {
	resume, err := c.service.Quiesce(ctx)
	if err != nil {
		c.log.Warn("stopped waiting for launches before the change of leader", "error", err)
	}
	return resume
}

// takeOverLocked starts the leader service.
func (c *Controller) takeOverLocked(election leader.Election) {
	c.service.Elected(c.term, election)
	c.service.Post(func() { c.alive.Store(true) })
}

// standDownLocked stops the leader service.
func (c *Controller) standDownLocked(term uint64) {
	c.service.Deposed(term)
	c.service.Post(func() { c.alive.Store(false) }) // after takeOverLocked's function, which may still be queued
}

// Applied reacts to a handover or a restore in the batch. The leader service must already have been given the batch.
func (c *Controller) Applied(batch []fsm.Applied) {
	for _, a := range batch {
		switch a.Cmd.(type) {
		case fsm.HandOver:
			c.handOverApplied()
		case fsm.CommitRestore:
			if a.Result.Err == nil {
				c.restoreApplied(a.Index)
			}
		}
	}
}

// StatusLine describes the master's role in a few words.
func (c *Controller) StatusLine() string {
	n := c.node()
	id, address := n.Leader()
	switch {
	case c.Alive():
		return fmt.Sprintf("leading, term %d", c.lastTerm.Load())
	case c.awaitingRestore():
		return "standby, awaiting a restore"
	case c.handedOver():
		return "standby, handed over to Spark's master"
	case id == n.NodeID():
		return "taking over as the leader"
	case id != "":
		return "standby of " + address
	case n.ClusterID() == "":
		return "waiting for the other masters to form the cluster"
	}
	return "standby, no known leader"
}
