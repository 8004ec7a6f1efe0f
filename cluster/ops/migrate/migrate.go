package migrate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/backup"
	"raftmaster/cluster/master/leader"
	"raftmaster/cluster/security/redact"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/hosts"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/wait"
)

const (
	// retryInterval is the pause between two attempts to restore.
	retryInterval = time.Second
	// takeoverTimeout is how long the workers and applications may take to follow the new leader.
	takeoverTimeout = 2 * time.Minute

	serviceManagerDoc = "docs/operations/migrate.md#under-a-service-manager"
)

// Config describes a migration from Spark's master.
type Config struct {
	// From lists Spark's masters. To lists the new masters, and is needed only if none is running yet.
	From, To []sparkmsg.Address
	Auth     sparkauth.Config
	// Redactor removes the cluster's credentials from descriptions (ADR 0041).
	Redactor *redact.Redactor
	// Store is the recovery store of Spark's master, or zero if it has none or it is unknown.
	Store Store
	// SparkProperties returns the properties of a master that sbin/start-master.sh starts on this machine with the
	// given SPARK_MASTER_OPTS. It is used on the way back, and is nil if Spark's configuration was not found.
	SparkProperties func(options string) (map[string]string, error)
	// SparkUI is the URL of the web UI of Spark's leader. If it is empty, a worker's page supplies it.
	SparkUI string
	// HTTP reads Spark's web pages.
	HTTP *http.Client
	// Client reaches the new masters, and FindLeader returns the endpoint of their Raft leader.
	Client     *adminapi.Client
	FindLeader func(context.Context) (string, error)
	// StateFile is the path of the checkpoint for resuming. It contains application and driver descriptions.
	StateFile string
	// Wait is how long the new masters may take to accept the state once Spark's have stopped. Watch is how long after
	// that stop a restart of Spark's masters is still detected.
	Wait, Watch time.Duration
	// Progress is called when a step begins, and with news while it lasts.
	Progress func(step, text string)
}

// Migration is a migration that has passed its checks, or is to be resumed.
type Migration struct {
	// Report is the plan. Run updates it.
	Report Report

	cfg   Config
	conns *connections
	state state
	// excluded holds the IDs of the workers that Spark's master still lists although they have exited. It is nil if
	// the checks were skipped, because an earlier run has stopped Spark's leader.
	excluded  map[string]bool
	stoppedAt time.Time
	silent    []Peer // the workers that have not responded to the last call
	lastLine  string
}

func newMigration(cfg Config) *Migration {
	return &Migration{
		Report: Report{Masters: []Master{}, Risks: []Risk{}, Problems: []string{}},
		cfg:    cfg, conns: newConnections(cfg.Auth), state: state{From: cfg.From},
	}
}

// Close ends the hold of the workers, if any.
func (m *Migration) Close() { m.conns.close() }

// Run performs or resumes the migration. After an error it can be resumed with the same Config. Otherwise the cluster
// has moved, and Report.Problems lists the issues that the operator must resolve.
func (m *Migration) Run(ctx context.Context) error {
	lock, err := m.lockStateFile()
	if err != nil {
		return err
	}
	if err := m.runSteps(ctx); err != nil {
		return errors.Join(err, lock.Close())
	}
	// Windows cannot remove a file that is open.
	return errors.Join(os.Remove(m.cfg.StateFile), lock.Close(), os.Remove(lock.Path()))
}

func (m *Migration) runSteps(ctx context.Context) error {
	if err := m.save(); err != nil {
		return err
	}
	for _, step := range m.Report.Steps {
		m.progress(step.Name, step.Action)
		if err := ctx.Err(); err != nil {
			return m.stepError(step, err)
		}
		if err := step.run(ctx); err != nil {
			return m.stepError(step, err)
		}
	}
	return nil
}

// stepError adds to the error of a step how to go on.
func (m *Migration) stepError(step Step, err error) error {
	next := "run the same command again at once to resume from " + m.cfg.StateFile +
		"; until then the cluster may have no master"
	if m.state.Export != nil && step.Name != "cancel" {
		next += ". To keep raftmaster, add --cancel before Spark's master starts"
	}
	return fmt.Errorf("%s: %w\nnext: %s", step.Name, err, next)
}

// Step is one step of a migration.
type Step struct {
	Name   string `json:"name"`
	Action string `json:"action"`
	run    func(context.Context) error
}

// steps returns the steps that remain. Each may be repeated.
func (m *Migration) steps() []Step {
	steps := []Step{
		{"fence", "keep Spark's standbys, if there are any, from winning an election", m.fence},
		{"stop", "stop Spark's masters at " + config.SparkURL(m.state.From...) + ", the leader last", m.stop},
		{"hold", "hold the workers and read their lists of executors and drivers", m.hold},
		{"restore", "restore the state on the masters at " + config.SparkURL(m.state.To...), m.restore},
		{"cleanup", "remove the entries of Spark's recovery store, if there is one", m.cleanup},
		{"verify", "wait until the workers and applications follow the new leader", m.verify},
	}
	if m.state.Phase == phaseRestored {
		return steps[4:]
	}
	return steps
}

