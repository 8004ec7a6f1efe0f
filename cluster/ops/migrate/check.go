package migrate

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"raftmaster/cluster/config"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/hosts"
	"raftmaster/transport/spark/sparkmsg"
)

// ErrRefused is wrapped by the error of a check that failed. The command has changed nothing.
var ErrRefused = errors.New("refused")

func refusedf(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrRefused, fmt.Errorf(format, args...))
}

// Report describes a migration before or after it has run. It holds no commands and no secrets.
type Report struct {
	DryRun  bool     `json:"dry_run"`
	Resumed bool     `json:"resumed"`
	Masters []Master `json:"masters"`
	// Target is "running" if the new masters have a leader, and "absent" if they are yet to be started. It is
	// empty on the way back.
	Target string `json:"target,omitempty"`
	// MasterURL lists the new masters. It is empty on the way back.
	MasterURL    string `json:"master_url,omitempty"`
	Workers      int    `json:"workers"`
	Applications int    `json:"applications"`
	// Executors is 0 in a plan, because only a worker's master gets its list.
	Executors      int    `json:"executors"`
	DriversRunning int    `json:"drivers_running"`
	DriversQueued  int    `json:"drivers_queued"`
	Steps          []Step `json:"steps"`
	Risks          []Risk `json:"risks"`
	// Problems lists what went wrong although the cluster has moved.
	Problems []string `json:"problems"`
}

// Master is one of Spark's masters, with its RecoveryState.
type Master struct {
	Address string `json:"address"`
	Status  string `json:"status"`
}

// Risk is something that the command cannot rule out. Code is stable; docs/operations/migrate.md lists the codes.
type Risk struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

func (r *Report) riskf(code, format string, args ...any) {
	r.Risks = append(r.Risks, Risk{code, fmt.Sprintf(format, args...)})
}

// strandedExecutor describes a risk of dynamic allocation in both directions. A driver never repeats a KillExecutors
// request that has failed, and gives that executor no more tasks (CoarseGrainedSchedulerBackend.killExecutors).
const strandedExecutor = "an idle executor that %s releases during the pause stays, unused, until you end its " +
	"process; keep the pause short"

func (r *Report) problemf(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(r.Problems, text) {
		r.Problems = append(r.Problems, text)
	}
}

// ParseMasters parses a list such as spark://a:7077,b:7077.
func ParseMasters(list string) ([]sparkmsg.Address, error) {
	parsed, err := config.ParseCluster(list)
	if err != nil {
		return nil, err
	}
	return config.RPCAddresses(parsed), nil
}

// Check examines both clusters, or loads the state file of an unfinished migration. It changes nothing. The caller must
// close the result.
func Check(ctx context.Context, cfg Config) (*Migration, error) {
	m := newMigration(cfg)
	m.Report.Target = "absent"
	m.progress("check", "examine "+config.SparkURL(cfg.From...)+" and the new masters")
	if err := m.check(ctx); err != nil {
		m.Close()
		return nil, checkError(ctx, err)
	}
	if _, err := m.snapshot(); err != nil {
		m.Close()
		return nil, checkError(ctx, err)
	}
	m.Report.MasterURL = config.SparkURL(m.state.To...)
	m.Report.Steps = m.steps()
	return m, nil
}

// checkError turns the error of a check into a refusal, unless the check was interrupted.
func checkError(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return refusedf("%w", err)
}

func (m *Migration) check(ctx context.Context) error {
	if err := m.load(); err != nil {
		return fmt.Errorf("state file %s: %w\nnext: pass another --state-file, or delete it if that migration is over",
			m.cfg.StateFile, err)
	}
	endpoint, leaderErr := m.cfg.FindLeader(ctx)
	if leaderErr == nil {
		m.Report.Target = "running"
		if m.state.Phase == phaseUploading || m.state.Phase == phaseRestored {
			imported, err := m.settleUpload(ctx, endpoint)
			if err != nil {
				return err
			}
			if imported {
				return nil
			}
		}
	}
	masters := m.conns.survey(ctx, m.cfg.From)
	if m.Report.Resumed {
		// The file may be old. A master that recovers after the stop has an even older state, and is stopped again.
		knowsMore := func(s sparkMaster) bool { return s.hasCluster() && (s.alive() || m.state.Phase == phasePlanned) }
		if !slices.ContainsFunc(masters, knowsMore) {
			return nil
		}
		masters = slices.DeleteFunc(masters, sparkMaster.gone)
	}
	m.state = state{From: m.cfg.From, To: m.cfg.To, Started: time.Now()}
	if err := m.checkMasters(masters); err != nil {
		return err
	}
	if err := m.checkTarget(ctx, leaderErr); err != nil {
		return err
	}
	if err := m.checkPeers(ctx, masters[len(masters)-1]); err != nil {
		return err
	}
	m.checkStore(ctx)
	if leaderErr != nil {
		return nil
	}
	return m.upload(ctx, endpoint, true)
}

