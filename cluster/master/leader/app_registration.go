package leader

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// defaultExecutorMemoryMB is Spark's executor memory for applications that do not set it.
const defaultExecutorMemoryMB = 1024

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

func newAppRegistration(src source, m *encodedRegistration) (*appRegistration, error) {
	if m.AppDescription == nil {
		return nil, errors.New("application description is missing")
	}
	addr, err := refAddress(m.Driver)
	driver := peer{addr, endpointAppClient, src.versions}
	return &appRegistration{src: src, driver: driver, desc: m.AppDescription, payload: m.payload}, err
}

// register handles RegisterApplication (B-100 to B-102).
func (r *appRegistry) register(src source, m *encodedRegistration) {
	reg, err := newAppRegistration(src, m)
	if err != nil {
		r.log.WarnThrottled("ignoring invalid application registration", "error", err)
		r.refused(src.conn, "RegisterApplication", err.Error())
		return
	}
	r.log.InfoThrottled("Registering app "+reg.desc.Name, "driver", reg.driver.addr)
	if m.err != nil {
		r.reject(reg, m.err)
		return
	}
	r.claimAddress(reg)
}

// claimAddress commits a registration unless another peer holds its address.
func (r *appRegistry) claimAddress(reg *appRegistration) {
	if r.isCopy(reg) {
		return
	}
	addr := reg.driver.addr
	r.claims.claim(reg.src, reg.driver, func(v verdict) {
		if r.isCopy(reg) {
			return
		}
		if v == claimDenied {
			r.refused(reg.src.conn, "RegisterApplication", "another process is at "+addr.String())
			return
		}
		if v == claimGranted {
			reg.src.conn.SetTrusted()
		}
		r.buffer.remove(addr)
		switch holder := r.view().ApplicationAt(addr); {
		case holder == nil:
			r.commit(reg, false)
		case v == claimGranted:
			r.resolveAddressConflict(reg, holder)
		default: // The sender may be an impostor, so ask the process at the address for its ID.
			a := r.open(holder.ID, appPeer(holder))
			r.holdConflict(a, reg)
			r.takeover.awaitApp(a)
		}
	})
}

// isCopy reports whether a registration has just been accepted by way of a standby. The driver has sent it to each of
// its masters, and resolving the copies as conflicts would interrupt the messages to it.
func (r *appRegistry) isCopy(reg *appRegistration) bool {
	holder := r.view().ApplicationAt(reg.driver.addr)
	return holder != nil && r.sessions[holder.ID] != nil && bytes.Equal(reg.payload, holder.Payload) &&
		r.now().Sub(r.sessions[holder.ID].relayedAt) < sparkrpc.RelayTimeout
}

// resolveAddressConflict handles a registration from the address of an active application. It comes either from the
// same driver, which must get the same ID, or from a new driver on a reused port, which must get a new one. A mistake
// either way leaves an application without a driver (B-102, G-01).
func (r *appRegistry) resolveAddressConflict(reg *appRegistration, holder *fsm.Application) {
	a := r.open(holder.ID, appPeer(holder))
	switch {
	case a.connID != 0 && a.connID == reg.src.conn.ID():
		r.commit(reg, true)
	case holder.Confirmed || a.confirming:
		// The holder's driver knows its ID, so ask the sender for its ID: MasterChanged is acknowledged with the ID, or
		// with none by an unregistered driver. If there is no response, the driver registers again by itself (B-106).
		r.holdConflict(a, reg)
		r.sendIfLeader(reg.src, endpointAppClient, r.cfg.masterChanged())
	case bytes.Equal(reg.payload, holder.Payload): // A driver repeats its description byte for byte.
		r.commit(reg, true)
	default:
		// A new driver. The state machine replaces only confirmed applications, so confirm the old one first.
		r.confirm(a)
		r.commit(reg, false)
	}
}

// holdConflict keeps a registration from the address of a until the driver there has acknowledged MasterChanged.
func (r *appRegistry) holdConflict(a *appSession, reg *appRegistration) {
	if a.addressConflict != nil {
		a.addressConflict.held.release()
	}
	a.addressConflict, reg.held = reg, r.ledger.keep()
	a.disconnected = true // Keep the holder's messages away from a new driver.
}

// settleAddressConflict completes a conflicting registration when the driver at the holder's address acknowledges
// MasterChanged with id. It reports whether one was pending.
func (r *appRegistry) settleAddressConflict(holder *fsm.Application, id string) bool {
	a := r.sessions[holder.ID]
	if a == nil || a.addressConflict == nil {
		return false
	}
	reg := a.addressConflict
	a.addressConflict = nil
	reg.held.release()
	repeated := bytes.Equal(reg.payload, holder.Payload)
	r.causedBy(reg.src.conn.RemoteAddr(), func() {
		switch {
		case id == holder.ID && reg.src.isAt(a.addr):
			r.commit(reg, true)
		case id == holder.ID && repeated: // The driver has its ID already.
		case id == holder.ID:
			r.refused(reg.src.conn, "RegisterApplication", "application "+id+" is running at "+a.addr.String())
		case holder.Confirmed || a.confirming:
			r.commit(reg, false)
		default:
			if !repeated {
				r.confirm(a)
			}
			r.commit(reg, repeated)
		}
	})
	return true
}

