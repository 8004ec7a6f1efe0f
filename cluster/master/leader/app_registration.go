package leader

import (
	"errors"
	"fmt"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// defaultExecutorMemoryMB is Spark's executor memory for applications that do not set it.
const defaultExecutorMemoryMB = 1024

// appRegistry gives applications their IDs. A registration takes the same three steps as a worker's, which this file
// shows in order:
//
//	register   validates the message
//	commit     proposes it to Raft, and every master adds the application to its state
//	accept     replies with RegisteredApplication, once that has happened here
//
// A registration whose address is already in use takes a detour through app_conflict.go after the first step.
// app_reattach.go handles the drivers that come from another leader, or that have waited for one.
type appRegistry struct {
	cfg        *Config
	log        *logger
	view       func() stateView
	buffer     *registrationBuffer
	clock      *termClock
	leadership *leadership
	budget     *budgetTracker
	net        *messenger
	raft       *proposer
	apps       *appTable
	replan     func()
	claims     *claimArbiter
	prober     *prober
	announcer  *announcer
	removals   *removalNotifier
	appMonitor *appMonitor
	releases   *releaseFinder
	parked     *parkReminder

	confirming map[string]bool // the applications for which ConfirmApplication has been proposed
}

// appRegistration is a RegisterApplication message on its way through the registry.
type appRegistration struct {
	src     source
	driver  peer
	desc    *sparkmsg.ApplicationDescription // see schedulingFields
	payload []byte                           // the whole description, encoded
	held    *reservation                     // while the registration waits in the buffer or for its sender
	// buffered is set if the registration waited for a leader. Earlier leaders may then have queried its driver too.
	buffered bool
}

// idChoice says which ID a registration gets.
type idChoice uint8

const (
	newID idChoice = iota
	// keepID is for a registration that repeats that of the application at its address.
	keepID
)

// register handles RegisterApplication (B-100 to B-102).
func (r *appRegistry) register(src source, m *encodedRegistration) {
	reg, err := newAppRegistration(src, m)
	if err != nil {
		r.log.WarnThrottled("ignoring invalid application registration", "error", err)
		r.log.refused(src.conn, "RegisterApplication", err.Error())
		return
	}
	addr := reg.driver.addr
	r.log.InfoThrottled("Registering app "+reg.desc.Name, "driver", addr)
	if m.err != nil {
		r.reject(reg, m.err)
		return
	}
	if r.mayConflict(reg) {
		r.resolveConflict(reg)
		return
	}
	src.conn.Attach(addr) // From now on, this connection speaks for the driver.
	src.conn.SetTrusted()
	r.buffer.remove(addr) // An earlier attempt may have arrived while this master was a standby.
	r.commit(reg, newID)
}

func newAppRegistration(src source, m *encodedRegistration) (*appRegistration, error) {
	if m.AppDescription == nil {
		return nil, errors.New("application description is missing")
	}
	addr, err := refAddress(m.Driver)
	if err != nil {
		return nil, err
	}
	driver := peer{addr, endpointAppClient, src.versions}
	return &appRegistration{src: src, driver: driver, desc: m.AppDescription, payload: m.payload}, nil
}

// commit proposes the registration, and responds when it has been applied.
func (r *appRegistry) commit(reg *appRegistration, choice idChoice) {
	cmd := reg.command(r.cfg, r.view().ProtocolVersion())
	cmd.Meta = r.raft.meta()
	cmd.Source = reg.src.conn.RemoteHost()
	cmd.KeepID = choice == keepID
	if holder := r.view().ApplicationAt(reg.driver.addr); holder != nil {
		cmd.HolderUnseen = !r.apps.sessionOf(holder).seen()
	}
	held, err := r.budget.reserve(cmd.Source, appGrowth(&cmd))
	if err != nil {
		r.reject(reg, err)
		return
	}

	applied := func(result fsm.Result) {
		held.release()
		r.committed(reg, result.Value.(fsm.RegisterApplicationResult))
	}
	failed := func(err error) {
		held.release()
		if isPermanent(err) {
			r.reject(reg, err)
		} else if r.leadership.ended() {
			r.buffer.add(reg) // This master may win the next election too.
		}
	}
	r.raft.propose(cmd, applied, failed)
}

// committed acts on the state machine's decision.
func (r *appRegistry) committed(reg *appRegistration, res fsm.RegisterApplicationResult) {
	if res.Outcome == fsm.AppReplaced {
		r.appMonitor.drop(res.OldAppID)
	}
	if res.Outcome == fsm.AppRepeated {
		r.log.InfoThrottled("Attempted to re-register application at same address: "+reg.driver.addr.String(),
			"app_id", res.AppID)
	} else {
		r.log.Info(fmt.Sprintf("Registered app %s with ID %s", reg.desc.Name, res.AppID))
	}

	a := r.apps.open(res.AppID, reg.driver)
	a.noteRegistration(reg.src, r.clock.now())
	r.announcer.attachApp(a)
	r.accept(a)

	if reg.buffered {
		r.announcer.scheduleReminders(a)
	}
	r.prober.checkReachability(a.peer)
	r.releases.findApp(a)
	r.replan() // Spark's schedule()
}

// accept sends RegisteredApplication. A receipt confirms that the driver has its ID, because an application without
// dynamic allocation may never send a message that contains it.
func (r *appRegistry) accept(a *appSession) {
	conn := r.net.connection(a.addr)
	if conn == nil { // A queued message could reach the next process at this address.
		a.markDown()
		r.appMonitor.probe(a)
		return
	}
	a.driverConn = conn.ID()
	r.net.send(a.peer, &sparkmsg.RegisteredApplication{AppID: a.id, Master: r.cfg.selfRef()})
	r.net.requestReceipt(a.peer, pingInterval, func(exists bool, err error) {
		app := r.view().ActiveApplication(a.id)
		if app == nil || a.ended() || !exists {
			return
		}
		if err == nil {
			r.touch(app)
		} else if errors.Is(err, sparkrpc.ErrMoved) { // The message may have been lost with an earlier connection.
			r.accept(a)
		}
	})
}

// reject reports a permanent failure to the driver. Without a response it would retry and then blame the masters.
func (r *appRegistry) reject(reg *appRegistration, err error) {
	r.log.WarnThrottled("application registration rejected", "app_name", reg.desc.Name, "error", err)
	r.log.refused(reg.src.conn, "RegisterApplication", err.Error())
	r.net.sendIfLeader(reg.src, endpointAppClient,
		&sparkmsg.ApplicationRemoved{Message: "registration refused: " + err.Error()})
}

// touch records a sign of life that proves that the driver knows its application ID, and returns the session.
func (r *appRegistry) touch(app *fsm.Application) *appSession {
	a := r.apps.sessionOf(app)
	a.lastSeen = r.clock.now()
	if !app.Confirmed {
		r.noteOpenQuery(a)
		r.confirm(a)
	}
	return a
}

// confirm commits that the driver knows its ID. From then on, a sender at its address without the ID is a new driver.
func (r *appRegistry) confirm(a *appSession) {
	a.confirmed = true
	id := a.id
	if r.confirming[id] {
		return
	}
	r.confirming[id] = true
	applied := func(fsm.Result) { delete(r.confirming, id) }
	failed := func(error) { delete(r.confirming, id) }
	r.raft.propose(fsm.ConfirmApplication{Meta: r.raft.meta(), AppID: id}, applied, failed)
}

// unregister handles UnregisterApplication.
func (r *appRegistry) unregister(src source, m *sparkmsg.UnregisterApplication) {
	if app := r.view().ActiveApplication(m.AppID); app != nil && !r.claims.authorize(src, app.Driver, m) {
		return
	}
	r.appMonitor.finishUnregistered(m.AppID)
}

// command returns the command for a registration, without a Meta.
func (reg *appRegistration) command(cfg *Config, version fsm.ProtocolVersion) fsm.RegisterApplication {
	desc := reg.desc
	profile := toFSMProfile(&desc.DefaultProfile, version)
	if profile.MemoryMB == 0 {
		profile.MemoryMB = defaultExecutorMemoryMB
	}
	cmd := fsm.RegisterApplication{
		Name:                 cfg.redacted(desc.Name),
		User:                 cfg.redacted(desc.User),
		UIURL:                cfg.redacted(desc.AppUIURL),
		Payload:              reg.payload,
		Driver:               toFSMAddress(reg.driver.addr),
		WireVersions:         fsm.WireVersionSet(reg.driver.versions),
		MaxCores:             convertOptional[int](desc.MaxCores),
		DefaultCores:         cfg.DefaultCores,
		DefaultProfile:       profile,
		InitialExecutorLimit: convertOptional[int](desc.InitialExecutorLimit),
		IDPattern:            cfg.AppIDPattern,
		NumberModulo:         cfg.AppNumberModulo,
		NameAsID:             cfg.UseAppNameAsAppID,
	}
	setSharingFields(&cmd, desc.Command.Environment, cfg)
	return cmd
}

// appGrowth returns the bytes that a registration adds to its source's quota of the state.
func appGrowth(cmd *fsm.RegisterApplication) int {
	if cmd.KeepID {
		return 0
	}
	return cmd.HeapBytes()
}
