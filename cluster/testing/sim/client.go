package sim

import (
	"errors"
	"fmt"
	"time"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/testing/sparkclient"
	"raftmaster/transport/spark/sparkmsg"
)

// submitRetryWindow is how long a client retries. It stays within the 30 s in which a master recognizes a retry.
const submitRetryWindow = 18 * time.Second

// client is a process that submits one driver, and later requests its status or kills it.
type client struct {
	*peer
	desc    sparkmsg.DriverDescription // unbound; its JarURL is unique
	started time.Duration

	driverID   string      // empty until the submission is accepted
	finished   bool        // the submission has an outcome, or the client has given up
	restMaster *masterNode // the master that has the client's REST request
}

// waiting reports whether the submission may still get a response.
func (c *client) waiting() bool { return !c.finished && (c.restMaster == nil || c.restMaster.up) }

func (s *Sim) newClient() *client {
	n := len(s.clients)
	name := fmt.Sprintf("client%d", n)
	c := &client{peer: s.newPeer(name, sparkclient.Endpoint, s.newAddress(name)), started: s.now}
	c.desc = sparkmsg.DriverDescription{
		JarURL:    fmt.Sprintf("file:/jobs/%d.jar", n),
		Cores:     1 + s.rng.Int32N(3),
		Mem:       512 * (1 + s.rng.Int32N(3)),
		Supervise: s.chance(0.6),
	}
	if gpus := s.gpusNeeded(); gpus > 0 {
		c.desc.ResourceReqs = []sparkmsg.ResourceRequirement{{ResourceName: gpu, Amount: int32(gpus), NumParts: 1}}
	}
	s.clients = append(s.clients, c)
	c.tracef("submits %s", describe(c.desc))

	s.repeat(s.opt.Load.DriverStatus, c.requestStatus)
	if s.chance(0.5) {
		s.repeat(s.opt.Load.KillDriver, c.requestKill)
	}
	return c
}

// description returns a new copy for each request, because a master may modify it.
func (c *client) description() *sparkmsg.DriverDescription {
	desc := c.desc
	desc.Command = sparkmsg.Command{
		MainClass: "org.apache.spark.deploy.worker.DriverWrapper",
		Arguments: []string{"{{WORKER_URL}}", "{{USER_JAR}}", "com.example.Job"},
		JavaOpts:  []string{"-Dspark.master=spark://" + masterAddress(int(c.addr.Port)%c.s.opt.Masters).String()},
	}
	return &desc
}

// submitRPC starts a client that either asks all masters once, as Spark's does, or retries one master after the other.
func (s *Sim) submitRPC() {
	c := s.newClient()
	if s.chance(0.4) {
		c.submitTo(s.masterAddresses(), func() { c.finished = true })
		return
	}
	c.tryInTurn(s.rng.IntN(len(s.masters)), func(m *masterNode, retry func()) {
		c.submitTo([]sparkmsg.Address{m.addr}, retry)
	})
}

// tryInTurn calls submit for one master after the other, each time it calls retry, within submitRetryWindow.
func (c *client) tryInTurn(number int, submit func(m *masterNode, retry func())) {
	s := c.s
	submit(s.masters[number%len(s.masters)], func() {
		if s.now-c.started > submitRetryWindow {
			c.tracef("gives up")
			c.finished = true
			return
		}
		c.after(s.between(50*time.Millisecond, 2*time.Second), func() { c.tryInTurn(number+1, submit) })
	})
}

func (c *client) submitTo(masters []sparkmsg.Address, noLeader func()) {
	desc := c.description()
	if err := desc.Bind(c.version); err != nil {
		c.s.fail("encode the description of %s: %v", c.name, err)
	}
	msg := &sparkmsg.RequestSubmitDriver{DriverDescription: desc}
	sparkclient.AskMasters(c, masters, msg, func(msg sparkmsg.Message, err error) {
		c.tracef("submission returned %s, %v", describe(msg), err)
		r, ok := msg.(*sparkmsg.SubmitDriverResponse)
		switch {
		case err != nil:
			noLeader()
		case !ok || !r.Success || r.DriverID == nil:
			c.s.fail("the submission of %s was refused: %s", c.name, describe(msg))
		default:
			c.accepted(*r.DriverID)
		}
	})
}

// submitREST starts a client of the REST gateway. It retries only if the driver cannot have been accepted.
func (s *Sim) submitREST() {
	c := s.newClient()
	c.tryInTurn(s.rng.IntN(len(s.masters)), func(m *masterNode, retry func()) {
		if !m.up || m.paused {
			retry()
			return
		}
		c.restMaster = m
		req := leader.DriverRequest{Desc: c.description(), WireVersions: sparkmsg.SetOf(c.version), Release: c.release}
		m.run(func() {
			ask := s.check.askArrived(m, "a REST submission")
			m.core.SubmitDriver(req, func(result leader.DriverSubmission, err error) {
				s.check.askCompleted(ask)
				var standby *leader.NotLeaderError
				switch {
				case errors.As(err, &standby):
					retry()
				case err != nil:
					c.finished = true
				case !result.Success:
					s.fail("the submission of %s was refused: %s", c.name, result.Message)
				default:
					c.accepted(result.ID)
				}
			})
		})
	})
}

func (c *client) accepted(id string) {
	c.driverID = id
	c.finished = true
	c.s.check.submissionAccepted(c)
}

// pickTarget returns a master, usually the leader, and the ID of the client's driver or one of its successors.
func (c *client) pickTarget() ([]sparkmsg.Address, string) {
	id, _ := pick(c.s, c.s.check.drivers.lineage(c.driverID))
	return []sparkmsg.Address{c.s.likelyLeader(0.8).addr}, id
}

func (c *client) requestStatus() {
	if c.driverID == "" {
		return
	}
	master, id := c.pickTarget()
	sparkclient.AskMasters(c, master, &sparkmsg.RequestDriverStatus{DriverID: id}, func(msg sparkmsg.Message, _ error) {
		if status, ok := msg.(*sparkmsg.DriverStatusResponse); ok {
			c.s.check.driverStatus(id, status)
		}
	})
}

func (c *client) requestKill() {
	if c.driverID == "" {
		return
	}
	master, id := c.pickTarget()
	c.tracef("kills %s", id)
	sparkclient.AskMasters(c, master, &sparkmsg.RequestKillDriver{DriverID: id}, func(msg sparkmsg.Message, _ error) {
		r, ok := msg.(*sparkmsg.KillDriverResponse)
		if !ok {
			return
		}
		if r.Success {
			c.s.check.driverKillAccepted(id)
		} else {
			c.s.check.driverKillRefused(id, r.Message)
		}
	})
}