func (reg *appRegistration) command(cfg *Config) fsm.RegisterApplication {
	desc := reg.desc
	cmd := fsm.RegisterApplication{
		Name: cfg.redacted(desc.Name), User: cfg.redacted(desc.User), UIURL: cfg.redacted(desc.AppUIURL),
		Payload: reg.payload, Driver: toFSMAddress(reg.driver.addr), WireVersions: fsm.WireVersionSet(reg.driver.versions),
		MaxCores: convertOptional[int](desc.MaxCores), DefaultCores: cfg.DefaultCores,
		DefaultProfile:       toFSMProfile(&desc.DefaultProfile),
		InitialExecutorLimit: convertOptional[int](desc.InitialExecutorLimit),
		IDPattern:            cfg.AppIDPattern,
		NumberModulo:         cfg.AppNumberModulo,
		NameAsID:             cfg.UseAppNameAsAppID,
	}
	cmd.DefaultProfile.MemoryMB = cmp.Or(cmd.DefaultProfile.MemoryMB, defaultExecutorMemoryMB)
	return cmd
}

// commit proposes the registration and responds when it has been applied. keepID is true if the registration repeats
// that of the application at its address.
func (r *appRegistry) commit(reg *appRegistration, keepID bool) {
	cmd := reg.command(&r.cfg)
	cmd.Meta, cmd.Source, cmd.KeepID = r.meta(), reg.src.conn.RemoteHost(), keepID
	if holder := r.view().ApplicationAt(reg.driver.addr); holder != nil {
		cmd.HolderUnseen = !r.open(holder.ID, appPeer(holder)).seen
	}
	entry := fsm.Application{
		Name: cmd.Name, User: cmd.User, UIURL: cmd.UIURL, Driver: cmd.Driver, Payload: cmd.Payload,
		Profiles: []fsm.ProfileState{{Profile: cmd.DefaultProfile}},
	}
	growth := entry.HeapBytes()
	if keepID {
		growth = 0
	}
	held, err := r.ledger.reserve(cmd.Source, growth)
	if err != nil {
		r.reject(reg, err)
		return
	}
	r.propose(cmd, func(result fsm.Result) {
		held.release()
		r.committed(reg, result.Value.(fsm.RegisterApplicationResult))
	}, func(err error) {
		held.release()
		if isPermanent(err) {
			r.reject(reg, err)
		} else if r.ended {
			r.buffer.add(reg) // This master may win the next election too.
		}
	})
}

func (r *appRegistry) committed(reg *appRegistration, res fsm.RegisterApplicationResult) {
	if res.Outcome == fsm.AppReplaced {
		r.drop(res.OldAppID)
	}
	if res.Outcome == fsm.AppRepeated {
		r.log.InfoThrottled("Attempted to re-register application at same address: "+reg.driver.addr.String(),
			"app_id", res.AppID)
	} else {
		r.log.Info(fmt.Sprintf("Registered app %s with ID %s", reg.desc.Name, res.AppID))
	}
	a := r.open(res.AppID, reg.driver)
	if reg.src.isAt(a.addr) {
		a.connID = reg.src.conn.ID()
	} else if reg.src.relayed() {
		a.relayedAt = r.now()
	}
	r.attach(a)
	r.accept(a)
	if reg.buffered {
		r.takeover.scheduleReminders(a)
	}
	r.liveness.probeReachability(a.peer)
	r.releases.findApp(a)
	r.planner.request()
}

// accept sends RegisteredApplication. A receipt confirms that the driver has its ID, because an application without
// dynamic allocation may never send a message that contains it.
func (r *appRegistry) accept(a *appSession) {
	if !r.connected(a.addr) { // A queued message could reach the next process at this address.
		a.disconnected = true
		r.liveness.probeApp(a)
		return
	}
	r.send(a.peer, &sparkmsg.RegisteredApplication{AppID: a.id, Master: r.cfg.selfRef()})
	r.requestReceipt(a.peer, pingInterval, func(exists bool, err error) {
		switch app := r.view().ActiveApplication(a.id); {
		case app == nil || !r.current(a) || !exists:
		case err == nil:
			r.touch(app)
		case errors.Is(err, sparkrpc.ErrMoved): // The message may have been lost with an earlier connection.
			r.accept(a)
		}
	})
}

// reject reports a permanent failure to the driver. Without a response it would retry and then blame the masters.
func (r *appRegistry) reject(reg *appRegistration, err error) {
	r.log.WarnThrottled("application registration rejected", "app_name", reg.desc.Name, "error", err)
	r.refused(reg.src.conn, "RegisterApplication", err.Error())
	r.sendIfLeader(reg.src, endpointAppClient,
		&sparkmsg.ApplicationRemoved{Message: "registration refused: " + err.Error()})
}
