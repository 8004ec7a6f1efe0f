package migrate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/backup"
	"raftmaster/cluster/security/redact"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/sparkmsg"
)

// export is the state of the cluster in the form in which Spark's master recovers it.
type export struct {
	Release       string            // that must read Entries, such as "Spark 3.5.9"
	Entries       map[string][]byte // by key
	Workers, Apps []Peer
	Running       map[string]string // worker IDs, by the IDs of the drivers that they are known to have started
	Totals        fsm.Totals
}

// CheckBack is like Check for handing the cluster at cfg.Client back to Spark's master, which will recover from
// cfg.Store at one of the addresses in cfg.To. Those default to the addresses of the current masters, and cfg.From must
// be empty. With cancel, the result instead undoes a handover that Spark's master has not taken up.
func CheckBack(ctx context.Context, cfg Config, cancel bool) (*Migration, error) {
	m := newMigration(cfg)
	m.progress("check", "examine the cluster and Spark's recovery store")
	if err := m.checkBack(ctx, cancel); err != nil {
		m.Close()
		return nil, checkError(ctx, err)
	}
	if cancel {
		m.Report.Steps = []Step{{"cancel", "empty Spark's recovery store and let the masters serve again", m.cancel}}
	} else {
		m.Report.Steps = m.backSteps()
	}
	return m, nil
}

func (m *Migration) checkBack(ctx context.Context, cancel bool) error {
	if err := m.load(); err != nil {
		return fmt.Errorf("state file %s: %w", m.cfg.StateFile, err)
	}
	hasFile := m.Report.Resumed
	endpoint, view, err := m.previewHandOver(ctx)
	// The masters may have made room for Spark's. If they serve again instead, the file is out of date.
	resumed := m.state.Phase != phasePlanned && (err != nil || view.HandedOver())
	if err != nil && (cancel || !resumed) {
		return err
	}
	m.Report.Resumed = resumed
	if !resumed {
		m.state = state{}
	}
	if err := m.findSpark(ctx, endpoint); err != nil {
		return err
	}
	s := m.activeSpark(ctx)
	switch {
	case s != nil && (cancel || !resumed):
		return fmt.Errorf("a master of Spark is already %s at %s", s.state.Status, s.Address)
	case cancel && !hasFile:
		return m.checkCancel(ctx, view)
	case cancel:
		return nil
	case s != nil: // A standby takes over as soon as the store is filled, perhaps before that was noted.
		m.state.Phase = phaseStoreWritten
	case m.state.Store != m.cfg.Store:
		m.state.Store = m.cfg.Store
		if m.state.Phase == phaseStoreWritten { // That was another store.
			m.state.Phase = phaseHandedOver
		}
		if err := m.withStore(ctx, requireEmpty); err != nil {
			return err
		}
	}
	if err := m.checkSparkSettings(); err != nil {
		if !resumed && !view.HandedOver() {
			return err
		}
		m.Report.riskf("spark_settings", "%v", err) // A refusal would leave the workers without a master.
	}
	if resumed {
		m.count()
		return nil
	}
	if err := m.export(view); err != nil {
		return err
	}
	m.addBackRisks(view)
	if view.HandedOver() { // It is too late to refuse.
		return nil
	}
	e := m.state.Export
	return requireResponses(append(m.conns.checkEndpoints(ctx, e.Workers, workerEndpoint),
		m.conns.checkEndpoints(ctx, e.Apps, appEndpoint)...))
}

// previewHandOver checks that the leader would accept a handover, and returns its endpoint and its state.
func (m *Migration) previewHandOver(ctx context.Context) (string, fsm.View, error) {
	endpoint, err := m.requestHandOver(ctx, adminapi.HandOverRequest{DryRun: true})
	if err != nil {
		return endpoint, fsm.View{}, err
	}
	view, err := m.download(ctx, endpoint)
	return endpoint, view, err
}

// checkCancel prepares to cancel a handover whose state file is lost. The store must not be that of another cluster.
func (m *Migration) checkCancel(ctx context.Context, view fsm.View) error {
	if !view.HandedOver() {
		return errors.New("the cluster has not been handed over")
	}
	m.state.Store = m.cfg.Store
	if m.state.Store == (Store{}) {
		return fmt.Errorf("there is no state file %s\nnext: pass the --recovery-dir or --zookeeper of the handover, "+
			"and its --to", m.cfg.StateFile)
	}
	m.Report.riskf("spark_unchecked", "without the state file, Spark's master was looked for only at %s; if it has "+
		"taken over elsewhere, the work that it has started is killed", config.SparkURL(m.state.To...))
	return m.withStore(ctx, func(store sparkStore) error {
		keys, err := store.keys()
		if err != nil {
			return err
		}
		for _, key := range keys {
			id, isWorker := strings.CutPrefix(key, sparkmsg.WorkerKeyPrefix)
			if _, known := view.Worker(id); isWorker && !known {
				return fmt.Errorf("%s contains %s, which is not of this cluster", store, key)
			}
		}
		return nil
	})
}

