package fakemaster

import (
	"fmt"
	"strings"

	"raftmaster/transport/spark/sparkmsg"
)

// DriverID is the ID of the only driver that the default handlers know. Every submission returns it.
const DriverID = "driver-1"

// notAlive begins as the response of a Spark master that is not the leader; clients match the prefix.
const notAlive = "Current state is not alive: STANDBY. Can only do that in ALIVE state."

// Default handles a request as an unscripted Master does. It may be called only from a handler.
func (m *Master) Default(r *Request) {
	// A standby responds too, because a test may have it send MasterChanged on a connection that it has dialed.
	if state, ok := r.Msg.(*sparkmsg.WorkerLatestState); ok && len(state.DriverIDs) == 1 &&
		strings.HasPrefix(state.DriverIDs[0], sparkmsg.ChallengePrefix) {
		m.SendWorker(*r.Sender, &sparkmsg.KillDriver{DriverID: state.DriverIDs[0]})
		return
	}
	if r.standby {
		m.handleInStandby(r)
		return
	}
	switch msg := r.Msg.(type) {
	case *sparkmsg.RegisterWorker:
		m.SendWorker(*msg.Worker.Address, &sparkmsg.RegisteredWorker{
			Master:         m.Ref(),
			MasterWebUIURL: "http://master:8080",
			MasterAddress:  msg.MasterAddress,
			Duplicate:      m.workers[msg.ID],
		})
		m.workers[msg.ID] = true
	case *sparkmsg.RegisterApplication:
		driver := *msg.Driver.Address
		if m.apps[driver] == "" {
			m.apps[driver] = fmt.Sprintf("app-20200101000000-%04d", len(m.apps))
		}
		m.SendApp(driver, &sparkmsg.RegisteredApplication{AppID: m.apps[driver], Master: m.Ref()})
	case *sparkmsg.RequestSubmitDriver:
		id := DriverID
		r.Reply(&sparkmsg.SubmitDriverResponse{
			Success: true, DriverID: &id, Message: "Driver successfully submitted as " + id,
		}, nil)
	case *sparkmsg.RequestKillDriver:
		r.Reply(&sparkmsg.KillDriverResponse{DriverID: msg.DriverID, Success: msg.DriverID == DriverID}, nil)
	case *sparkmsg.RequestKillAllDrivers:
		r.Reply(&sparkmsg.KillAllDriversResponse{Success: true}, nil)
	case *sparkmsg.RequestDriverStatus:
		var status sparkmsg.DriverStatusResponse
		if msg.DriverID == DriverID {
			running := sparkmsg.DriverRunning
			status.Found = true
			status.State = &running
		}
		r.Reply(&status, nil)
	default:
		r.Reply(&sparkmsg.Boolean{Value: true}, nil)
	}
}

// handleInStandby rejects workers and driver requests, and ignores applications.
func (m *Master) handleInStandby(r *Request) {
	switch msg := r.Msg.(type) {
	case *sparkmsg.RegisterWorker:
		m.SendWorker(*msg.Worker.Address, &sparkmsg.MasterInStandby{})
	case *sparkmsg.RequestSubmitDriver:
		r.Reply(&sparkmsg.SubmitDriverResponse{Message: notAlive}, nil)
	case *sparkmsg.RequestKillDriver:
		r.Reply(&sparkmsg.KillDriverResponse{DriverID: msg.DriverID, Message: notAlive}, nil)
	case *sparkmsg.RequestKillAllDrivers:
		r.Reply(&sparkmsg.KillAllDriversResponse{Message: notAlive}, nil)
	case *sparkmsg.RequestDriverStatus:
		r.Reply(&sparkmsg.DriverStatusResponse{
			Exception: &sparkmsg.Exception{Class: "java.lang.Exception", Message: notAlive},
		}, nil)
	default:
		r.Reply(&sparkmsg.Boolean{Value: true}, nil)
	}
}
