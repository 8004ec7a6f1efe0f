package migrate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/wait"
)

// backSteps returns the steps of the way back that remain. Each may be repeated.
func (m *Migration) backSteps() []Step {
	candidates := strings.ReplaceAll(addressList(m.state.To), ",", " or ")
	steps := []Step{
		{"stop", "hand the cluster over, so that the masters stay in STANDBY, and save their last state", m.handOver},
		{"hold", "hold the workers", m.holdBack},
		{"write", "write the state to Spark's recovery store", m.write},
		{"start", "wait for Spark's master at " + candidates, m.awaitSpark},
		{"verify", "wait until Spark's master has recovered the workers, applications and drivers", m.verifyBack},
	}
	if m.state.Phase != phasePlanned {
		return steps[1:]
	}
	return steps
}

// requestHandOver sends a request to the Raft leader, and returns its endpoint.
func (m *Migration) requestHandOver(ctx context.Context, req adminapi.HandOverRequest) (string, error) {
	endpoint, err := m.cfg.FindLeader(ctx)
	if err != nil {
		return "", err
	}
	return endpoint, m.cfg.Client.Post(ctx, endpoint, "/v1/hand-over", &req, &req)
}

// handOver commits the handover and downloads the state from the same master. A follower might lack the last
// acknowledged entries.
func (m *Migration) handOver(ctx context.Context) error {
	endpoint, err := m.requestHandOver(ctx, adminapi.HandOverRequest{To: addressList(m.state.To)})
	if err != nil {
		return err
	}
	view, err := m.download(ctx, endpoint)
	if err != nil {
		return err
	}
	if !view.HandedOver() {
		return errors.New("the handover was canceled")
	}
	if err := m.export(view); err != nil {
		return err
	}
	return m.enter(phaseHandedOver)
}

// holdBack does nothing if Spark's master may have read the store, because it would take the workers away from that.
func (m *Migration) holdBack(ctx context.Context) error {
	answers := func(s sparkMaster) bool { return s.err == nil }
	if m.state.Phase == phaseStoreWritten && slices.ContainsFunc(m.conns.survey(ctx, m.state.To), answers) {
		return nil
	}
	// Spark's master kills the processes of a worker that registers during its recovery. That recovery and a cancel
	// both call the workers, so they never need to register.
	m.conns.holdBeyondClose()
	for _, w := range m.conns.hold(ctx, m.state.Export.Workers) {
		m.progress("hold", "worker "+w.ID+" does not respond")
	}
	return ctx.Err()
}

func (m *Migration) write(ctx context.Context) error {
	if err := m.dropEndedDrivers(ctx); err != nil {
		return err
	}
	if m.state.Phase == phaseStoreWritten {
		return nil
	}
	return m.withStore(ctx, func(store sparkStore) error {
		if err := store.fill(m.state.Export.Entries); err != nil {
			return err
		}
		return m.enter(phaseStoreWritten)
	})
}

// dropEndedDrivers deletes the entries of drivers that have ended since the handover. Spark would start a supervised
// one again.
func (m *Migration) dropEndedDrivers(ctx context.Context) error {
	e := m.state.Export
	var ended []string
	for _, received := range m.conns.drain() {
		switch msg := received.Msg.(type) {
		case *sparkmsg.DriverStateChanged:
			if msg.State.Finished() {
				ended = append(ended, msg.DriverID)
			}
		case *sparkmsg.WorkerSchedulerStateResponse:
			for id, worker := range e.Running {
				listed := func(d sparkmsg.WorkerDriverStateResponse) bool { return d.DriverID == id }
				if worker == msg.ID && !slices.ContainsFunc(msg.DriverResponses, listed) {
					ended = append(ended, id)
				}
			}
		}
	}
	if len(ended) == 0 {
		return nil
	}
	return m.withStore(ctx, func(store sparkStore) error {
		for _, id := range ended {
			key := sparkmsg.DriverKeyPrefix + id
			if err := store.remove(key); err != nil {
				return err
			}
			delete(e.Entries, key)
			delete(e.Running, id)
		}
		return m.save()
	})
}

// activeSpark returns the master of Spark that has left STANDBY, or nil.
func (m *Migration) activeSpark(ctx context.Context) *sparkMaster {
	for _, s := range slices.Backward(m.conns.survey(ctx, m.state.To)) {
		if s.err == nil && s.state.Status != sparkmsg.MasterStandby {
			return &s
		}
	}
	return nil
}

func (m *Migration) awaitSpark(ctx context.Context) error {
	deadline := time.Now().Add(m.cfg.Wait)
	for m.activeSpark(ctx) == nil {
		m.progress("start", m.startInstructions())
		if time.Now().After(deadline) {
			return fmt.Errorf("%w after %s", context.DeadlineExceeded, m.cfg.Wait)
		}
		if !wait.Sleep(ctx, retryInterval) {
			return ctx.Err()
		}
		if err := m.dropEndedDrivers(ctx); err != nil {
			return err
		}
	}
	return nil
}

// property is a setting of Spark's master.
type property struct{ key, value string }

