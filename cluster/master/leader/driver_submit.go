package leader

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"iter"
	"time"

	"raftmaster/cluster/security/redact"
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// DuplicateWindow is how long a client's repeated submission is recognized. It is longer than deploy.Client waits for a
// response (10 s), and short enough that the client's port is unlikely to have been reused.
const DuplicateWindow = 30 * time.Second

// driverRegistry submits and kills (driver_kill.go) drivers that run on workers, in Spark's cluster deploy mode (B-134
// to B-143).
type driverRegistry struct {
	log       *logger
	view      func() stateView
	clock     *termClock
	budget    *budgetTracker
	net       *messenger
	raft      *proposer
	workers   *workerTable
	replan    func()
	announcer *announcer

	// submissions holds the recent submissions of RPC clients.
	submissions map[submissionKey]*submission
	// kills holds the recent kills of RPC clients, each with the remote address of its connection.
	kills map[killKey]string
	// killSentAt holds when KillDriver was last sent for each running driver that is to be killed.
	killSentAt map[string]time.Time
}

// DriverRequest is a driver submission.
type DriverRequest struct {
	Desc *sparkmsg.DriverDescription
	// WireVersions are those of the workers that may run the driver.
	WireVersions sparkmsg.WireVersionSet
	// Release is the driver's Spark release, or "" if it is unknown.
	Release string
	// Client is the address of an RPC client, or nil. The same description from the same client is submitted only once.
	Client *sparkmsg.Address
	// Source is the IP address that the request came from, which is charged for the driver (fsm.Budget).
	Source string

	encoded *encodedDriver // Desc as it was received, if it has been encoded already
}

// DriverSubmission is the result of SubmitDriver.
type DriverSubmission struct {
	ID      string // "" if the submission was refused
	Message string // as Spark words it
	Success bool
	// Full is set if the submission was refused because of the budget. It may succeed later.
	Full bool
}

func acceptedSubmission(id string) DriverSubmission {
	return DriverSubmission{ID: id, Message: "Driver successfully submitted as " + id, Success: true}
}

func refusedSubmission(err error) DriverSubmission {
	return DriverSubmission{
		Message: "Driver submission refused: " + err.Error(), Full: errors.Is(err, fsm.ErrOverBudget),
	}
}

// submissionKey identifies repetitions of a submission.
type submissionKey struct {
	client sparkmsg.Address
	sum    [sha256.Size]byte // of the payload
}

// submission collects the requests for one driver.
type submission struct {
	id      string                          // "" until the command is applied
	waiters []func(DriverSubmission, error) // the requests that wait for that
}

// SubmitDriver queues a driver and calls done once. An invalid description is not an error: Success is false, and
// Message gives the reason.
func (c *Core) SubmitDriver(req DriverRequest, done func(DriverSubmission, error)) {
	t := requireLeader(c, done)
	if t == nil {
		return
	}
	cmd, err := c.cfg.submitCommand(req, c.log)
	cmd.Meta = t.raft.meta()
	switch {
	case err != nil:
		done(refusedSubmission(err), nil)
	case req.Client == nil:
		t.driverRegistry.commit(cmd, done)
	default:
		cmd.Client = req.Client.String()
		t.driverRegistry.commitOnce(submissionKey{*req.Client, sha256.Sum256(cmd.Payload)}, cmd, done)
	}
}

func (r *driverRegistry) commit(cmd fsm.SubmitDriver, done func(DriverSubmission, error)) {
	held, err := r.budget.reserve(cmd.Source, cmd.HeapBytes())
	if err != nil {
		r.log.WarnThrottled("driver submission refused", "error", err)
		done(refusedSubmission(err), nil)
		return
	}
	r.raft.propose(cmd, func(result fsm.Result) {
		held.release()
		id := result.Value.(fsm.SubmitDriverResult).ID
		r.log.Info("Driver submitted "+cmd.MainClass, "driver_id", id, "name", cmd.Name, "user", cmd.User,
			"jar", redact.URL(cmd.JarURL), "runs_on", sparkmsg.WireVersionSet(cmd.WireVersions).Releases(),
			"release", cmd.Release)
		done(acceptedSubmission(id), nil)
		r.replan()
	}, func(err error) {
		held.release()
		if isPermanent(err) {
			done(refusedSubmission(err), nil)
		} else {
			done(DriverSubmission{}, err)
		}
	})
}

// commitOnce gives repetitions of a submission the result of the first. A client sends its request to all masters at
// once, and one that is slow to read it may be the leader by then.
func (r *driverRegistry) commitOnce(key submissionKey, cmd fsm.SubmitDriver, done func(DriverSubmission, error)) {
	s := r.submissions[key]
	if s == nil {
		s = &submission{id: r.submittedToPreviousLeader(key)}
	}
	if s.id != "" {
		r.log.InfoThrottled("duplicate driver submission", "client", key.client, "driver_id", s.id)
		done(acceptedSubmission(s.id), nil)
		return
	}
	s.waiters = append(s.waiters, done)
	if len(s.waiters) > 1 {
		return
	}
	r.submissions[key] = s
	r.commit(cmd, func(result DriverSubmission, err error) {
		s.id = result.ID
		if result.Success {
			r.clock.after(DuplicateWindow, func() { delete(r.submissions, key) })
		} else {
			delete(r.submissions, key)
		}
		for _, waiter := range s.waiters {
			waiter(result, err)
		}
	})
}

// submittedToPreviousLeader returns the ID that a previous leader gave to the submission, or "".
func (r *driverRegistry) submittedToPreviousLeader(key submissionKey) string {
	if r.clock.sinceElection() > DuplicateWindow {
		return ""
	}
	view := r.view()
	client := key.client.String()
	since := r.clock.millisAgo(DuplicateWindow)
	for _, drivers := range []iter.Seq[*fsm.Driver]{view.Drivers, view.CompletedDrivers} {
		for d := range drivers {
			fromClient := d.Client == client && d.Origin == ""
			if fromClient && d.SubmittedAtMillis >= since && bytes.Equal(d.PayloadSum, key.sum[:]) {
				return d.ID
			}
		}
	}
	return ""
}
