package backup

import (
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/spark/frame"
)

// peerAddresses returns up to adminapi.MaxRestorePeers addresses that a leader would contact after restoring v: live
// workers first, then the drivers of active applications.
func peerAddresses(v fsm.View) []string {
	var addresses []string
	add := func(a fsm.Address) bool {
		if len(addresses) == adminapi.MaxRestorePeers {
			return false
		}
		addresses = append(addresses, frame.Address{Host: a.Host, Port: int32(a.Port)}.String())
		return true
	}
	v.Workers(func(w *fsm.Worker) bool { return !w.Live() || add(w.Address) })
	v.ActiveApplications(func(a *fsm.Application) bool { return add(a.Driver) })
	return addresses
}

// RestoreResult describes the snapshot as the admin API does. The caller sets OtherCluster and DryRun.
func (i Info) RestoreResult() adminapi.RestoreResult {
	return adminapi.RestoreResult{
		Index: i.Index, Cluster: i.ClusterID, TakenMillis: i.TakenMillis, Release: i.Release,
		Snapshot: CountsOf(i.Totals), Peers: i.Peers,
	}
}

// CountsOf converts totals to the admin API's form.
func CountsOf(t fsm.Totals) adminapi.RestoreCounts {
	return adminapi.RestoreCounts{
		WorkersLive: t.Workers.Alive + t.Workers.Decommissioned, WorkersDead: t.Workers.Dead,
		AppsActive: t.AppsWaiting + t.AppsRunning, AppsCompleted: t.AppsCompleted,
		Executors:     t.ExecutorsLaunching + t.ExecutorsRunning + t.ExecutorsDecommissioned + t.ExecutorsParked,
		DriversActive: t.DriversWaiting + t.DriversRunning, DriversCompleted: t.DriversCompleted,
	}
}
