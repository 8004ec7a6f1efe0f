package master

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/master/node"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/hosts"
	"raftmaster/transport/spark/rest"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/web/httpserver"
	"raftmaster/transport/web/masterui"
	"raftmaster/transport/web/uiproxy"
	"raftmaster/transport/web/webauth"
)

// restHost returns the host by which clients reach the gateway: its own listen address if that was set separately and
// is not a wildcard, and otherwise the master's advertised host.
func (s *Server) restHost() string {
	if s.cfg.RESTHost == s.cfg.Host || hosts.Wildcard(s.cfg.RESTHost) {
		return s.cfg.AdvertiseHost
	}
	return s.cfg.RESTHost
}

func (s *Server) startREST(ln net.Listener) {
	responses := promauto.With(s.registry).NewCounterVec(prometheus.CounterOpts{
		Name: "raftmaster_rest_requests_total",
		Help: "Responses of the REST submission gateway, by call and HTTP status.",
	}, []string{"call", "status"})
	log := s.log.Named("rest")
	s.rest = httpserver.Start(ln, rest.NewHandler(rest.Options{
		Backend: &restBackend{s}, Log: log, SparkVersion: s.cfg.REST.SparkVersion, ClusterURL: s.cfg.ClusterURL(),
		MaxBodyBytes:   s.cfg.REST.MaxBodyBytes,
		AllowResource:  s.cfg.REST.AllowsResource,
		Closed:         s.cfg.RESTRefusal(),
		Filter:         s.filterREST,
		PlaceholderEnv: s.placeholder,
		Redact:         s.redactor.Text,
		Observe: func(call string, status int) {
			responses.WithLabelValues(call, strconv.Itoa(status)).Inc()
		},
	}), httpserver.Config{TLS: s.creds.REST(), MaxConns: s.conns.http, Log: log})
	s.log.Info(fmt.Sprintf("Started REST server for submitting applications on %s with port %d",
		s.cfg.RESTHost, s.rest.Port()))
	if reason := s.cfg.RESTRefusal(); reason != "" {
		// Scripts take the master's URL from the only line that contains the scheme.
		log.Warn("REST gateway is closed", "reason", strings.ReplaceAll(reason, "spark://", ""))
	}
}

// filterREST rejects the requests of masters' proxies, and applies spark.master.rest.filters.
func (s *Server) filterREST(w http.ResponseWriter, r *http.Request) error {
	if uiproxy.FromMaster(r) {
		return uiproxy.ErrFromMaster
	}
	if !s.cfg.Security.RESTFilter {
		return nil
	}
	w.Header().Set("Cache-Control", "no-cache, no-store, must-revalidate")
	subject, err := webauth.CheckJWS([]byte(s.cfg.Security.JWSKey), r, time.Now())
	if subject != "" {
		*r = *r.WithContext(context.WithValue(r.Context(), actorKey{}, "jws:"+subject))
	}
	return err
}

// actorKey is the context key of the name of an authenticated REST client.
type actorKey struct{}

// placeholder resolves an environment placeholder in a submission. Only variables that the operator has listed are
// exposed (G-65).
func (s *Server) placeholder(name string) (string, bool) {
	if !slices.Contains(s.cfg.REST.PlaceholderEnv, name) {
		return "", false
	}
	return os.LookupEnv(name)
}

// restBackend implements rest.Backend on the leader service, whether that of this master or of another.
type restBackend struct{ s *Server }

// restRequest is a call of rest.Backend, and restResponse its result. Both travel between masters as JSON.
type (
	restRequest struct {
		Call, ID   string
		Submission rest.Submission `json:",omitzero"`
		Event      fsm.Event       `json:",omitzero"`
	}
	restResponse struct {
		Submitted rest.Submitted
		Killed    rest.Killed
		Status    rest.DriverStatus
	}
)

// Values of restRequest.Call.
const (
	callSubmit  = "create"
	callKill    = "kill"
	callKillAll = "killall"
	callStatus  = "status"
	callClear   = "clear"
	callRecord  = "record" // not part of Spark's protocol; see Server.replicate
)

// route has the leader execute a request, and waits out an election. It repeats a change only after a
// *leader.NotLeaderError, which guarantees that nothing was done.
func (b *restBackend) route(ctx context.Context, req restRequest) (resp restResponse, err error) {
	forward := b.s.cfg.Forward || req.Call == callStatus || req.Call == callRecord
	b.s.awaitLeader(ctx, func() bool {
		if resp, err = b.execute(ctx, req); forward && isNotLeader(err) {
			resp, err = b.forward(ctx, req)
		}
		if !isNotLeader(err) {
			return err == nil || req.Call != callStatus
		}
		refusal := b.notAlive()
		err = refusal
		return !forward && refusal.Leader != ""
	})
	if err == nil && (resp.Killed.Success || req.Call == callClear) {
		remote := httpserver.RemoteAddr(ctx)
		host, _, _ := net.SplitHostPort(remote)
		actor, _ := ctx.Value(actorKey{}).(string)
		b.s.operatorEvent(masterui.Action{Actor: cmp.Or(actor, host), Remote: remote, Operation: req.Call,
			Anonymous: actor == "", Subject: req.ID, Request: "through the REST gateway"})
	}
	return resp, err
}

func isNotLeader(err error) bool { return errors.As(err, new(*leader.NotLeaderError)) }

