package migrate

import (
	"bytes"
	"cmp"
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
		return nil, cmp.Or(ctx.Err(), refusedf("%w", err))
	}
	m.Report.Steps = m.backSteps()
	if cancel {
		m.Report.Steps = []Step{{"cancel", "empty Spark's recovery store and let the masters serve again", m.cancel}}
	}
	return m, nil
}

func (m *Migration) checkBack(ctx context.Context, cancel bool) error {
	if err := m.load(); err != nil {
		return fmt.Errorf("state file %s: %w", m.cfg.StateFile, err)
	}
	hasFile := m.Report.Resumed
	var view fsm.View
	endpoint, err := m.requestHandOver(ctx, adminapi.HandOverRequest{DryRun: true})
	if err == nil {
		view, err = m.download(ctx, endpoint)
	}
	// The masters may have made room for Spark's. If they serve again instead, the file is out of date.
	resumed := m.state.Stopped && m.state.Export != nil && (err != nil || view.HandedOver())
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
	switch s := m.activeSpark(ctx); {
	case s != nil && (cancel || !resumed):
		return fmt.Errorf("a master of Spark is already %s at %s", s.state.Status, s.Address)
	case cancel && !hasFile:
		return m.checkCancel(ctx, view)
	case cancel:
		return nil
	case s != nil: // A standby takes over as soon as the store is filled, perhaps before that was noted.
		m.state.Restored = true
	case m.state.Store != m.cfg.Store:
		m.state.Store, m.state.Restored = m.cfg.Store, false
		if err := m.withStore(ctx, requireEmpty); err != nil {
			return err
		}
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
	return requireResponses(append(m.session.probe(ctx, e.Workers, workerEndpoint),
		m.session.probe(ctx, e.Apps, appEndpoint)...))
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
		"taken over elsewhere, the work that it has started is killed", masterURL(m.state.To))
	return m.withStore(ctx, func(store sparkStore) error {
		keys, err := store.keys()
		for _, key := range keys {
			id, isWorker := strings.CutPrefix(key, "worker_")
			if _, known := view.Worker(id); isWorker && !known {
				return fmt.Errorf("%s contains %s, which is not of this cluster", store, key)
			}
		}
		return err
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
	if m.state.To == nil {
		m.state.To = current
	}
	if added := without(m.state.To, current); len(added) > 0 {
		m.Report.riskf("new_addresses", "workers and clients that restart need %s in their master list",
			masterURL(added))
	}
	return err
}

func requireEmpty(store sparkStore) error {
	names, err := store.keys()
	if dir, ok := store.(directory); ok {
		files, _ := os.ReadDir(string(dir)) // keys has reported any error
		for _, f := range files {
			if !f.IsDir() {
				names = append(names, f.Name())
			}
		}
	}
	if len(names) > 0 {
		return fmt.Errorf("%s is not empty: it contains %s\nnext: choose another one, or empty it", store, names[0])
	}
	return err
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
	versions, lines := sparkmsg.AllWireVersions, map[string]string{}
	add := func(id, release string, shown fsm.WireVersionSet) {
		own := sparkmsg.WireVersionSet(shown)
		if parts := strings.SplitN(release, ".", 3); len(parts) == 3 {
			name, lines[parts[0]+"."+parts[1]] = "Spark "+release, id
			own = sparkmsg.WireVersionsForNumber(release).Narrow(own)
		}
		versions = versions.Intersect(own)
		if err == nil && (versions.IsEmpty() || len(lines) > 1) {
			err = fmt.Errorf("%s runs another Spark release than the rest, but Spark's master serves only its own\n"+
				"next: compare raftctl workers and raftctl apps, and stop all but one release", id)
		}
	}
	for w := range view.Workers {
		if w.Live() {
			add(w.ID, w.Release, w.WireVersions)
		}
	}
	for a := range view.ActiveApplications {
		add(a.ID, a.Release, a.WireVersions)
	}
	if versions == sparkmsg.AllWireVersions && view.Totals().DriversWaiting > 0 {
		err = errors.New("no worker shows for which Spark release to write the queued drivers; start one, or kill them")
	}
	return cmp.Or(name, "the Spark release of the workers"), versions.Highest(), err
}

// export converts the state of the cluster.
func (m *Migration) export(view fsm.View) error {
	release, version, err := commonRelease(view)
	e := &export{
		Release: release, Entries: map[string][]byte{}, Running: map[string]string{},
		Totals: view.Totals(),
	}
	add := func(entry sparkmsg.StoreEntry, failed error) {
		if failed == nil && err == nil {
			e.Entries[entry.Key()], failed = sparkmsg.EncodeEntry(entry, version)
		}
		if failed != nil && err == nil {
			err = fmt.Errorf("convert %s: %w", entry.Key(), failed)
		}
	}
	for w := range view.Workers {
		if w.Live() {
			e.Workers = append(e.Workers, Peer{w.ID, rpcAddress(w.Address), sparkmsg.SetOf(version)})
			add(workerInfo(w), nil)
		}
	}
	for a := range view.ActiveApplications {
		e.Apps = append(e.Apps, Peer{a.ID, rpcAddress(a.Driver), sparkmsg.SetOf(version)})
		add(m.applicationInfo(a))
	}
	for d := range view.Drivers {
		if d.KillRequested { // Spark would start a supervised one again.
			continue
		}
		add(m.driverInfo(d, version))
		if d.Delivered {
			e.Running[d.ID] = d.WorkerID
		}
	}
	m.state.Export = e
	m.count()
	return err
}

// count puts the numbers of the export into the report.
func (m *Migration) count() {
	r, e := &m.Report, m.state.Export
	r.Workers, r.Applications, r.Executors = len(e.Workers), len(e.Apps), backup.CountsOf(e.Totals).Executors
	r.DriversRunning, r.DriversQueued = e.Totals.DriversRunning, e.Totals.DriversWaiting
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

func (m *Migration) applicationInfo(a *fsm.Application) (info *sparkmsg.ApplicationInfo, err error) {
	cores := int32(min(a.RequestedCores, math.MaxInt32))
	info = &sparkmsg.ApplicationInfo{
		ID: a.ID, StartTime: a.StartMillis, SubmitDate: time.UnixMilli(a.StartMillis),
		Driver:       sparkmsg.EndpointRef{Name: appEndpoint, Address: new(rpcAddress(a.Driver))},
		DefaultCores: cores, RequestedCores: cores,
	}
	info.Desc, err = sparkmsg.ParseApplicationDescription(a.Payload)
	if err == nil {
		m.cfg.Redactor.RestoreApplication(info.Desc)
	}
	return info, err
}

// driverInfo encodes a description anew if it is of another release, as one from the REST gateway can be. Spark learns
// the driver's resources from its worker.
func (m *Migration) driverInfo(d *fsm.Driver, version sparkmsg.WireVersion) (info *sparkmsg.DriverInfo, err error) {
	at := d.SubmittedAtMillis
	info = &sparkmsg.DriverInfo{ID: d.ID, StartTime: at, SubmitDate: time.UnixMilli(at)}
	info.Desc, err = sparkmsg.ParseDriverDescription(d.Payload)
	if err != nil {
		return info, err
	}
	m.cfg.Redactor.RestoreDriver(info.Desc)
	versions, err := sparkmsg.PayloadWireVersions(d.Payload)
	if err == nil && !versions.Has(version) {
		err = info.Desc.Bind(version)
	}
	return info, err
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
