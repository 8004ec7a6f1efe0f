package synthetic

import (
	"errors"
	"fmt"
	"time"

	"raftmaster/transport/spark/sparkmsg"
)

// ErrNotRegistered reports a request by an application that has no master yet.
var ErrNotRegistered = errors.New("application is not registered")

// AppConfig describes an application client. A zero timer or limit means Spark's value.
type AppConfig struct {
	Addr        sparkmsg.Address
	Masters     []sparkmsg.Address
	Description *sparkmsg.ApplicationDescription // must be bound to a wire version

	RegisterEvery time.Duration // interval of registration attempts (20 s)
	RegisterTries int           // attempts before the application exits (3)
	AskTimeout    time.Duration // timeout of a request (120 s)
}

// App models the application client in a Spark driver. After it loses its master it waits for MasterChanged without a
// time limit. Its exported fields are read-only.
type App struct {
	ID           string     // empty until RegisteredApplication arrives
	Master       *MasterRef // nil until a master has contacted the client
	Unregistered bool

	cfg     AppConfig
	env     Env
	attempt int
}

// NewApp returns an application client that is idle until Register is called.
func NewApp(env Env, cfg AppConfig) *App {
	if cfg.RegisterEvery == 0 {
		cfg.RegisterEvery = 20 * time.Second
	}
	if cfg.RegisterTries == 0 {
		cfg.RegisterTries = 3
	}
	if cfg.AskTimeout == 0 {
		cfg.AskTimeout = AskTimeout
	}
	return &App{cfg: cfg, env: env}
}

// Register registers with all masters in parallel and retries until one responds (B-106). As in Spark, a lookup that is
// in progress still sends its registration after another master has responded.
func (a *App) Register() {
	a.attempt++
	attempt := a.attempt
	for _, master := range a.cfg.Masters {
		a.env.Lookup(master, func(conn Conn, err error) {
			if err == nil && a.attempt == attempt {
				conn.Send(&sparkmsg.RegisterApplication{
					AppDescription: a.cfg.Description,
					Driver:         sparkmsg.EndpointRef{Name: AppEndpoint, Address: &a.cfg.Addr},
				})
			}
		})
	}
	a.env.After(a.cfg.RegisterEvery, func() {
		if a.ID != "" || a.Unregistered {
			return
		}
		if attempt >= a.cfg.RegisterTries {
			a.env.Exit(unresponsive)
			return
		}
		a.Register()
	})
}

// Handle processes a one-way message that arrived on conn. It returns ErrUnexpected for an unknown message type.
func (a *App) Handle(conn Conn, msg sparkmsg.Message) error {
	switch m := msg.(type) {
	case *sparkmsg.RegisteredApplication:
		// A later response overwrites both the ID and the master (B-107).
		a.ID, a.Master = m.AppID, newMasterRef(conn, m.Master)
	case *sparkmsg.MasterChanged:
		a.Master = newMasterRef(conn, m.Master)
		conn.Send(&sparkmsg.MasterChangeAcknowledged{AppID: a.ID})
	case *sparkmsg.ApplicationRemoved:
		a.env.Exit("Master removed our application: " + m.Message)
	case *sparkmsg.ExecutorAdded, *sparkmsg.ExecutorUpdated, *sparkmsg.WorkerRemoved:
		// Spark passes these to the scheduler backend, which is not modelled.
	default:
		return ErrUnexpected
	}
	return nil
}

// RequestExecutors sets the total number of executors for each given profile. done receives the master's response.
func (a *App) RequestExecutors(targets []sparkmsg.ProfileTotal, done func(accepted bool, err error)) {
	a.ask(&sparkmsg.RequestExecutors{AppID: a.ID, ResourceProfileToTotalExecs: targets}, done)
}

// KillExecutors asks the master to kill executors. done receives the master's response.
func (a *App) KillExecutors(ids []string, done func(accepted bool, err error)) {
	a.ask(&sparkmsg.KillExecutors{AppID: a.ID, ExecutorIDs: ids}, done)
}

func (a *App) ask(msg sparkmsg.Message, done func(bool, error)) {
	if a.Master == nil {
		done(false, ErrNotRegistered)
		return
	}
	a.Master.Conn.Ask(msg, a.cfg.AskTimeout, func(response sparkmsg.Message, err error) {
		done(Boolean(response, err))
	})
}

// Unregister notifies the master that the application has finished. The message is sent once.
func (a *App) Unregister() {
	a.Unregistered = true
	if a.Master != nil {
		a.Master.Conn.Send(&sparkmsg.UnregisterApplication{AppID: a.ID})
	}
}

// Boolean converts the outcome of an ask whose response must be a Boolean.
func Boolean(response sparkmsg.Message, err error) (bool, error) {
	if err != nil {
		return false, err
	}
	b, ok := response.(*sparkmsg.Boolean)
	if !ok {
		return false, ErrUnexpected
	}
	return b.Value, nil
}

// DescribeApp returns an unbound description like the one that StandaloneSchedulerBackend builds, and of similar
// encoded size. The driver and its web UI are at addr. If executorCores is 0, an executor takes all cores of a worker.
func DescribeApp(name string, addr sparkmsg.Address, executorCores, executorMB int32) *sparkmsg.ApplicationDescription {
	resources := []sparkmsg.ExecutorResourceRequest{{ResourceName: "memory", Amount: int64(executorMB)}}
	if executorCores > 0 {
		resources = append(resources,
			sparkmsg.ExecutorResourceRequest{ResourceName: "cores", Amount: int64(executorCores)})
	}
	return &sparkmsg.ApplicationDescription{
		Name:     name,
		User:     "spark",
		AppUIURL: "http://" + addr.String(),
		DefaultProfile: sparkmsg.ResourceProfile{
			ExecutorResources: resources,
			TaskResources:     []sparkmsg.TaskResourceRequest{{ResourceName: "cpus", Amount: 1}},
		},
		Command: sparkmsg.Command{
			MainClass: "org.apache.spark.executor.CoarseGrainedExecutorBackend",
			Arguments: []string{
				"--driver-url", sparkmsg.EndpointRef{Name: "CoarseGrainedScheduler", Address: &addr}.URI(),
				"--executor-id", "{{EXECUTOR_ID}}",
				"--hostname", "{{HOSTNAME}}",
				"--cores", "{{CORES}}",
				"--app-id", "{{APP_ID}}",
				"--worker-url", "{{WORKER_URL}}",
				"--resourceProfileId", "{{RESOURCE_PROFILE_ID}}",
			},
			Environment: []sparkmsg.EnvVar{{Name: "SPARK_USER", Value: "spark"}},
			JavaOpts: []string{
				fmt.Sprintf("-Dspark.driver.port=%d", addr.Port),
				"-Dspark.ui.port=0",
				"-Djava.net.preferIPv6Addresses=false",
				"-Djdk.reflect.useDirectMethodHandle=false",
				"-XX:+IgnoreUnrecognizedVMOptions",
				"--add-opens=java.base/java.lang=ALL-UNNAMED",
				"--add-opens=java.base/java.nio=ALL-UNNAMED",
				"--add-opens=java.base/java.util=ALL-UNNAMED",
				"--add-opens=java.base/sun.nio.ch=ALL-UNNAMED",
			},
		},
	}
}
