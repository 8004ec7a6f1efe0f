package drills

import (
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

// DrillState implements masterui.Drills. It omits finished applications and drivers, which cannot change.
func (b *Backend) DrillState() adminapi.DrillState {
	view := b.cfg.Node.View()
	st := adminapi.DrillState{StateIndex: view.Index(), StateDigest: view.Digest().String()}
	st.NextApp, st.NextDriver = view.Counters()
	for w := range view.Workers {
		st.Workers = append(st.Workers, adminapi.DrillWorker{
			ID: w.ID, Address: w.HostPort(), State: w.State.String(), Cores: w.Cores, CoresUsed: w.CoresUsed,
			MemoryMB: w.MemoryMB, MemoryUsedMB: w.MemoryUsedMB, Decommissioned: w.Decommissioned, Draining: w.Draining,
		})
	}
	for a := range view.ActiveApplications {
		app := adminapi.DrillApp{
			ID: a.ID, Number: a.Number, Name: a.Name, State: a.State.String(), Driver: a.Driver.String(),
			Cores: a.CoresGranted, MaxCores: orUnlimited(a.RequestedCores),
			Executors: a.ExecutorCount, NextExecutor: a.NextExecutorID,
		}
		for _, p := range a.Profiles {
			app.Targets = append(app.Targets,
				adminapi.DrillTarget{Profile: p.Profile.ID, Target: orUnlimited(p.Target)})
		}
		st.Apps = append(st.Apps, app)
		view.ExecutorsOfApp(a.ID, func(e *fsm.Executor) bool {
			st.Executors = append(st.Executors, adminapi.DrillExecutor{
				AppID: e.AppID, ID: e.ID, WorkerID: e.WorkerID, State: e.State.String(),
				Cores: e.Cores, MemoryMB: e.MemoryMB, LaunchedMillis: e.LaunchedAtMillis,
			})
			return true
		})
	}
	for d := range view.Drivers {
		st.Drivers = append(st.Drivers, adminapi.DrillDriver{
			ID: d.ID, Number: d.Number, State: d.State.String(), WorkerID: d.WorkerID, Cores: d.Cores,
			MemoryMB: d.MemoryMB, Supervise: d.Supervise, KillRequested: d.KillRequested,
		})
	}
	return st
}

func orUnlimited(n int) int64 {
	if n >= fsm.UnlimitedCores {
		return adminapi.Unlimited
	}
	return int64(n)
}
