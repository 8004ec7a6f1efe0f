package testpeer

import (
	"cmp"
	"fmt"
	"time"

	"raftmaster/cluster/client/synthetic"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// AppConfig describes an application. A zero field means its default; for the timers, see synthetic.AppConfig.
type AppConfig struct {
	Common
	Name             string // app
	MaxCores         *int32 // spark.cores.max; nil is unlimited
	CoresPerExecutor *int32 // spark.executor.cores; nil is all cores of a worker
	MemoryMB         int32  // per executor; 1024
	InitialLimit     *int32 // initial number of executors under dynamic allocation; nil otherwise
	// Description, if set, replaces the description that is built from the fields above. It must be bound.
	Description *sparkmsg.ApplicationDescription

	RegisterEvery, AskTimeout time.Duration
	RegisterTries             int
}

// AppExecutor is a driver's view of an executor.
type AppExecutor struct {
	WorkerID, HostPort string
	Cores, MemoryMB    int32
	State              sparkmsg.ExecutorState
}

// App is the application client of a Spark driver. Unlike a real driver, it keeps listening after it has been removed.
type App struct {
	peer
	desc  *sparkmsg.ApplicationDescription
	model *synthetic.App
}

// NewApp starts an application client, which begins to register with all masters. The caller must Close it.
func NewApp(cfg AppConfig) (*App, error) {
	a := &App{desc: cfg.Description}
	host := appEnv{env{&a.peer}, a}
	if err := a.listen(cfg.Common, synthetic.AppEndpoint, host); err != nil {
		return nil, err
	}
	if a.desc == nil {
		var cores int32
		if cfg.CoresPerExecutor != nil {
			cores = *cfg.CoresPerExecutor
		}
		a.desc = synthetic.DescribeApp(cmp.Or(cfg.Name, "app"), a.Address(), cores, cmp.Or(cfg.MemoryMB, 1024))
		a.desc.MaxCores = cfg.MaxCores
		a.desc.InitialExecutorLimit = cfg.InitialLimit
		a.desc.AppUIURL = "http://" + a.Address().Host + ":4040"
		if err := a.desc.Bind(cfg.version()); err != nil {
			a.Close()
			return nil, fmt.Errorf("encode application description: %w", err)
		}
	}
	a.model = synthetic.NewApp(host, synthetic.AppConfig{
		Addr:          a.Address(),
		Masters:       cfg.Masters,
		Description:   a.desc,
		RegisterEvery: cfg.RegisterEvery,
		RegisterTries: cfg.RegisterTries,
		AskTimeout:    cfg.AskTimeout,
	})
	a.serve()
	a.process.Do(a.model.Register)
	return a, nil
}

// ID returns the last application ID received, or "".
func (a *App) ID() string { return read(&a.peer, func() string { return a.model.ID }) }

// IDs returns all application IDs received, in order. A correct master never sends two different ones.
func (a *App) IDs() (ids []string) {
	for _, e := range a.events.All() {
		if m, ok := e.Msg.(*sparkmsg.RegisteredApplication); ok {
			ids = append(ids, m.AppID)
		}
	}
	return ids
}

// Removed returns the message of the last ApplicationRemoved, or "".
func (a *App) Removed() (message string) {
	for _, e := range a.events.All() {
		if m, ok := e.Msg.(*sparkmsg.ApplicationRemoved); ok {
			message = m.Message
		}
	}
	return message
}

// Executors returns the executors that were added and have not finished, by ID.
func (a *App) Executors() map[int32]AppExecutor {
	executors := map[int32]AppExecutor{}
	for _, event := range a.events.All() {
		switch m := event.Msg.(type) {
		case *sparkmsg.ExecutorAdded:
			executors[m.ID] = AppExecutor{
				WorkerID: m.WorkerID,
				HostPort: m.HostPort,
				Cores:    m.Cores,
				MemoryMB: m.Memory,
			}
		case *sparkmsg.ExecutorUpdated:
			if e, ok := executors[m.ID]; ok && !m.State.Finished() {
				e.State = m.State
				executors[m.ID] = e
			} else {
				delete(executors, m.ID)
			}
		}
	}
	return executors
}

// WaitRegistered waits for an application ID and returns it.
func (a *App) WaitRegistered(timeout time.Duration) (string, error) {
	_, err := a.events.Wait("RegisteredApplication", timeout)
	return a.ID(), err
}

// RequestExecutors sets the total number of executors of the default profile and returns the master's response.
func (a *App) RequestExecutors(total int32) (bool, error) {
	return a.RequestTargets(sparkmsg.ProfileTotal{Profile: a.desc.DefaultProfile, Total: total})
}

// RequestTargets sets the totals of several profiles and returns the master's response.
func (a *App) RequestTargets(targets ...sparkmsg.ProfileTotal) (bool, error) {
	return await(&a.peer, nil, func(done func(bool, error)) { a.model.RequestExecutors(targets, done) })
}

// KillExecutors asks the master to kill executors and returns its response.
func (a *App) KillExecutors(ids ...string) (bool, error) {
	return await(&a.peer, nil, func(done func(bool, error)) { a.model.KillExecutors(ids, done) })
}

// Unregister notifies the master that the application has finished.
func (a *App) Unregister() { a.process.Do(a.model.Unregister) }

// appEnv implements synthetic.Env and synthetic.Receiver.
type appEnv struct {
	env
	a *App
}

func (e appEnv) Receive(conn synthetic.Conn, in sparkrpc.Inbound) {
	e.logReceived(in)
	if err := e.a.model.Handle(conn, in.Msg); err != nil {
		e.a.events.add(Event{Kind: DidRefuse, Note: err.Error()})
	}
}

func (e appEnv) Disconnected(addr sparkmsg.Address) { e.logDisconnected(e.a.model.Master, addr) }
