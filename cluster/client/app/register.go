package app

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// Start registers with all masters and returns when the leader has accepted the application. It fails with ErrNoMaster,
// a *sparkauth.Error or the context's error; ctx bounds only the registration. After an error the App must be closed.
func (a *App) Start(ctx context.Context) error {
	a.mu.Lock()
	started := a.attempt > 0
	a.attempt = max(a.attempt, 1)
	a.mu.Unlock()
	if started {
		return errors.New("application already started")
	}
	tries := a.cfg.Timers.RegisterTries
	for attempt := 1; attempt <= tries; attempt++ {
		a.log.Info("registering application", "name", a.cfg.Name, "driver", a.self, "attempt", attempt, "of", tries)
		a.update(func() { a.attempt = attempt })
		for _, master := range a.masters {
			a.registerWith(master, attempt)
		}
		attemptCtx, cancel := context.WithTimeout(ctx, a.cfg.Timers.RegisterEvery)
		err := a.await(attemptCtx, func() bool { return a.id != "" })
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
	}
	a.update(func() {
		if a.id == "" {
			err := fmt.Errorf("%w: %w after %d attempts", ErrEnded, ErrNoMaster, tries)
			for _, master := range a.masters {
				err = errors.Join(err, a.mismatches[master])
			}
			a.endLocked(err)
		}
	})
	return a.Err()
}

// registerWith looks up a master's endpoint and then registers there. Like StandaloneAppClient, it gives up if the
// attempt is over or the application is registered by then, so that the leader does not get two registrations.
func (a *App) registerWith(master frame.Address, attempt int) {
	lookup := &sparkmsg.CheckExistence{Name: masterEndpoint}
	a.rpc.Ask(master, sparkrpc.VerifierEndpoint, a.version, lookup, a.cfg.Timers.Ask,
		func(resp sparkmsg.Message, err error) {
			b, ok := resp.(*sparkmsg.Boolean)
			found := sparkrpc.AnswerOnly(err) == nil && ok && b.Value
			if !found {
				a.log.Debug("master not found", "master", master, "error", err)
				if sparkauth.IsMismatch(err) {
					a.update(func() { a.mismatchLocked(master, err) })
				}
				return
			}
			a.mu.Lock()
			defer a.mu.Unlock()
			if a.attempt == attempt && a.id == "" && a.ended == nil {
				a.send(master, &sparkmsg.RegisterApplication{
					AppDescription: a.desc, Driver: sparkmsg.EndpointRef{Name: clientEndpoint, Address: &a.self},
				})
			}
		})
}

// mismatchLocked records that a master has other security settings. Once all have, waiting for one is pointless.
func (a *App) mismatchLocked(master frame.Address, err error) {
	a.mismatches[master] = err
	mayMatch := func(m frame.Address) bool { return a.mismatches[m] == nil }
	if a.id == "" && !slices.ContainsFunc(a.masters, mayMatch) {
		a.endLocked(fmt.Errorf("%w: %s: %w", ErrEnded, master, err))
	}
}

func (a *App) send(master frame.Address, msg sparkmsg.Message) {
	a.rpc.Send(master, masterEndpoint, a.version, msg)
}

// registeredLocked handles RegisteredApplication. The first ID is final, and a second registration, which a late
// attempt can cause, is withdrawn. Spark's client takes the last ID, which its executors may not have.
func (a *App) registeredLocked(conn *sparkrpc.Conn, m *sparkmsg.RegisteredApplication) {
	master := m.Master.Address
	if m.AppID == "" || master == nil {
		return
	}
	if a.id != "" && m.AppID != a.id {
		a.log.Warn("withdrawing duplicate registration", "app_id", a.id, "duplicate_id", m.AppID, "master", *master)
		conn.Push(masterEndpoint, a.version, &sparkmsg.UnregisterApplication{AppID: m.AppID})
		return
	}
	a.id = m.AppID
	a.setLeaderLocked(conn, *master)
	a.log.Info("application registered", "app_id", a.id, "master", a.leader.addr)
}

// masterChangedLocked follows a new leader. The acknowledgement has no ID if the response to the registration was lost.
func (a *App) masterChangedLocked(conn *sparkrpc.Conn, m *sparkmsg.MasterChanged) {
	if m.Master.Address == nil {
		return
	}
	a.setLeaderLocked(conn, *m.Master.Address)
	a.log.Info("master changed", "app_id", a.id, "master", a.leader.addr)
	a.send(a.leader.route, &sparkmsg.MasterChangeAcknowledged{AppID: a.id})
}

func (a *App) setLeaderLocked(conn *sparkrpc.Conn, addr frame.Address) {
	conn.SetTrusted()
	conn.Attach(addr) // The leader accepts requests only on the connection that it uses itself.
	next := leaderLink{
		state: linkConnected, addr: addr, route: conn.ClaimedAddress(), conn: conn.ID(), epoch: a.leader.epoch,
	}
	if a.leader.state != linkConnected || a.leader.conn != next.conn || a.leader.addr != next.addr {
		next.epoch++
	}
	a.leader = next
}