func (m *Migration) progress(step, text string) {
	if m.lastLine != step+text {
		m.lastLine = step + text
		m.cfg.Progress(step, text)
	}
}

// withStore calls use with Spark's recovery store, if the checks have found this cluster in it.
func (m *Migration) withStore(ctx context.Context, use func(sparkStore) error) error {
	if m.state.Store == (Store{}) {
		return nil
	}
	store, err := m.state.Store.open(ctx)
	if err != nil {
		return err
	}
	defer store.close()
	return use(store)
}

func (m *Migration) fence(ctx context.Context) error {
	if m.state.Phase != phasePlanned {
		return nil
	}
	return m.withStore(ctx, sparkStore.fence)
}

// stop stops Spark's masters. Unless the leader was already lost to an earlier run, it takes the state from there.
func (m *Migration) stop(ctx context.Context) error {
	firstStop := m.state.Phase == phasePlanned
	var masters []sparkMaster
	for _, s := range m.conns.survey(ctx, m.sparkAddresses(ctx)) {
		if s.err == nil {
			masters = append(masters, s)
		} else if firstStop && !s.gone() {
			return fmt.Errorf("ask %s for its state: %w", s.Address, s.err)
		}
	}
	if m.leaderChanged(masters) {
		return errors.New("the leader has changed since the checks")
	}
	for _, s := range masters {
		m.announce(s)
	}
	for i, s := range masters {
		var final func(*sparkmsg.MasterStateResponse) error
		if m.leaderChecked() && i == len(masters)-1 {
			var err error
			final, err = m.prepareStop(ctx, s)
			if err != nil {
				return err
			}
		}
		if err := m.conns.stopMaster(ctx, s.Peer, final); err != nil {
			return err
		}
		m.stoppedAt = time.Now()
	}
	if firstStop { // a later phase must not be forgotten
		m.state.Phase = phaseSparkStopped
	}
	return m.save()
}

// leaderChecked reports whether this run has examined Spark's leader. Otherwise an earlier run has stopped it.
func (m *Migration) leaderChecked() bool { return m.excluded != nil }

// leaderChanged reports whether Spark's running masters, as survey orders them, differ from what the checks found.
func (m *Migration) leaderChanged(masters []sparkMaster) bool {
	if m.leaderChecked() {
		return len(masters) == 0 || !masters[len(masters)-1].alive()
	}
	return m.state.Phase == phasePlanned && slices.ContainsFunc(masters, sparkMaster.hasCluster)
}

// announce makes raftmaster's workers trust the command and the new masters, until they follow another master. Spark's
// master relays the message.
func (m *Migration) announce(s sparkMaster) {
	id := sparkmsg.MigrationPrefix + addressList(m.state.To)
	for _, w := range s.state.Workers {
		m.conns.rpc.Send(s.Address, masterEndpoint, s.Versions.Highest(),
			&sparkmsg.WorkerLatestState{ID: w.ID, DriverIDs: []string{id}})
	}
}

// prepareStop saves the leader's current state, and returns the function that saves its last one.
func (m *Migration) prepareStop(ctx context.Context, s sparkMaster) (func(*sparkmsg.MasterStateResponse) error, error) {
	pages := readPages(ctx, m.cfg.HTTP, m.cfg.SparkUI, s.state)
	s = m.conns.masterState(ctx, s.Address) // Reading the pages takes a while.
	if s.err != nil {
		return nil, s.err
	}
	placed, err := m.conns.driverWorkers(ctx, s)
	if err != nil {
		return nil, err
	}
	keep := func(state *sparkmsg.MasterStateResponse) error {
		if err := m.convert(state, pages, placed); err != nil {
			return err
		}
		return m.save()
	}
	return keep, keep(s.state)
}

// convert replaces the import with the state of Spark's leader. placed is a result of driverWorkers.
func (m *Migration) convert(state *sparkmsg.MasterStateResponse, pages sparkPages, placed map[string]string) error {
	im, err := m.converter().ImportState(state, m.state.Started)
	if err != nil {
		return err
	}
	for id, state := range pages.workerStates { // A DEAD worker can register again.
		m.excluded[id] = state == fsm.WorkerDead.String()
	}
	im.Workers = slices.DeleteFunc(im.Workers, func(w fsm.ImportedWorker) bool { return m.excluded[w.ID] })
	for i := range im.Workers {
		w := &im.Workers[i]
		w.Decommissioned = pages.workerStates[w.ID] == "DECOMMISSIONED"
		w.Source = m.source(w.Address)
	}
	for i := range im.Applications {
		a := &im.Applications[i]
		a.Target = pages.targets[a.ID]
		a.Source = m.source(a.Driver)
	}
	for i := range im.Drivers {
		im.Drivers[i].WorkerID = placed[im.Drivers[i].ID] // Spark does not record who submitted it.
	}
	if _, err := im.Snapshot(0); err != nil {
		return err
	}
	m.state.Import = im
	return nil
}

