package gateway

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"raftmaster/cluster/master/leader"
	"raftmaster/fsm"
	"raftmaster/transport/forward"
	"raftmaster/transport/spark/rest"
	"raftmaster/transport/spark/sparkmsg"
)

// Values of request.Call, as in the paths of Spark's protocol.
const (
	callSubmit  = "create"
	callKill    = "kill"
	callKillAll = "killall"
	callStatus  = "status"
	callClear   = "clear"
)

// request is a call of rest.Backend, in a form that can be forwarded.
type request struct {
	Call       string
	ID         string
	Submission rest.Submission `json:",omitzero"`
}

// response is the result of a request. At most one field is set.
type response struct {
	Submitted rest.Submitted
	Invalid   *rest.InvalidError // a submission that can never succeed
	Killed    rest.Killed
	Status    rest.DriverStatus
}

// isNotLeader reports whether this master or the one that it took for the leader has refused a request.
func isNotLeader(err error) bool {
	return errors.Is(err, forward.ErrNotLeader) || errors.As(err, new(*leader.NotLeaderError))
}

// execute passes a request to this master's leader service.
func (b *Backend) execute(ctx context.Context, req request) (response, error) {
	switch req.Call {
	case callSubmit:
		return b.submit(ctx, req.Submission)
	case callKill:
		return killResponse(b.cfg.Service.KillDriver(ctx, req.ID))
	case callKillAll:
		return killResponse(b.cfg.Service.KillAllDrivers(ctx))
	case callStatus:
		return b.status(ctx, req.ID)
	case callClear:
		return response{}, b.cfg.Service.ClearCompleted(ctx)
	}
	return response{}, fmt.Errorf("unknown call %.40q", req.Call)
}

func killResponse(k leader.DriverKill, err error) (response, error) {
	return response{Killed: rest.Killed{Success: k.Success, Message: k.Message}}, err
}

func (b *Backend) submit(ctx context.Context, sub rest.Submission) (response, error) {
	if sub.Description == nil {
		return response{Invalid: &rest.InvalidError{Reason: "The driver description is missing."}}, nil
	}
	wires, release := submissionRelease(b.cfg.Node.View(), sub)
	req := leader.DriverRequest{Desc: sub.Description, WireVersions: wires, Release: release, Source: sub.Source}
	d, err := b.cfg.Service.SubmitDriver(ctx, req)
	if err != nil {
		return response{}, err
	}
	return submissionResponse(d), nil
}

// submissionResponse converts the leader's decision. As in Spark, a submission that can never be accepted is a
// malformed request. An exhausted budget is temporary and is reported as an ordinary failure.
func submissionResponse(d leader.DriverSubmission) response {
	if !d.Success && !d.Full {
		return response{Invalid: &rest.InvalidError{Reason: d.Message}}
	}
	return response{Submitted: rest.Submitted{ID: d.ID, Success: d.Success, Message: d.Message}}
}

// submissionRelease decides which workers may run a driver. The client's stated version counts only if a live worker
// has that release. Otherwise any worker may run it, as with Spark's master, because many clients send a version copied
// from an example.
func submissionRelease(view fsm.View, sub rest.Submission) (sparkmsg.WireVersionSet, string) {
	version := sub.ClientSparkVersion
	candidates := sparkmsg.WireVersionsForNumber(version)
	// Only 2.13 is informative: Spark 3 defaults this variable to 2.12 even in builds for 2.13 (bin/load-spark-env.sh).
	scala213 := sparkmsg.EnvVar{Name: "SPARK_SCALA_VERSION", Value: "2.13"}
	if slices.Contains(sub.Description.Command.Environment, scala213) {
		if wire, ok := sparkmsg.WireVersionForBuild(version, "2.13"); ok {
			candidates = sparkmsg.SetOf(wire)
		}
	}
	for _, wire := range candidates.Members() { // for Spark 3, the more common Scala version comes first
		for w := range view.Workers {
			if w.State != fsm.WorkerAlive {
				continue
			}
			if sparkmsg.WireVersionSet(w.WireVersions).Has(wire) && leader.SameMinorRelease(version, w.Release) {
				return sparkmsg.SetOf(wire), sparkmsg.ReleaseName(version, sparkmsg.SetOf(wire))
			}
		}
	}
	return sparkmsg.AllWireVersions, ""
}

func (b *Backend) status(ctx context.Context, id string) (response, error) {
	d, err := b.cfg.Service.DriverStatus(ctx, id)
	if err != nil {
		return response{}, err
	}
	if !d.Found {
		return response{}, nil
	}
	status := rest.DriverStatus{
		Found:          true,
		State:          d.State.String(),
		WorkerID:       d.WorkerID,
		WorkerHostPort: d.WorkerHostPort,
		Note:           statusNote(d),
	}
	if d.Exception != nil {
		status.Exception = d.Exception.Error()
	}
	return response{Status: status}, nil
}

// statusNote adds what Spark does not report: why the master ended a driver, and the id of a relaunched driver's
// latest attempt (S10).
func statusNote(d leader.DriverStatus) string {
	var parts []string
	if d.Reason != "" {
		parts = append(parts, "Ended by the master: "+d.Reason+".")
	}
	if d.Successor != "" {
		parts = append(parts, "Relaunched as "+d.Successor+".")
	}
	return strings.Join(parts, " ")
}
