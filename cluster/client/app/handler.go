package app

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"time"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// Limits for the texts that executors send.
const (
	maxTextBytes = 512
	maxLogURLs   = 16
)

var errUnsupported = errors.New("unsupported message")

// handler implements sparkrpc.Handler for messages from masters and executors.
type handler struct{ *App }

func (h handler) OneWay(conn *sparkrpc.Conn, in sparkrpc.Inbound) {
	h.Ask(conn, in, func(sparkmsg.Message, error) {})
}

func (h handler) Ask(conn *sparkrpc.Conn, in sparkrpc.Inbound, reply func(sparkmsg.Message, error)) {
	var resp sparkmsg.Message
	var err error
	h.update(func() {
		switch {
		case h.ended != nil:
			err = h.ended
		case in.Endpoint == clientEndpoint:
			resp = &sparkmsg.Boolean{Value: true}
			err = h.fromMasterLocked(conn, in)
		default: // The other endpoint names vary by release, and the message type is sufficient.
			resp, err = h.fromExecutorLocked(conn, in)
		}
	})
	if err != nil {
		name := in.Msg.MessageName()
		h.throttle.Logger(h.log, name).Warn("message rejected",
			"message", name, "remote", conn.RemoteHost(), "error", err)
		resp = nil
	}
	reply(resp, err)
}

func (h handler) Closed(conn *sparkrpc.Conn, _ frame.Address, _ bool) {
	h.update(func() {
		if e := h.byConn[conn.ID()]; e != nil {
			delete(h.byConn, conn.ID())
			h.disconnectedLocked(e)
		} else if h.leader.state == linkConnected && h.ended == nil && conn.ID() == h.leader.conn {
			// As in Spark, the application does not register again but waits indefinitely for MasterChanged.
			h.leader.state = linkLost
			h.log.Warn("lost connection to master, waiting for a new leader", "app_id", h.id, "master", h.leader.addr)
		}
	})
}

func (a *App) fromMasterLocked(conn *sparkrpc.Conn, in sparkrpc.Inbound) error {
	switch m := in.Msg.(type) {
	case *sparkmsg.RegisteredApplication:
		a.registeredLocked(conn, m)
		return nil
	case *sparkmsg.MasterChanged:
		a.masterChangedLocked(conn, m)
		return nil
	}
	// Neither a deposed master nor an executor may end executors or the application.
	if conn.ID() != a.leader.conn || a.byConn[conn.ID()] != nil {
		return errors.New("sender is not the leader")
	}
	switch m := in.Msg.(type) {
	case *sparkmsg.ExecutorAdded:
		a.executorAddedLocked(m)
	case *sparkmsg.ExecutorUpdated:
		a.executorUpdatedLocked(m)
	case *sparkmsg.WorkerRemoved:
		a.log.Info("worker removed", "worker_id", m.ID, "host", m.Host, "reason", m.Message)
	case *sparkmsg.ApplicationRemoved:
		a.log.Error("master removed the application", "app_id", a.id, "state", m.Message)
		a.endLocked(fmt.Errorf("%w: removed by the master: %s", ErrEnded, m.Message))
	default:
		return errUnsupported
	}
	return nil
}

func (a *App) fromExecutorLocked(conn *sparkrpc.Conn, in sparkrpc.Inbound) (sparkmsg.Message, error) {
	accepted := &sparkmsg.Boolean{Value: true}
	// as calls fn if the executor with this ID is registered on the connection.
	as := func(id string, fn func(*executor)) error {
		e := a.byConn[conn.ID()]
		if e == nil || !e.Ended.IsZero() || fmt.Sprint(e.ID) != id {
			return fmt.Errorf("executor %.40q is not registered on this connection", id)
		}
		fn(e)
		return nil
	}
	switch m := in.Msg.(type) {
	case *sparkmsg.RetrieveSparkAppConfig:
		return a.executorConfig(m.ResourceProfileID), a.configRequestedLocked(conn.RemoteHost(), in.WireVersions)
	case *sparkmsg.RegisterExecutor:
		return accepted, a.registerExecutorLocked(conn, m)
	case *sparkmsg.RegisterBlockManager:
		return &sparkmsg.RegisteredBlockManager{ID: m.ID}, as(m.ID.ExecutorID, func(e *executor) {
			e.blockManagerEndpoint = truncate(m.Sender.Name)
			e.reach(StepBlockManager)
		})
	case *sparkmsg.LaunchedExecutor:
		return accepted, as(m.ExecutorID, func(e *executor) { e.reach(StepLaunched) })
	case *sparkmsg.ExecutorHeartbeat:
		return &sparkmsg.HeartbeatResponse{}, as(m.ExecutorID, func(e *executor) {
			e.lastHeartbeat = time.Now()
			e.reach(StepHeartbeat)
		})
	case *sparkmsg.ExecutorDecommissioning:
		return accepted, as(m.ExecutorID, func(e *executor) { e.Stopping = true })
	case *sparkmsg.RemoveExecutor: // It has failed to start or finished decommissioning. Spark's driver stops it too.
		return accepted, as(m.ExecutorID, func(e *executor) {
			reason := m.Reason
			if reason == "" {
				reason = m.ReasonClass
			}
			e.detail = "executor reported: " + truncate(reason)
			a.sendStopLocked(e)
		})
	}
	return nil, errUnsupported
}