// findSpark decides where Spark's master is expected.
func (m *Migration) findSpark(ctx context.Context, endpoint string) error {
	if m.cfg.To != nil {
		m.state.To = m.cfg.To
	}
	if m.Report.Resumed {
		return nil
	}
	status, err := m.cfg.Client.Status(ctx, endpoint)
	if err != nil {
		return err
	}
	current, err := ParseMasters(status.ClusterURL)
	if err != nil {
		return err
	}
	if m.state.To == nil {
		m.state.To = current
	}
	if added := without(m.state.To, current); len(added) > 0 {
		m.Report.riskf("new_addresses", "workers and clients that restart need %s in their master list",
			config.SparkURL(added...))
	}
	return nil
}

func requireEmpty(store sparkStore) error {
	names, err := store.keys()
	if err != nil {
		return err
	}
	if dir, ok := store.(directory); ok {
		files, _ := os.ReadDir(string(dir)) // keys has reported any error
		for _, f := range files {
			if !f.IsDir() {
				names = append(names, f.Name())
			}
		}
	}
	if len(names) > 0 {
		return fmt.Errorf("%s is not empty: it contains %s\nnext: choose another one, or move its content aside",
			store, names[0])
	}
	return nil
}

// download returns the state of the master at endpoint.
func (m *Migration) download(ctx context.Context, endpoint string) (fsm.View, error) {
	ctx, cancel := context.WithTimeout(ctx, takeoverTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, endpoint+"/v1/snapshot", nil)
	if err != nil {
		return fsm.View{}, err
	}
	resp, err := m.cfg.Client.Do(req)
	if err != nil {
		return fsm.View{}, fmt.Errorf("read the state from %s: %w", endpoint, err)
	}
	defer resp.Body.Close()
	_, state, err := backup.Read(resp.Body)
	if err != nil {
		return fsm.View{}, fmt.Errorf("read the state from %s: %w", endpoint, err)
	}
	machine, err := fsm.Restore(bytes.NewReader(state))
	if err != nil {
		return fsm.View{}, err
	}
	return machine.View(), nil
}

// commonRelease returns the release of all workers and applications. Spark's master can read and serve only its own.
func commonRelease(view fsm.View) (name string, version sparkmsg.WireVersion, err error) {
	type process struct {
		id, release string
		versions    sparkmsg.WireVersionSet
	}
	var processes []process
	for w := range view.Workers {
		if w.Live() {
			processes = append(processes, process{w.ID, w.Release, sparkmsg.WireVersionSet(w.WireVersions)})
		}
	}
	for a := range view.ActiveApplications {
		processes = append(processes, process{a.ID, a.Release, sparkmsg.WireVersionSet(a.WireVersions)})
	}

	name = "the Spark release of the workers"
	common := sparkmsg.AllWireVersions
	lines := map[string]bool{} // such as "3.5"
	for _, p := range processes {
		if parts := strings.SplitN(p.release, ".", 3); len(parts) == 3 {
			name = "Spark " + p.release
			lines[parts[0]+"."+parts[1]] = true
			p.versions = sparkmsg.WireVersionsForNumber(p.release).Narrow(p.versions)
		}
		common = common.Intersect(p.versions)
		if common.IsEmpty() || len(lines) > 1 {
			return "", 0, fmt.Errorf("%s runs another Spark release than the rest, but Spark's master serves only "+
				"its own\nnext: compare raftctl workers and raftctl apps, and stop all but one release", p.id)
		}
	}
	if common == sparkmsg.AllWireVersions && view.Totals().DriversWaiting > 0 {
		return "", 0, errors.New("no worker shows for which Spark release to write the queued drivers; start one, " +
			"or kill them")
	}
	return name, common.Highest(), nil
}

// export converts the state of the cluster.
func (m *Migration) export(view fsm.View) error {
	release, version, err := commonRelease(view)
	if err != nil {
		return err
	}
	e := &export{Release: release, Entries: map[string][]byte{}, Running: map[string]string{}, Totals: view.Totals()}
	var entries []sparkmsg.StoreEntry
	for w := range view.Workers {
		if w.Live() {
			entries = append(entries, workerInfo(w))
			e.Workers = append(e.Workers, Peer{w.ID, rpcAddress(w.Address), sparkmsg.SetOf(version)})
		}
	}
	for a := range view.ActiveApplications {
		info, err := m.applicationInfo(a)
		if err != nil {
			return fmt.Errorf("convert %s: %w", sparkmsg.AppKeyPrefix+a.ID, err)
		}
		entries = append(entries, info)
		e.Apps = append(e.Apps, Peer{a.ID, rpcAddress(a.Driver), sparkmsg.SetOf(version)})
	}
	for d := range view.Drivers {
		if d.KillRequested { // Spark would start a supervised one again.
			continue
		}
		info, err := m.driverInfo(d, version)
		if err != nil {
			return fmt.Errorf("convert %s: %w", sparkmsg.DriverKeyPrefix+d.ID, err)
		}
		entries = append(entries, info)
		if d.Delivered {
			e.Running[d.ID] = d.WorkerID
		}
	}
	for _, entry := range entries {
		data, err := sparkmsg.EncodeEntry(entry, version)
		if err != nil {
			return fmt.Errorf("convert %s: %w", entry.Key(), err)
		}
		e.Entries[entry.Key()] = data
	}
	m.state.Export = e
	m.count()
	return nil
}

