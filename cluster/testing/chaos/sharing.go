package chaos

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"raftmaster/cluster/client/app"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/wait"
)

// Each worker has the cores for four executors and the memory for six, and some of both to spare for drivers. A
// newcomer therefore starts on overcommitted cores, and gets the rest of its share through evictions.
const (
	executorCores    = workerCores * 24 / 100
	executorMemoryMB = 160 << 10
	allExecutors     = 8
	// sharedExecutors is half of those that the memory holds.
	sharedExecutors = 6
	// shortLife is how long a short application stays, and how long it is until the next one starts.
	shortLife = 2 * time.Second
)

// tenants are a long-lived application that wants the whole cluster, and short ones that come and go.
type tenants struct {
	long    *app.App
	stop    context.CancelFunc
	running sync.WaitGroup
}

// startTenants turns fair sharing on and starts the applications.
func (r *runner) startTenants() *tenants {
	r.await(promiseLiveness, "sharing to be turned on", settleLimit, func() error {
		leader, _, err := r.leader()
		if err != nil {
			return err
		}
		return r.post(leader, "/v1/sharing/set", &adminapi.SharingRequest{On: true, Grace: "500ms"})
	})
	t := &tenants{long: r.startApp("long")}
	ctx, stop := context.WithCancel(context.Background())
	t.stop = stop
	r.t.Cleanup(t.stopShort)
	cfg := r.appConfig("short")
	t.running.Go(func() {
		for wait.Sleep(ctx, shortLife) {
			short, err := app.New(cfg)
			if err != nil {
				r.t.Errorf("create a short application: %v", err)
				return
			}
			// A fault may keep it from registering or unregistering. The leader then has to notice that it is gone.
			// That can take appTimeout, so stopShort interrupts neither Start nor Stop.
			if short.Start(r.t.Context()) == nil {
				wait.Sleep(ctx, shortLife)
				_ = short.Stop(r.t.Context())
			}
			short.Close()
		}
	})
	return t
}

func (t *tenants) stopShort() {
	t.stop()
	t.running.Wait()
}

func (r *runner) appConfig(name string) app.Config {
	var masters []string
	for _, m := range r.Masters() {
		masters = append(masters, m.Address())
	}
	return app.Config{
		Masters: masters, Release: sparkRelease, Host: r.Workers()[0].Host, Name: name,
		CoresPerExecutor: executorCores, MemoryMB: executorMemoryMB,
		Environment: []sparkmsg.EnvVar{{Name: "IS_EXECUTOR", Value: "yes"}},
	}
}

func (r *runner) startApp(name string) *app.App {
	a, err := app.New(r.appConfig(name))
	r.must(err)
	r.t.Cleanup(a.Close)
	r.must(a.Start(r.t.Context()))
	return a
}

// checkSharing checks that the faults have left the long application its executors, and that a newcomer gets its share.
func (r *runner) checkSharing(t *tenants) {
	t.stopShort()
	r.awaitAlone(t.long)
	r.awaitExecutors("long", t.long, allExecutors)
	last := r.startApp("last")
	r.awaitExecutors("last", last, sharedExecutors)
	r.awaitExecutors("long", t.long, sharedExecutors)
	r.must(last.Stop(r.t.Context()))
	r.awaitExecutors("long", t.long, allExecutors)
}

// awaitAlone waits until the leader has finished all other applications. One whose driver has died before this leader
// ever reached it keeps its share until its timeout (ADR 0006), because the stand-ins for executors do not exit.
func (r *runner) awaitAlone(a *app.App) {
	r.await(promiseSharing, "the end of the short applications", appTimeout+settleLimit, func() error {
		leader, _, err := r.leader()
		if err != nil {
			return err
		}
		state, err := leader.JSON()
		if err != nil {
			return err
		}
		for _, other := range state.ActiveApps {
			if other.ID != a.ID() {
				return fmt.Errorf("%s is still %s", other.ID, other.State)
			}
		}
		return nil
	})
}

// awaitExecutors waits until an application has n executors in service, both as the leader and as it sees them.
func (r *runner) awaitExecutors(name string, a *app.App, n int) {
	r.await(promiseSharing, fmt.Sprintf("%d executors of the %s application", n, name), settleLimit, func() error {
		leader, _, err := r.leader()
		if err != nil {
			return err
		}
		listed, err := leader.Executors()
		if err != nil {
			return err
		}
		atLeader := 0
		for _, e := range listed {
			if e.AppID == a.ID() && e.State == fsm.ExecutorRunning.String() {
				atLeader++
			}
		}
		atApp := 0
		for _, e := range a.Executors() {
			if e.Ended.IsZero() && !e.Stopping {
				atApp++
			}
		}
		// The application does not learn of a launch whose leader has died, because its executors never register.
		if atLeader != n || atApp > n {
			return errors.Join(fmt.Errorf("the leader lists %d and the application %d", atLeader, atApp), a.Err())
		}
		return nil
	})
}