// configRequestedLocked records a RetrieveSparkAppConfig from host. The message has no executor ID, so it is attributed
// to a likely sender, and corrected when an executor registers.
func (a *App) configRequestedLocked(host string, versions sparkmsg.WireVersionSet) error {
	e := a.oldestStartingLocked(host)
	if !versions.Has(a.version) { // The executor could not decode the response and would hang.
		err := fmt.Errorf("executor runs %s, the application %s", versions.Releases(), a.version.Releases())
		if e != nil {
			e.detail = err.Error()
		}
		return err
	}
	if e != nil {
		e.configHost = host
		e.reach(StepConfigAsked)
	}
	return nil
}

// oldestStartingLocked returns the oldest executor that has not requested its configuration, preferably on host. It
// returns nil if there is none.
func (a *App) oldestStartingLocked(host string) *executor {
	var oldest, oldestOnHost *executor
	for _, e := range a.executors {
		if e.Next() > StepConfigAsked || !e.Ended.IsZero() {
			continue
		}
		if oldest == nil || e.ID < oldest.ID {
			oldest = e
		}
		workerHost, _, err := net.SplitHostPort(e.WorkerAddr)
		onHost := err == nil && workerHost == host
		if onHost && (oldestOnHost == nil || e.ID < oldestOnHost.ID) {
			oldestOnHost = e
		}
	}
	if oldestOnHost != nil {
		return oldestOnHost
	}
	return oldest
}

// moveConfigRequestLocked gives a registering executor the earliest configuration request from its host, which may
// have been attributed to another starting executor.
func (a *App) moveConfigRequestLocked(e *executor, host string) {
	var other *executor
	for _, o := range a.executors {
		if o.configHost != host || o.Reached(StepRegistered) {
			continue
		}
		if other == nil || o.Times[StepConfigAsked].Before(other.Times[StepConfigAsked]) {
			other = o
		}
	}
	if e.configHost != host && other != nil {
		e.configHost, other.configHost = other.configHost, e.configHost
		e.Times[StepConfigAsked], other.Times[StepConfigAsked] = other.Times[StepConfigAsked], e.Times[StepConfigAsked]
	}
}

// registerExecutorLocked handles RegisterExecutor (CoarseGrainedSchedulerBackend.receiveAndReply). A rejection must be
// an error, because the executor takes even Boolean(false) for success.
func (a *App) registerExecutorLocked(conn *sparkrpc.Conn, m *sparkmsg.RegisterExecutor) error {
	number, err := strconv.ParseUint(m.ExecutorID, 10, 31)
	id := int32(number)
	e := a.executors[id]
	switch {
	case err != nil:
		return fmt.Errorf("invalid executor ID %.40q", m.ExecutorID)
	case a.stopping:
		return errors.New("application is stopping")
	case a.byConn[conn.ID()] != nil:
		return errors.New("an executor is already registered on this connection")
	case e != nil && (e.Reached(StepRegistered) || !e.Ended.IsZero()):
		return fmt.Errorf("duplicate executor ID: %d", id)
	}
	if err := a.checkOwner(m, e != nil); err != nil {
		return err
	}
	e = a.executorLocked(id)
	if e == nil {
		return errors.New("too many executors")
	}
	e.LogURLs = map[string]string{}
	for _, u := range m.LogURLs[:min(len(m.LogURLs), maxLogURLs)] {
		e.LogURLs[truncate(u.Key)] = truncate(u.Value)
	}
	e.conn = conn
	e.lastHeartbeat = time.Now()
	a.byConn[conn.ID()] = e
	conn.SetTrusted()
	a.moveConfigRequestLocked(e, conn.RemoteHost())
	e.reach(StepRegistered)
	a.log.Info("executor registered", "executor_id", id, "host", truncate(m.Hostname), "cores", m.Cores)
	return nil
}

// checkOwner rejects an executor that belongs to another application. One that the master has not announced yet must
// present the run ID.
func (a *App) checkOwner(m *sparkmsg.RegisterExecutor, announced bool) error {
	for _, logURL := range m.LogURLs {
		if u, err := url.Parse(logURL.Value); err == nil {
			if owner := u.Query().Get("appId"); owner != "" && a.id != "" && owner != a.id {
				return fmt.Errorf("executor belongs to application %.80q, not %s", owner, a.id)
			}
		}
	}
	i := slices.IndexFunc(m.Attributes, func(attr sparkmsg.StringPair) bool { return attr.Key == runAttribute })
	ours := announced
	if i >= 0 {
		ours = m.Attributes[i].Value == a.runID
	}
	if !ours {
		return errors.New("executor was not started for this application")
	}
	return nil
}

func truncate(s string) string { return s[:min(len(s), maxTextBytes)] }