// checkMasters requires one ALIVE master, and standbys otherwise.
func (m *Migration) checkMasters(masters []sparkMaster) error {
	var alive int
	var states []string
	for _, s := range masters {
		if s.err != nil {
			return fmt.Errorf("ask %s for its state: %w\nnext: --from must list the RPC addresses of all of Spark's "+
				"masters that are running", s.Address, s.err)
		}
		m.Report.Masters = append(m.Report.Masters, Master{s.Address.String(), s.state.Status.String()})
		states = append(states, s.Address.String()+" is "+s.state.Status.String())
		if s.state.Status != sparkmsg.MasterStandby {
			alive++
		}
	}
	if alive != 1 || !masters[len(masters)-1].alive() {
		return fmt.Errorf("one master must be ALIVE and the others STANDBY, but %s\nnext: list the masters of one "+
			"cluster, each once, and wait for the end of a failover", strings.Join(states, ", "))
	}
	m.Report.riskf("restart", "a Spark master that restarts, or that --from omits, takes the workers back, and a "+
		"service manager such as systemd can also stop the workers; first follow %s", serviceManagerDoc)
	return nil
}

// checkTarget finds the addresses of the new masters. They may lack a leader only if they wait for Spark's ports or the
// operator has named them; a mistyped endpoint must not stop a cluster's masters.
func (m *Migration) checkTarget(ctx context.Context, leaderErr error) error {
	if err := m.findTarget(ctx); err != nil {
		return err
	}
	if len(m.state.To) == 2 {
		m.Report.riskf("two_masters", "the new list is %s, and %s; migrate to three, or afterwards %s",
			config.SparkURL(m.state.To...), adminapi.TwoMasters, adminapi.TwoMastersAdvice)
	}
	added := without(m.state.To, m.cfg.From)
	keepsNoAddress := len(added) == len(m.state.To)
	if keepsNoAddress {
		m.Report.riskf("new_addresses", "workers and clients that restart use their old master list, which lacks %s; "+
			"update their configuration", config.SparkURL(added...))
	}
	if leaderErr == nil {
		return nil
	}
	if m.cfg.To == nil && keepsNoAddress {
		return fmt.Errorf("%w\nnext: start the new masters with --await-restore; to start them later, pass --to",
			leaderErr)
	}
	m.Report.riskf("target_absent", "the new masters and their token are unchecked; nothing is scheduled until you "+
		"start them when asked")
	return nil
}

// findTarget sets the addresses of the new masters. One that runs reports them. Without one, and without Config.To,
// they follow from the endpoints if any of those is on a machine of Spark's masters.
func (m *Migration) findTarget(ctx context.Context) error {
	from := m.cfg.From
	statuses := m.cfg.Client.Statuses(ctx)
	var others []sparkmsg.Address // for the endpoints at which none of Spark's masters runs
	for _, r := range statuses {
		if adminapi.ErrorCode(r.Err) != "" {
			return fmt.Errorf("%s: %w", r.Endpoint, r.Err)
		}
		if r.Err == nil {
			to, err := ParseMasters(r.Value.ClusterURL)
			if err != nil {
				return err
			}
			m.state.To = to
			continue
		}
		u, err := url.Parse(r.Endpoint)
		if err != nil {
			return err
		}
		host := hosts.Bracketed(u.Hostname())
		isSparkHost := slices.ContainsFunc(from, func(a sparkmsg.Address) bool { return a.Host == host })
		if !isSparkHost && !errors.Is(r.Err, adminapi.ErrNotMaster) {
			others = append(others, sparkmsg.Address{Host: host, Port: from[0].Port})
		}
	}
	if m.state.To != nil || len(others) == len(statuses) {
		return nil
	}
	m.state.To = slices.Concat(from, slices.Compact(others))
	if len(m.state.To) < len(statuses) {
		return errors.New("several endpoints share a host\nnext: list the new masters in --to")
	}
	return nil
}