// count puts the numbers of the export into the report.
func (m *Migration) count() {
	e := m.state.Export
	m.Report.Workers = len(e.Workers)
	m.Report.Applications = len(e.Apps)
	m.Report.Executors = backup.CountsOf(e.Totals).Executors
	m.Report.DriversRunning = e.Totals.DriversRunning
	m.Report.DriversQueued = e.Totals.DriversWaiting
}

func workerInfo(w *fsm.Worker) *sparkmsg.WorkerInfo {
	info := &sparkmsg.WorkerInfo{
		ID: w.ID, Host: w.Host, Port: int32(w.Port), Cores: int32(w.Cores), Memory: int32(w.MemoryMB),
		Endpoint:     sparkmsg.EndpointRef{Name: workerEndpoint, Address: new(rpcAddress(w.Address))},
		WebUIAddress: w.WebUIURL,
	}
	for _, r := range w.Resources {
		info.Resources = append(info.Resources, sparkmsg.ResourceInformation{Name: r.Name, Addresses: r.Addresses})
	}
	return info
}

func (m *Migration) applicationInfo(a *fsm.Application) (*sparkmsg.ApplicationInfo, error) {
	desc, err := sparkmsg.ParseApplicationDescription(a.Payload)
	if err != nil {
		return nil, err
	}
	m.cfg.Redactor.RestoreApplication(desc)
	cores := int32(min(a.RequestedCores, math.MaxInt32))
	return &sparkmsg.ApplicationInfo{
		ID: a.ID, Desc: desc, StartTime: a.StartMillis, SubmitDate: time.UnixMilli(a.StartMillis),
		Driver:       sparkmsg.EndpointRef{Name: appEndpoint, Address: new(rpcAddress(a.Driver))},
		DefaultCores: cores, RequestedCores: cores,
	}, nil
}

// driverInfo encodes a description anew if it is of another release, as one from the REST gateway can be. Spark learns
// the driver's resources from its worker.
func (m *Migration) driverInfo(d *fsm.Driver, version sparkmsg.WireVersion) (*sparkmsg.DriverInfo, error) {
	desc, err := sparkmsg.ParseDriverDescription(d.Payload)
	if err != nil {
		return nil, err
	}
	m.cfg.Redactor.RestoreDriver(desc)
	versions, err := sparkmsg.PayloadWireVersions(d.Payload)
	if err != nil {
		return nil, err
	}
	if !versions.Has(version) {
		if err := desc.Bind(version); err != nil {
			return nil, err
		}
	}
	at := d.SubmittedAtMillis
	return &sparkmsg.DriverInfo{ID: d.ID, Desc: desc, StartTime: at, SubmitDate: time.UnixMilli(at)}, nil
}

// addBackRisks lists what Spark's recovery does not preserve.
func (m *Migration) addBackRisks(view fsm.View) {
	r := &m.Report
	for d := range view.WaitingDrivers {
		if d.Supervise {
			r.riskf("queued_driver", "queued driver %s gets a new ID", d.ID)
		} else {
			r.riskf("queued_driver", "queued driver %s is not supervised and ends in ERROR; submit it again", d.ID)
		}
	}
	for a := range view.ActiveApplications {
		if a.ParkedCount > 0 {
			r.riskf("parked", "the parked executors of %s are evicted, and their shuffle files and cached blocks are "+
				"lost; see docs/operations/sharing.md for the jobs that this can fail", a.ID)
		}
		if a.InitialExecutors != nil {
			r.riskf("dynamic_allocation", strandedExecutor+". The executor target returns to its initial value until "+
				"the application requests another", a.ID)
		}
	}
	for w := range view.Workers {
		if w.Live() && (w.Draining || w.Decommissioned) {
			r.riskf("drained", "worker %s is drained or decommissioned, but Spark's master will give it work", w.ID)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(m.state.Export.Entries)) {
		if redact.HasReference(m.state.Export.Entries[key]) {
			r.riskf("credentials", "%s uses a credential of the masters that is unknown here, so its next launch may "+
				"fail; pass their settings with --properties-file", key)
		}
	}
}