// converter lists the old and the new masters, so that a driver that names any of them is relaunched with all.
func (m *Migration) converter() *leader.Config {
	return &leader.Config{Masters: append(without(m.state.From, m.state.To), m.state.To...), Redactor: m.cfg.Redactor}
}

// source returns the IP address that is charged for a peer (ADR 0040).
func (m *Migration) source(addr fsm.Address) string {
	if conn := m.conns.rpc.Connection(rpcAddress(addr)); conn != nil {
		return conn.RemoteHost()
	}
	return hosts.Bare(addr.Host)
}

func (m *Migration) workers() (peers []Peer) {
	for _, w := range m.state.Import.Workers {
		peers = append(peers, Peer{w.ID, rpcAddress(w.Address), sparkmsg.WireVersionSet(w.WireVersions)})
	}
	return peers
}

func (m *Migration) apps() (peers []Peer) {
	for _, a := range m.state.Import.Applications {
		peers = append(peers, Peer{a.ID, rpcAddress(a.Driver), sparkmsg.WireVersionSet(a.WireVersions)})
	}
	return peers
}

// hold sends MasterChanged to the workers that do not follow the command yet, and saves all new reports.
func (m *Migration) hold(ctx context.Context) error {
	if m.state.Phase == phaseUploading {
		return nil
	}
	callCtx := ctx
	if len(m.silent) > 0 { // They have had their time.
		var cancel context.CancelFunc
		callCtx, cancel = context.WithTimeout(ctx, retryInterval)
		defer cancel()
	}
	m.silent = m.conns.hold(callCtx, m.workers())
	received := m.conns.drain()
	for _, msg := range received {
		m.converter().ImportMessage(&m.state.Import, msg.from, msg.Inbound)
	}
	if len(received) > 0 {
		if err := m.save(); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// restore keeps the workers until the new masters have the state. Spark's masters are gone, so no error is final.
func (m *Migration) restore(ctx context.Context) error {
	deadline := time.Now().Add(m.cfg.Wait)
	numbers := regexp.MustCompile(`\d+`) // Local ports, times and terms differ between attempts.
	reported := ""
	for {
		err := m.tryRestore(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case m.state.Phase == phaseRestored:
			return err
		case time.Now().After(deadline):
			return fmt.Errorf("%w after %s: %w", context.DeadlineExceeded, m.cfg.Wait, err)
		}
		if reason := numbers.ReplaceAllString(err.Error(), ""); reason != reported {
			reported = reason
			m.progress("restore", "waiting for the new masters; running jobs continue: "+err.Error()+
				"\nyou can end this command and at once run it again with other flags for the endpoints, token or "+
				"TLS: see docs/operations/migrate.md#move-a-running-cluster")
		}
		wait.Sleep(ctx, retryInterval)
	}
}

func (m *Migration) tryRestore(ctx context.Context) error {
	endpoint, leaderErr := m.cfg.FindLeader(ctx)
	if leaderErr != nil {
		// The usual advice warns against starting empty masters, which is the next step here.
		reason := strings.ReplaceAll(leaderErr.Error(), adminapi.NotFormedAdvice,
			"all masters must run, have the same --cluster and reach each other's cluster port")
		which := "any missing master"
		if errors.Is(leaderErr, adminapi.ErrNoResponse) { // the usual wait, in which a hint about ports would mislead
			reason, _, _ = strings.Cut(reason, "\nnext: ")
			which = "all"
		}
		leaderErr = fmt.Errorf("%s\nnext: start %s of %s now, with --await-restore (for start-master.sh, set "+
			"RAFTMASTER_AWAIT_RESTORE=true); use new data directories only for their first start in this migration",
			reason, which, config.SparkURL(m.state.To...))
	}
	if m.state.Phase == phaseUploading {
		if leaderErr != nil {
			return leaderErr
		}
		imported, err := m.settleUpload(ctx, endpoint)
		if err != nil {
			return err
		}
		if imported {
			return m.save()
		}
	}
	m.stopReturned(ctx, "restore")
	if err := m.hold(ctx); err != nil {
		return err
	}
	if leaderErr != nil { // Only now, because the workers must be held while there is no leader.
		return leaderErr
	}
	if err := m.enter(phaseUploading); err != nil {
		return err
	}
	if err := m.upload(ctx, endpoint, false); err != nil {
		return err
	}
	for _, w := range m.silent {
		m.Report.problemf("worker %s did not respond; its executors are killed if it returns", w.ID)
	}
	return m.enter(phaseRestored)
}

// settleUpload reports whether the leader at endpoint has the import, and so ends phaseUploading.
func (m *Migration) settleUpload(ctx context.Context, endpoint string) (imported bool, err error) {
	var r adminapi.WorkersResponse
	if err := m.cfg.Client.Get(ctx, endpoint, "/v1/workers", &r); err != nil {
		return false, err
	}
	imported = slices.ContainsFunc(r.Workers, func(w adminapi.Worker) bool {
		return w.RegisteredMillis == m.state.Started.UnixMilli()
	})
	if imported {
		m.state.Phase = phaseRestored
	} else if m.state.Phase == phaseUploading {
		m.state.Phase = phaseSparkStopped
	}
	return imported, nil
}

// snapshot builds the import, and counts its contents in the report.
func (m *Migration) snapshot() (fsm.Snapshot, error) {
	snapshot, err := m.state.Import.Snapshot(time.Now().UnixMilli())
	if err != nil {
		return snapshot, err
	}
	totals := snapshot.View().Totals()
	counts := backup.CountsOf(totals)
	m.Report.Workers = counts.WorkersLive
	m.Report.Applications = counts.AppsActive
	m.Report.Executors = counts.Executors
	// Before its worker has listed them, a driver's resources are unknown, and the snapshot does not count it.
	im := &m.state.Import
	m.Report.DriversRunning = max(len(im.Drivers)-len(im.DriverExits)-totals.DriversWaiting, 0)
	m.Report.DriversQueued = totals.DriversWaiting
	return snapshot, nil
}

// upload sends a snapshot of the import to the leader.
func (m *Migration) upload(ctx context.Context, endpoint string, dryRun bool) error {
	snapshot, err := m.snapshot()
	if err != nil {
		return err
	}
	var file bytes.Buffer
	header := backup.Header{ClusterID: config.SparkURL(m.state.From...), TakenMillis: m.state.Started.UnixMilli()}
	size, err := backup.Write(&file, header, snapshot)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, takeoverTimeout)
	defer cancel()
	req := adminapi.RestoreRequest{DryRun: dryRun, ForceOtherCluster: true}
	if _, err := m.cfg.Client.Restore(ctx, endpoint, req, &file, size); err != nil {
		return fmt.Errorf("restore at %s: %w", endpoint, err)
	}
	return nil
}

// sparkAddresses returns the addresses of Spark's masters that no new master has taken.
func (m *Migration) sparkAddresses(ctx context.Context) []sparkmsg.Address {
	addrs := slices.Clone(m.state.From)
	for _, r := range m.cfg.Client.Statuses(ctx) {
		addrs = slices.DeleteFunc(addrs, func(a sparkmsg.Address) bool { return a.String() == r.Value.Address })
	}
	return addrs
}

// stopReturned stops those of Spark's masters that have been restarted. One that has its store has called the workers,
// so the next hold calls them again.
func (m *Migration) stopReturned(ctx context.Context, step string) {
	for _, s := range m.conns.survey(ctx, m.sparkAddresses(ctx)) {
		if s.err != nil {
			continue
		}
		text := "Spark's master at " + s.Address.String() + " was restarted; keep it from returning (see " +
			serviceManagerDoc + ")"
		if m.state.Phase == phaseRestored && len(s.state.Workers) > 0 {
			text += ", then run raftctl transfer-leadership at once, because it has called the workers"
		}
		m.progress(step, text)
		m.Report.problemf("%s", text)
		m.announce(s)
		if err := m.conns.stopMaster(ctx, s.Peer, nil); err != nil {
			m.Report.problemf("%v", err)
		}
		m.conns.forgetHolds()
	}
}

func (m *Migration) cleanup(ctx context.Context) error {
	if err := m.withStore(ctx, sparkStore.clear); err != nil {
		m.Report.problemf("%v; remove Spark's recovery state yourself", err)
	}
	return ctx.Err()
}

// addressList returns a:7077,b:7077.
func addressList(addrs []sparkmsg.Address) string {
	return strings.TrimPrefix(config.SparkURL(addrs...), "spark://")
}

// without returns the addresses of all that are not in removed.
func without(all, removed []sparkmsg.Address) []sparkmsg.Address {
	return slices.DeleteFunc(slices.Clone(all), func(a sparkmsg.Address) bool { return slices.Contains(removed, a) })
}

func rpcAddress(a fsm.Address) sparkmsg.Address {
	return sparkmsg.Address{Host: a.Host, Port: int32(a.Port)}
}