// checkPeers builds the import on trial, and requires that its workers and applications respond.
func (m *Migration) checkPeers(ctx context.Context, s sparkMaster) error {
	pages := readPages(ctx, m.cfg.HTTP, m.cfg.SparkUI, s.state)
	if pages.err != nil {
		m.Report.riskf("web_ui", "Spark's web UI cannot be read (%v; see --from-ui): applications with dynamic "+
			"allocation keep their number of executors until they request another, and decommissioned workers count "+
			"as alive", pages.err)
	}
	m.excluded = map[string]bool{}
	placed, err := m.conns.driverWorkers(ctx, s)
	if err != nil {
		return err
	}
	m.checkDriverMasters(s.state.ActiveDrivers, placed)
	if err := m.convert(s.state, pages, placed); err != nil {
		return err
	}
	for _, a := range m.state.Import.Applications {
		if a.InitialExecutorLimit != nil {
			m.Report.riskf("dynamic_allocation", strandedExecutor, a.ID)
		}
	}
	return requireResponses(append(m.checkWorkers(ctx, pages), m.checkApps(ctx, s)...))
}

// checkWorkers checks that the workers respond. Without the web UI, one whose port is closed is taken to be DEAD,
// unless no worker responds.
func (m *Migration) checkWorkers(ctx context.Context, pages sparkPages) []error {
	workers := m.workers()
	im := &m.state.Import
	errs := m.conns.checkEndpoints(ctx, workers, workerEndpoint)
	for i, w := range workers {
		hasDriver := slices.ContainsFunc(im.Drivers, func(d fsm.ImportedDriver) bool { return d.WorkerID == w.ID })
		seemsDead := isGone(errs[i]) && pages.workerStates[w.ID] == "" && !hasDriver
		if seemsDead && slices.Contains(errs, nil) {
			m.excluded[w.ID] = true
			errs[i] = nil
			m.Report.riskf("worker_gone", "worker %s refuses connections at %s and is left out", w.ID, w.Address)
		}
	}
	im.Workers = slices.DeleteFunc(im.Workers, func(w fsm.ImportedWorker) bool { return m.excluded[w.ID] })
	return errs
}

// checkApps checks that the drivers of the applications respond, and ignores those that have just ended.
func (m *Migration) checkApps(ctx context.Context, s sparkMaster) []error {
	apps := m.apps()
	errs := m.conns.checkEndpoints(ctx, apps, appEndpoint)
	if now := m.conns.masterState(ctx, s.Address); now.err == nil {
		s = now
	}
	for i, p := range apps {
		if !slices.ContainsFunc(s.state.ActiveApps, func(a sparkmsg.ApplicationInfo) bool { return a.ID == p.ID }) {
			errs[i] = nil
		}
	}
	return errs
}

// checkDriverMasters warns about supervised drivers that do not know all new masters. A worker restarts such a driver
// from its own copy of the command, which no master can change.
func (m *Migration) checkDriverMasters(drivers []sparkmsg.DriverInfo, placed map[string]string) {
	for _, d := range drivers {
		if !d.Desc.Supervise || placed[d.ID] == "" {
			continue
		}
		for _, option := range d.Desc.Command.JavaOpts {
			list, ok := strings.CutPrefix(option, "-Dspark.master=")
			if !ok {
				continue
			}
			known, _ := ParseMasters(list) // An invalid list names no master.
			if missing := without(m.state.To, known); len(missing) > 0 {
				m.Report.riskf("driver_masters", "the master list of driver %s lacks %s; if its worker restarts it "+
					"while that master leads, it can register only through a master with --forward",
					d.ID, config.SparkURL(missing...))
			}
		}
	}
}

// checkStore adopts the configured store if it holds this cluster. Any other may belong to another cluster.
func (m *Migration) checkStore(ctx context.Context) {
	m.state.Store = m.cfg.Store
	if m.state.Store == (Store{}) && len(m.cfg.From) == 1 { // A single master needs no recovery mode.
		return
	}
	if err := m.requireOurStore(ctx); err != nil {
		m.state.Store = Store{}
		m.Report.riskf("store", "%v. If Spark's master has a recovery mode, pass --zookeeper or --recovery-dir, or "+
			"remove the store yourself afterwards; until then a master that restarts, or a standby that --from omits, "+
			"takes the workers back", err)
	}
}

func (m *Migration) requireOurStore(ctx context.Context) error {
	if m.state.Store == (Store{}) {
		return errors.New("no recovery store is configured here")
	}
	return m.withStore(ctx, func(store sparkStore) error {
		keys, err := store.keys()
		if err != nil {
			return err
		}
		isStored := func(w fsm.ImportedWorker) bool { return slices.Contains(keys, sparkmsg.WorkerKeyPrefix+w.ID) }
		isRocksDB := slices.Contains(keys, "CURRENT") // it shows only its files
		if !isRocksDB && !slices.ContainsFunc(m.state.Import.Workers, isStored) {
			return fmt.Errorf("%s does not hold this cluster", store)
		}
		return nil
	})
}