// execute passes a request to this master's leader service.
func (b *restBackend) execute(ctx context.Context, req restRequest) (resp restResponse, err error) {
	var k leader.DriverKill
	switch svc := b.s.svc; req.Call {
	case callSubmit:
		resp.Submitted, err = b.submit(ctx, req.Submission)
	case callKill:
		k, err = svc.KillDriver(ctx, req.ID)
	case callKillAll:
		k, err = svc.KillAllDrivers(ctx)
	case callStatus:
		resp.Status, err = b.status(ctx, req.ID)
	case callClear:
		err = svc.ClearCompleted(ctx)
	case callRecord:
		if err = b.s.node.Record(ctx, req.Event); errors.Is(err, node.ErrNotLeader) {
			err = &leader.NotLeaderError{}
		}
	default:
		err = fmt.Errorf("unknown call %.40q", req.Call)
	}
	resp.Killed = rest.Killed{Success: k.Success, Message: k.Message}
	return resp, err
}

// Submit implements rest.Backend.
func (b *restBackend) Submit(ctx context.Context, sub rest.Submission) (rest.Submitted, error) {
	resp, err := b.route(ctx, restRequest{Call: callSubmit, Submission: sub})
	return resp.Submitted, err
}

func (b *restBackend) submit(ctx context.Context, sub rest.Submission) (rest.Submitted, error) {
	if sub.Description == nil {
		return rest.Submitted{}, &rest.InvalidError{Reason: "The driver description is missing."}
	}
	wires, release := submissionRelease(b.s.node.View(), sub)
	d, err := b.s.svc.SubmitDriver(ctx,
		leader.DriverRequest{Desc: sub.Description, WireVersions: wires, Release: release, Source: sub.Source})
	if err != nil {
		return rest.Submitted{}, err
	}
	return submissionResponse(d)
}

// submissionResponse converts the leader's decision. As in Spark, a submission that can never be accepted is a
// malformed request. An exhausted budget is temporary and is reported as an ordinary failure.
func submissionResponse(d leader.DriverSubmission) (rest.Submitted, error) {
	if !d.Success && !d.Full {
		return rest.Submitted{}, &rest.InvalidError{Reason: d.Message}
	}
	return rest.Submitted{ID: d.ID, Success: d.Success, Message: d.Message}, nil
}

// submissionRelease decides which workers may run a driver. The client's stated version counts only if a live worker
// has that release. Otherwise any worker may run it, as with Spark's master, because many clients send a version copied
// from an example.
func submissionRelease(view fsm.View, sub rest.Submission) (sparkmsg.WireVersionSet, string) {
	version := sub.ClientSparkVersion
	candidates := sparkmsg.WireVersionsForNumber(version)
	// Only 2.13 is informative: Spark 3 defaults this variable to 2.12 even in builds for 2.13 (bin/load-spark-env.sh).
	if slices.Contains(sub.Description.Command.Environment,
		sparkmsg.EnvVar{Name: "SPARK_SCALA_VERSION", Value: "2.13"}) {
		if wire, ok := sparkmsg.WireVersionForBuild(version, "2.13"); ok {
			candidates = sparkmsg.SetOf(wire)
		}
	}
	for _, wire := range candidates.Members() { // for Spark 3, the more common Scala version comes first
		for w := range view.Workers {
			if w.State == fsm.WorkerAlive && sparkmsg.WireVersionSet(w.WireVersions).Has(wire) &&
				leader.SameMinorRelease(version, w.Release) {
				return sparkmsg.SetOf(wire), sparkmsg.ReleaseName(version, sparkmsg.SetOf(wire))
			}
		}
	}
	return sparkmsg.AllWireVersions, ""
}

// Kill implements rest.Backend.
func (b *restBackend) Kill(ctx context.Context, id string) (rest.Killed, error) {
	resp, err := b.route(ctx, restRequest{Call: callKill, ID: id})
	return resp.Killed, err
}

// KillAll implements rest.Backend.
func (b *restBackend) KillAll(ctx context.Context) (rest.Killed, error) {
	resp, err := b.route(ctx, restRequest{Call: callKillAll})
	return resp.Killed, err
}

// Status implements rest.Backend.
func (b *restBackend) Status(ctx context.Context, id string) (rest.DriverStatus, error) {
	resp, err := b.route(ctx, restRequest{Call: callStatus, ID: id})
	return resp.Status, err
}

func (b *restBackend) status(ctx context.Context, id string) (rest.DriverStatus, error) {
	d, err := b.s.svc.DriverStatus(ctx, id)
	if err != nil || !d.Found {
		return rest.DriverStatus{}, err
	}
	out := rest.DriverStatus{
		Found:          true,
		State:          d.State.String(),
		WorkerID:       d.WorkerID,
		WorkerHostPort: d.WorkerHostPort,
	}
	if d.Exception != nil {
		out.Exception = d.Exception.Error()
	}
	out.Note = statusNote(d)
	return out, nil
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

// Clear implements rest.Backend.
func (b *restBackend) Clear(ctx context.Context) error {
	_, err := b.route(ctx, restRequest{Call: callClear})
	return err
}

// Ready implements rest.Backend. It does not wait for a leader.
func (b *restBackend) Ready(context.Context) error {
	if b.s.svc.Ready() && b.s.node.ConfirmLeadership() {
		return nil
	}
	return b.notAlive()
}

// notAlive returns a standby's error, which names the leader and its gateway if they are known (G-74).
func (b *restBackend) notAlive() *rest.NotAliveError {
	e := &rest.NotAliveError{State: adminapi.StateStandby}
	st := b.s.backend.Brief()
	if st.Leader == nil || st.Leader.NodeID == st.NodeID {
		return e // no leader, or this master is about to take over or step down
	}
	e.Leader = "The leader is spark://" + st.Leader.Address
	for _, p := range st.Quorum.Peers {
		if p.NodeID == st.Leader.NodeID && p.RESTURL != "" {
			e.Leader += ", its REST server is " + p.RESTURL
		}
	}
	e.Leader += "."
	return e
}
