package load

import (
	"fmt"
	"slices"
	"testing"

	"raftmaster/cluster/testing/fakemaster"
	"raftmaster/transport/spark/sparkmsg"
)

// scheduler scripts a master that places executors and drivers round-robin and replaces executors that exit.
type scheduler struct {
	*fakemaster.Master
	masterURL string // sent in launches

	workers []sparkmsg.Address
	next    int
	apps    map[string]*scheduledApp
	drivers map[string]sparkmsg.Address
}

type scheduledApp struct {
	id        string
	desc      *sparkmsg.ApplicationDescription
	executors []sparkmsg.Address // worker by executor ID
}

func startScheduler(t *testing.T, version sparkmsg.WireVersion) *scheduler {
	m := fakemaster.Start(t, fakemaster.Config{Version: version})
	s := &scheduler{
		Master: m, masterURL: m.URL(), apps: map[string]*scheduledApp{}, drivers: map[string]sparkmsg.Address{},
	}
	fakemaster.On(m, s.handle)
	return s
}

func (s *scheduler) handle(r *fakemaster.Request, msg sparkmsg.Message) {
	switch msg := msg.(type) {
	case *sparkmsg.RegisterWorker:
		if !slices.Contains(s.workers, *msg.Worker.Address) {
			s.workers = append(s.workers, *msg.Worker.Address)
		}
	case *sparkmsg.RegisterApplication:
		app := &scheduledApp{id: fmt.Sprintf("app-%d", len(s.apps)), desc: msg.AppDescription}
		s.apps[app.id] = app
		s.SendApp(*msg.Driver.Address, &sparkmsg.RegisteredApplication{AppID: app.id, Master: s.Ref()})
		if app.desc.InitialExecutorLimit == nil {
			s.launch(app, *app.desc.MaxCores)
		}
		return
	case *sparkmsg.RequestExecutors:
		s.launch(s.apps[msg.AppID], msg.ResourceProfileToTotalExecs[0].Total)
	case *sparkmsg.ExecutorStateChanged:
		if msg.State == sparkmsg.ExecutorExited {
			s.launch(s.apps[msg.AppID], 1)
		}
	case *sparkmsg.UnregisterApplication:
		for id, worker := range s.apps[msg.AppID].executors {
			s.SendWorker(worker, &sparkmsg.KillExecutor{MasterURL: s.masterURL, AppID: msg.AppID, ExecID: int32(id)})
			s.SendWorker(worker, &sparkmsg.ApplicationFinished{ID: msg.AppID})
		}
	case *sparkmsg.RequestSubmitDriver:
		id := fmt.Sprintf("driver-%d", len(s.drivers))
		s.drivers[id] = s.nextWorker()
		s.SendWorker(s.drivers[id], &sparkmsg.LaunchDriver{DriverID: id, DriverDesc: msg.DriverDescription})
		r.Reply(&sparkmsg.SubmitDriverResponse{Success: true, DriverID: &id}, nil)
		return
	case *sparkmsg.RequestKillDriver:
		s.SendWorker(s.drivers[msg.DriverID], &sparkmsg.KillDriver{DriverID: msg.DriverID})
		r.Reply(&sparkmsg.KillDriverResponse{DriverID: msg.DriverID, Success: true}, nil)
		return
	}
	s.Default(r)
}

func (s *scheduler) nextWorker() sparkmsg.Address {
	s.next++
	return s.workers[s.next%len(s.workers)]
}

func (s *scheduler) launch(app *scheduledApp, n int32) {
	for range n {
		worker := s.nextWorker()
		s.SendWorker(worker, &sparkmsg.LaunchExecutor{
			MasterURL: s.masterURL, AppID: app.id, ExecID: int32(len(app.executors)), AppDesc: app.desc, Cores: 1,
		})
		app.executors = append(app.executors, worker)
	}
}
