package leader

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/fsm"
	"raftmaster/transport/limit"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
)

// This file converts the state of Spark's master as a leader converts registrations and submissions (ADR 0044). It uses
// only Masters and Redactor of the Config.

// ImportState converts the workers, applications and drivers of Spark's master, and modifies their descriptions. The
// workers are registered at now. The result has no executors and no sources, and all its drivers are waiting.
func (c *Config) ImportState(state *sparkmsg.MasterStateResponse, now time.Time) (im fsm.Import, err error) {
	meta := func(t time.Time) fsm.Meta { return fsm.Meta{NowMillis: t.UnixMilli(), Stamp: t.Format(stampLayout)} }
	for _, w := range state.Workers {
		addr, err := refAddress(w.Endpoint)
		if err != nil {
			return im, fmt.Errorf("worker %s: %w", w.ID, err)
		}
		cmd := workerCommand(&sparkmsg.RegisterWorker{
			ID: w.ID, Host: w.Host, Port: w.Port, Cores: w.Cores, Memory: w.Memory, WorkerWebUIURL: w.WebUIAddress,
			Resources: w.Resources,
		}, addr, state.WireVersions)
		cmd.Meta = meta(now)
		im.Workers = append(im.Workers, fsm.ImportedWorker{RegisterWorker: cmd})
	}
	for _, a := range state.ActiveApps {
		m := encodeDescription(&sparkmsg.RegisterApplication{AppDescription: a.Desc, Driver: a.Driver}, c.Redactor)
		encoded := m.(*encodedRegistration)
		reg, err := newAppRegistration(source{versions: state.WireVersions}, encoded)
		if err != nil {
			return im, fmt.Errorf("application %s: %w", a.ID, err)
		}
		if encoded.err != nil {
			return im, fmt.Errorf("application %s: %w", a.ID, encoded.err)
		}
		cmd := reg.command(c, fsm.CurrentProtocolVersion)
		cmd.Meta = meta(time.UnixMilli(a.StartTime))
		cmd.DefaultCores = int(a.DefaultCores)
		im.Applications = append(im.Applications, fsm.ImportedApplication{RegisterApplication: cmd, ID: a.ID})
	}
	log := &logger{out: hclog.NewNullLogger(), throttle: &limit.Throttle{}}
	for _, d := range state.ActiveDrivers {
		cmd, err := c.submitCommand(DriverRequest{Desc: d.Desc, WireVersions: state.WireVersions}, log)
		if err != nil {
			return im, fmt.Errorf("driver %s: %w", d.ID, err)
		}
		cmd.Meta = meta(time.UnixMilli(d.StartTime))
		im.Drivers = append(im.Drivers, fsm.ImportedDriver{SubmitDriver: cmd, ID: d.ID})
	}
	// Spark lists them in hash order.
	slices.SortFunc(im.Applications, func(a, b fsm.ImportedApplication) int {
		return cmp.Or(cmp.Compare(a.NowMillis, b.NowMillis), cmp.Compare(a.ID, b.ID))
	})
	slices.SortFunc(im.Drivers, func(a, b fsm.ImportedDriver) int {
		return cmp.Or(cmp.Compare(a.NowMillis, b.NowMillis), cmp.Compare(a.ID, b.ID))
	})
	return im, nil
}

// ImportMessage records in im a report or state change that a worker has sent since it left Spark's master.
func (c *Config) ImportMessage(im *fsm.Import, from sparkmsg.Address, in sparkrpc.Inbound) {
	i := slices.IndexFunc(im.Workers, func(w fsm.ImportedWorker) bool { return w.Address == toFSMAddress(from) })
	if i < 0 {
		return
	}
	w := &im.Workers[i]
	switch m := in.Msg.(type) {
	case *sparkmsg.WorkerSchedulerStateResponse:
		w.WireVersions = fsm.WireVersionSet(sparkmsg.WireVersionSet(w.WireVersions).Narrow(in.WireVersions))
		for _, e := range m.ExecResponses {
			im.Executors = append(im.Executors,
				fsm.ImportedExecutor{ReportedExecutor: toReportedExecutor(e.Desc, e.Resources), WorkerID: w.ID})
		}
		for _, r := range m.DriverResponses {
			j := slices.IndexFunc(im.Drivers, func(d fsm.ImportedDriver) bool { return d.ID == r.DriverID })
			if j >= 0 {
				im.Drivers[j].WorkerID = w.ID
				im.Drivers[j].Resources = toFSMResources(r.Resources)
			}
		}
	case *sparkmsg.WorkerDecommissioning:
		w.Decommissioned = true
	case *sparkmsg.ExecutorStateChanged:
		exit := fsm.ExecutorChanged{
			AppID: m.AppID, ExecID: int(m.ExecID), WorkerID: w.ID, State: fsm.ExecutorState(m.State),
			ExitStatus: convertOptional[int](m.ExitStatus),
		}
		if m.Message != nil {
			exit.Message = new(c.redacted(*m.Message))
		}
		if m.State.Finished() {
			im.ExecutorExits = append(im.ExecutorExits, exit)
		}
	case *sparkmsg.DriverStateChanged:
		exit := fsm.DriverChanged{DriverID: m.DriverID, WorkerID: w.ID, State: fsm.DriverState(m.State)}
		if m.Exception != nil {
			exit.Exception = c.redacted(m.Exception.Error())
		}
		if m.State.Finished() {
			im.DriverExits = append(im.DriverExits, exit)
		}
	}
}