// recoveryProperties returns the settings with which Spark's master reads the store.
func (s Store) recoveryProperties() []property {
	const mode = "spark.deploy.recoveryMode"
	if s.ZooKeeperURL == "" {
		return []property{{mode, "FILESYSTEM"}, {"spark.deploy.recoveryDirectory", s.Dir}}
	}
	return []property{
		{mode, "ZOOKEEPER"},
		{"spark.deploy.zookeeper.url", s.ZooKeeperURL},
		{"spark.deploy.zookeeper.dir", s.zooKeeperDir()},
	}
}

// masterOptions returns recoveryProperties as a value of SPARK_MASTER_OPTS.
func (s Store) masterOptions() string {
	var options []string
	for _, p := range s.recoveryProperties() {
		options = append(options, "-D"+p.key+"="+p.value)
	}
	return strings.Join(options, " ")
}

// checkSparkSettings checks that the command of startInstructions would start a master that reads the store.
func (m *Migration) checkSparkSettings() error {
	if m.cfg.SparkProperties == nil {
		m.Report.riskf("spark_settings", "Spark's settings are unchecked, and spark-env.sh may override those for "+
			"the recovery; set SPARK_HOME or SPARK_CONF_DIR")
		return nil
	}
	got, err := m.cfg.SparkProperties(m.state.Store.masterOptions())
	if err != nil {
		return fmt.Errorf("read Spark's settings: %w", err)
	}
	for _, want := range m.state.Store.recoveryProperties() {
		if got[want.key] != want.value {
			return fmt.Errorf("spark-env.sh overrides SPARK_MASTER_OPTS, so Spark's master would start without "+
				"%s=%s and kill all executors\nnext: in that file, let the given options come last, as in "+
				`SPARK_MASTER_OPTS="-Dkey=value $SPARK_MASTER_OPTS"`, want.key, want.value)
		}
	}
	const codec = "spark.deploy.recoveryCompressionCodec"
	if got[codec] != "" && m.state.Store.ZooKeeperURL == "" { // Spark compresses only files.
		return fmt.Errorf("with %s, Spark's master could not read the store\n"+
			"next: remove it from spark-env.sh and spark-defaults.conf", codec)
	}
	return nil
}

func (m *Migration) startInstructions() string {
	s := m.state.Store
	to := m.state.To[0]
	masters := "exactly one master, as the owner of " + s.Dir
	if s.ZooKeeperURL != "" {
		masters = "its masters"
	}
	return fmt.Sprintf("the store is complete; running jobs continue\n"+
		"next: stop the raftmaster servers, and undo raftmaster install on their machines. With %s, start %s:\n"+
		"  SPARK_MASTER_OPTS=%s $SPARK_HOME/sbin/start-master.sh --host %s --port %d\n"+
		"Keep these settings, do not override them in spark-env.sh, and set no spark.deploy.recoveryCompressionCodec.",
		m.state.Export.Release, masters, adminapi.ShellQuote(s.masterOptions()), adminapi.ShellQuote(to.Host), to.Port)
}

func (m *Migration) verifyBack(ctx context.Context) error {
	var s *sparkMaster
	recovered := wait.Until(ctx, m.cfg.Wait, pollInterval, func() bool {
		s = m.activeSpark(ctx)
		return s != nil && s.alive()
	})
	if !recovered {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return fmt.Errorf("%w after %s", context.DeadlineExceeded, m.cfg.Wait)
	}
	m.Report.Masters = []Master{{s.Address.String(), s.state.Status.String()}}
	return m.compare(ctx, s.state)
}

// compare reports the processes that are running but that Spark's master has not recovered. Its state includes the
// workers that it has given up, but its store does not.
func (m *Migration) compare(ctx context.Context, state *sparkmsg.MasterStateResponse) error {
	if err := m.dropEndedDrivers(ctx); err != nil {
		return err
	}
	e := m.state.Export
	known := map[string]bool{}
	err := m.withStore(ctx, func(store sparkStore) error {
		keys, err := store.keys()
		if err != nil {
			return err
		}
		for _, w := range state.Workers {
			known[w.ID] = slices.Contains(keys, w.Key())
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, a := range state.ActiveApps {
		known[a.ID] = true
	}
	for _, d := range state.ActiveDrivers {
		known[d.ID] = true
	}
	missing := slices.DeleteFunc(slices.Collect(maps.Keys(e.Running)), func(id string) bool { return known[id] })
	for endpoint, peers := range map[string][]Peer{workerEndpoint: e.Workers, appEndpoint: e.Apps} {
		peers = slices.DeleteFunc(slices.Clone(peers), func(p Peer) bool { return known[p.ID] })
		for i, err := range m.conns.checkEndpoints(ctx, peers, endpoint) {
			if !isGone(err) {
				missing = append(missing, peers[i].ID)
			}
		}
	}
	slices.Sort(missing)
	if len(missing) > 0 {
		m.Report.problemf("Spark's master has not recovered %s; check its recovery settings and its log",
			strings.Join(missing, ", "))
	}
	return nil
}

// cancel empties the store before the masters serve again, so that Spark's master cannot take the workers later.
func (m *Migration) cancel(ctx context.Context) error {
	err := m.withStore(ctx, func(store sparkStore) error { return errors.Join(store.fence(), store.clear()) })
	if err != nil {
		return err
	}
	_, err = m.requestHandOver(ctx, adminapi.HandOverRequest{Cancel: true})
	return err
}
