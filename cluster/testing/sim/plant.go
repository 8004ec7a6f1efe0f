package sim

import (
	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// planted returns the message that a master writes for p, with any planted bug applied. copied counts earlier copies.
func (s *Sim) planted(p *push, copied int) sparkmsg.Message {
	switch m := p.msg.(type) {
	case *sparkmsg.RegisteredApplication:
		if copied > 0 {
			return &sparkmsg.RegisteredApplication{AppID: m.AppID + "-x", Master: m.Master}
		}
	case *sparkmsg.LaunchExecutor:
		if s.opt.Plant.SameAddress && len(m.Resources) > 0 {
			same := *m
			same.Resources = []sparkmsg.ResourceInformation{{Name: gpu, Addresses: []string{"9"}}}
			return &same
		}
	case *sparkmsg.ExecutorUpdated:
		if s.opt.Plant.ParkHosts && m.State == sparkmsg.ExecutorDecommissioned {
			withHost := *m
			withHost.WorkerHost = &s.workers[0].addr.Host
			return &withHost
		}
	}
	return p.msg
}

// plantedCommand returns the command to propose, with any planted bug applied.
func (s *Sim) plantedCommand(cmd fsm.Command) fsm.Command {
	switch c := cmd.(type) {
	case fsm.SetTargets:
		if s.opt.Plant.LoseTargets {
			c.Targets = nil
			return c
		}
	case fsm.ExecutorChanged:
		if s.opt.Plant.StopEarly && c.State == fsm.ExecutorExited {
			c.Message = new(stoppedMessage)
			return c
		}
	case fsm.SubmitDriver:
		if s.opt.Plant.ForgetClients {
			c.Client = ""
			return c
		}
	case fsm.DriverChanged:
		if s.opt.Plant.GuessLost && c.State == fsm.DriverStateUnknown {
			c.State = fsm.DriverStateRelaunching
			return c
		}
	case fsm.PlaceDrivers:
		if s.opt.Plant.JumpQueue && len(c.Placements) > 1 {
			c.Placements = c.Placements[1:]
			return c
		}
	}
	return cmd
}

// plantedResponse returns a master's response, with any planted bug applied.
func (s *Sim) plantedResponse(msg sparkmsg.Message) sparkmsg.Message {
	if m, ok := msg.(*sparkmsg.SubmitDriverResponse); ok && s.opt.Plant.NewIDs && m.DriverID != nil {
		id := *m.DriverID + "-x"
		return &sparkmsg.SubmitDriverResponse{Success: true, DriverID: &id, Message: m.Message}
	}
	return msg
}

// plantedByPeer returns a peer's one-way message, with any planted bug applied.
func (s *Sim) plantedByPeer(msg sparkmsg.Message) sparkmsg.Message {
	if s.opt.Plant.HideDrivers {
		switch m := msg.(type) {
		case *sparkmsg.WorkerLatestState:
			m.DriverIDs = nil
		case *sparkmsg.WorkerSchedulerStateResponse:
			m.DriverResponses = nil
		}
	}
	return msg
}

// copies returns how often a master's message is written: once, unless a bug is planted.
func (s *Sim) copies(msg sparkmsg.Message) int {
	switch m := msg.(type) {
	case *sparkmsg.ExecutorUpdated:
		if s.opt.Plant.LoseParks && m.State == sparkmsg.ExecutorDecommissioned {
			return 0
		}
		if s.opt.Plant.LoseStops && isStop(m.Message) {
			return 0
		}
	case *sparkmsg.LaunchExecutor, *sparkmsg.LaunchDriver:
		if s.opt.Plant.RepeatLaunch {
			return 2
		}
	case *sparkmsg.RegisteredApplication:
		if s.opt.Plant.TwoIDs {
			return 2
		}
	case *sparkmsg.KillExecutor, *sparkmsg.KillDriver:
		if s.opt.Plant.LoseKills {
			return 0
		}
	case *sparkmsg.ApplicationFinished:
		if s.opt.Plant.LoseFinished {
			return 0
		}
	case *sparkmsg.RegisteredWorker:
		if s.opt.Plant.LoseRegistered && s.now > s.opt.Active/2 {
			return 0
		}
	}
	return 1
}
