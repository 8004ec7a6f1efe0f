package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/go-hclog"

	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

const overcommitAwaitsUpgrade = "cores are not overcommitted until the upgrade is finalized; upgrade all masters and " +
	"run raftctl upgrade finalize"

// apiSharing returns a setting in API form, with the factor that it has in the cluster while it is on.
func apiSharing(view fsm.View, s fsm.Sharing) adminapi.SharingSetting {
	out := adminapi.SharingSetting{On: s.On, GraceMillis: s.GraceMillis}
	s.On = true
	out.Overcommit = s.Factor(view.ProtocolVersion())
	return out
}

// Sharing implements masterui.Details.
func (b *Backend) Sharing() adminapi.Sharing {
	f := b.newForecast(b.local())
	out := adminapi.Sharing{SharingSetting: apiSharing(f.view, f.view.Sharing()), Note: b.sharingNote(f.view)}
	if out.Note == "" && f.view.HadLeader() && f.view.ProtocolVersion() < fsm.OvercommitVersion {
		out.Note = overcommitAwaitsUpgrade
	}
	out.Users = sharingUsers(f)
	for d := range f.view.Drivers {
		if d.State == fsm.DriverStateRunning {
			out.DriverCores += d.Cores
			out.DriverMemoryMB += d.MemoryMB
		}
	}
	return out
}

// sharingUsers returns the value of adminapi.Sharing.Users.
func sharingUsers(f *forecast) []adminapi.SharingUser {
	byName := map[string]adminapi.SharingUser{}
	for app := range f.view.ActiveApplications {
		a := appInfo(f.view, app, f)
		u := byName[a.SharingUser]
		u.Name = a.SharingUser
		u.Cores += a.Cores
		u.MemoryMB += a.MemoryMB
		u.Executors += a.Executors
		u.ParkedExecutors += a.ParkedExecutors
		u.Apps = append(u.Apps, a)
		if a.Share != nil {
			if u.Share == nil {
				u.Share = &adminapi.Share{}
			}
			u.Share.Cores += a.Share.Cores
			u.Share.MemoryMB += a.Share.MemoryMB
		}
		byName[u.Name] = u
	}
	out := make([]adminapi.SharingUser, 0, len(byName))
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		out = append(out, byName[name])
	}
	return out
}

// PreviewSharing implements masterui.Details.
func (b *Backend) PreviewSharing(req adminapi.SharingRequest) (adminapi.SharingChange, error) {
	change, _, err := b.previewSharing(req)
	return change, err
}

// previewSharing also returns the setting that results from the request.
func (b *Backend) previewSharing(req adminapi.SharingRequest) (adminapi.SharingChange, fsm.Sharing, error) {
	f := b.newForecast(b.local())
	setting, err := requestedSharing(f.view, req)
	if err != nil {
		return adminapi.SharingChange{}, setting, err
	}
	return adminapi.SharingChange{
		SharingSetting:  apiSharing(f.view, setting),
		Changed:         setting != f.view.Sharing(),
		Reclaims:        b.reclaims(f.view, f.planWith(setting)),
		ParkedExecutors: f.view.Totals().ExecutorsParked,
		DryRun:          true,
	}, setting, nil
}

// switchSharing returns the setting after sharing is turned on or off with no further choice. Turning it on discards
// the stored grace period, which may be the default of an earlier release and not an operator's choice.
func switchSharing(s fsm.Sharing, on bool) fsm.Sharing {
	if on && !s.On {
		s.GraceMillis = fsm.GraceNever
	}
	s.On = on
	return s
}

func requestedSharing(view fsm.View, req adminapi.SharingRequest) (fsm.Sharing, error) {
	out := switchSharing(view.Sharing(), req.On)
	switch {
	case req.Overcommit == 0:
	case req.Overcommit < 0 || req.Overcommit > fsm.MaxOvercommit:
		return out, badRequest("invalid overcommit factor %d: give 1 to %d", req.Overcommit, fsm.MaxOvercommit)
	case view.ProtocolVersion() < fsm.OvercommitVersion:
		return out, badRequest("set the overcommit factor: %s", overcommitAwaitsUpgrade)
	case req.Overcommit != apiSharing(view, out).Overcommit:
		out.Overcommit = req.Overcommit
	}
	if req.Grace == "" {
		return out, nil
	}
	millis, err := adminapi.ParseGrace(req.Grace)
	if err != nil {
		return out, err
	}
	if millis > fsm.MaxGraceMillis {
		longest := adminapi.SharingSetting{GraceMillis: fsm.MaxGraceMillis}.Grace()
		return out, badRequest("invalid grace period %q: give at most %s, or never", req.Grace, longest)
	}
	out.GraceMillis = millis
	return out, nil
}

// reclaims lists those of a plan, in the order in which they would happen.
func (b *Backend) reclaims(view fsm.View, plan *outcome) []adminapi.Reclaim {
	out := []adminapi.Reclaim{}
	executorInfo := b.executorInfo(view)
	add := func(reclaims []fsm.Reclaim, kind adminapi.Reclaim) {
		for _, r := range reclaims {
			e, _ := view.Executor(r.Executor)
			kind.Executor = executorInfo(e)
			kind.AppName = nameOf(view, e.AppID)
			kind.ForID = r.For
			kind.ForName = nameOf(view, r.For)
			out = append(out, kind)
		}
	}
	add(plan.Park, adminapi.Reclaim{Action: adminapi.ReclaimPark})
	add(plan.Evict, adminapi.Reclaim{Action: adminapi.ReclaimEvict})
	add(plan.Park, adminapi.Reclaim{Action: adminapi.ReclaimEvict, Later: true})
	return out
}

// nameOf returns the name of an application or a driver.
func nameOf(view fsm.View, id string) string {
	if a, ok := view.Application(id); ok {
		return a.Name
	}
	if d, ok := view.Driver(id); ok {
		return d.Name
	}
	return ""
}

// SetSharing implements masterui.Operations.
func (b *Backend) SetSharing(ctx context.Context, req adminapi.SharingRequest) (adminapi.SharingChange, error) {
	if err := b.requireCommits(); err != nil {
		return adminapi.SharingChange{}, err
	}
	out, setting, err := b.previewSharing(req)
	if err != nil || req.DryRun {
		return out, err
	}
	out.DryRun = false
	out.Changed, err = b.cfg.Leader.SetSharing(ctx, setting)
	b.discardReading() // it holds the shares
	return out, b.operationError("set fair sharing", err)
}

// sharingNote says that spark.raftmaster.sharing disagrees with the cluster, or returns "".
func (b *Backend) sharingNote(view fsm.View) string {
	configured := b.cfg.Sharing
	if configured == nil || *configured == view.Sharing().On || !view.HadLeader() {
		return ""
	}
	actual, wanted := "on", "off"
	if *configured {
		actual, wanted = wanted, actual
	}
	return fmt.Sprintf("fair sharing is %s, because spark.raftmaster.sharing=%t applies only to a new "+
		"cluster; run raftctl sharing %s, or remove the property", actual, *configured, wanted)
}

// logSharingNote warns on the leader if the note differs from the previous one, and returns it.
func (b *Backend) logSharingNote(log hclog.Logger, previous string) string {
	if !b.cfg.Alive() {
		return previous // a standby may still be replaying earlier settings
	}
	note := b.sharingNote(b.view())
	if note != "" && note != previous {
		log.Warn("spark.raftmaster.sharing has no effect", "reason", note)
	}
	return note
}
