package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// sparkDefaultMemoryMB is the executor memory of an application that specifies none (ApplicationInfo.scala).
const sparkDefaultMemoryMB = 1024

func (t *tx) registerApplication(c RegisterApplication) (any, error) {
	profile, err := checkApplication(c)
	if err != nil {
		return nil, invalid(c, "%w", err)
	}
	result := RegisterApplicationResult{Outcome: AppRegistered}
	if oldID, held := t.tables.appByDriver.get(addressKey(c.Driver)); held {
		if old := t.app(oldID); c.KeepID || !old.Confirmed {
			if c.WireVersions != 0 {
				t.editApp(oldID).WireVersions = c.WireVersions
			}
			return RegisterApplicationResult{AppID: oldID, Outcome: AppRepeated}, nil
		}
		// No ApplicationRemoved is sent: it would reach the new driver, which would then exit.
		state := AppFailed
		if c.HolderUnseen {
			state = AppUnknown
		}
		t.finishApp(oldID, state, "replaced by a new driver at the same address", false)
		result.Outcome = AppReplaced
		result.OldAppID = oldID
	}
	a := newApplication(c, profile)
	if err := t.nameApplication(a, c); err != nil {
		return nil, invalid(c, "%w", err)
	}
	if w := applicationWeight(a); w > MaxEntityBytes {
		return nil, tooLarge(c, "the application", w)
	}
	a.updateState()
	t.putApp(a.ID, a)
	t.record(Event{Kind: EventApp, Subject: a.ID, Message: "registered", Remote: a.Source})
	result.AppID = a.ID
	return result, nil
}

// checkApplication validates a registration and returns its normalized default profile.
func checkApplication(c RegisterApplication) (Profile, error) {
	profile, err := normalProfile(c.DefaultProfile, Profile{MemoryMB: sparkDefaultMemoryMB})
	if err != nil {
		return Profile{}, err
	}
	if profile.ID != DefaultProfileID {
		return Profile{}, fmt.Errorf("default profile has id %d", profile.ID)
	}
	if err := checkPayload(c.Payload); err != nil {
		return Profile{}, err
	}
	if err := checkStamp(c.Stamp); err != nil {
		return Profile{}, err
	}
	if err := checkText("name", c.Name); err != nil {
		return Profile{}, err
	}
	if err := checkText("user", c.User); err != nil {
		return Profile{}, err
	}
	if err := checkText("submitter", c.Submitter); err != nil {
		return Profile{}, err
	}
	if err := checkURL("UI URL", c.UIURL); err != nil {
		return Profile{}, err
	}
	if err := checkAddress("driver", c.Driver); err != nil {
		return Profile{}, err
	}
	return profile, nil
}

// checkStamp accepts yyyyMMddHHmmss. The stamp becomes part of ids and directory names.
func checkStamp(stamp string) error {
	if len(stamp) != len("yyyyMMddHHmmss") || strings.Trim(stamp, "0123456789") != "" {
		return fmt.Errorf("stamp %q is not in the form yyyyMMddHHmmss", truncate(stamp))
	}
	return nil
}

func checkPayload(payload []byte) error {
	if len(payload) > MaxPayloadBytes {
		return fmt.Errorf("payload has %d bytes, the limit is %d", len(payload), MaxPayloadBytes)
	}
	return nil
}

// nameApplication assigns the application's number and id, following Spark's id settings (B-201, B-202). Unlike in
// Spark, the counter is replicated and no two known applications share an id (G-06, G-07).
func (t *tx) nameApplication(a *Application, c RegisterApplication) error {
	number := t.globals.NextAppNumber
	id := ""
	if c.NameAsID {
		id = nameAsID(c.Name)
	}
	if id == "" {
		shown := number
		if c.NumberModulo > 0 {
			shown %= uint64(c.NumberModulo)
		}
		pattern := c.IDPattern
		if pattern == "" {
			pattern = DefaultAppIDPattern
		}
		var err error
		id, err = formatID(pattern, c.Stamp, shown)
		if err != nil {
			return err
		}
	}
	id, err := uniqueID(id, number, func(id string) bool { return t.app(id) != nil })
	if err != nil {
		return err
	}
	a.ID = id
	a.Number = number
	t.editGlobals().NextAppNumber++
	return nil
}

func newApplication(c RegisterApplication, profile Profile) *Application {
	target := UnlimitedExecutors
	if c.InitialExecutorLimit != nil {
		target = max(*c.InitialExecutorLimit, 0)
	}
	requested := c.DefaultCores
	if requested <= 0 {
		requested = UnlimitedCores
	}
	if c.MaxCores != nil {
		requested = max(*c.MaxCores, 0)
	}
	c.DefaultProfile = profile
	a := c.application()
	a.Profiles[0].Target = min(target, UnlimitedExecutors)
	a.RequestedCores = min(requested, UnlimitedCores)
	a.PayloadSum = payloadSum(c.Payload)
	return a
}

func (t *tx) finishApplicationCommand(c FinishApplication) (any, error) {
	if !c.State.Finished() {
		return nil, invalid(c, "%s is not a final state", c.State)
	}
	if err := checkText("reason", c.Reason); err != nil {
		return nil, invalid(c, "%w", err)
	}
	if t.activeApp(c.AppID) == nil {
		return false, nil
	}
	t.finishApp(c.AppID, c.State, c.Reason, c.State != AppFinished)
	return true, nil
}

// finishApp finishes an application (B-113). It kills its executors, including those on decommissioned workers, and
// notifies the workers on its hosts and optionally the driver. It may be called only once per command, and not by one
// that adds or deletes workers, because it reads indexes that are updated when the command ends.
func (t *tx) finishApp(id string, state AppState, reason string, notifyDriver bool) {
	t.expireHosts()
	t.trimCompleted()
	trimHistory(t, t.app(id).Source, t.completedApps, func(a *Application) string { return a.Source },
		func(a *Application) { t.deleteApplication(a.ID) })
	granted := t.app(id).CoresGranted
	for _, e := range t.executorsOfApp(id) {
		t.killExecutor(e, "application finished")
	}
	a := t.editApp(id)
	a.State = state
	a.EndMillis = t.meta.NowMillis
	a.EndReason = truncate(reason)
	a.CoresGranted = granted
	// Many completed applications are retained, so drop what only a running one needs, above all the payload.
	a.endLoop()
	a.Payload = nil
	a.PayloadSum = nil
	a.ExcludedWorkers = nil
	a.Profiles = slices.Clone(a.Profiles[:1])
	g := t.editGlobals()
	a.CompletedSeq = g.NextCompleted
	g.NextCompleted++
	t.recordEnd(EventApp, id, state.String(), reason)
	if notifyDriver {
		t.emit(ApplicationRemoved{Driver: a.Ref(), State: state})
	}
	t.emit(ApplicationFinished{AppID: id, Workers: t.tables.workersToNotify(a)})
}

// trimCompleted makes room for one more completed application. Like Spark, it drops a tenth of the limit at a time
// (B-113).
func (t *tx) trimCompleted() {
	limit := t.globals.Settings.RetainedApplications
	ids := t.tables.completed.collect(anyKey)
	if len(ids) < limit || len(ids) == 0 {
		return
	}
	drop := max(limit/10, 1, len(ids)-limit+1)
	for _, id := range ids[:min(drop, len(ids))] {
		t.deleteApplication(id)
	}
}

// completedApps returns the completed applications that this command has not deleted, oldest first.
func (t *tx) completedApps() []*Application {
	var out []*Application
	for _, id := range t.tables.completed.collect(anyKey) {
		if a := t.app(id); a != nil {
			out = append(out, a)
		}
	}
	return out
}

// deleteApplication deletes a completed application, its removed executors and its hosts.
func (t *tx) deleteApplication(id string) {
	a := t.app(id)
	for seq := a.RemovedFirst; seq < a.RemovedNext; seq++ {
		t.deleteRemoved(id, seq)
	}
	t.forgetHosts(id)
	t.putApp(id, nil)
}

func (t *tx) confirmApplication(c ConfirmApplication) (any, error) {
	a := t.activeApp(c.AppID)
	if a == nil {
		return false, nil
	}
	if !a.Confirmed {
		t.editApp(c.AppID).Confirmed = true
	}
	return true, nil
}

// setTargets updates the listed profiles and leaves the others unchanged (B-132). The first definition of a profile is
// kept (B-131).
func (t *tx) setTargets(c SetTargets) (any, error) {
	if len(c.Targets) > MaxListEntries {
		return nil, invalid(c, "%d targets, the limit is %d", len(c.Targets), MaxListEntries)
	}
	a := t.activeApp(c.AppID)
	if a == nil {
		return false, nil
	}
	defaults := a.profile(DefaultProfileID).Profile
	wanted := make([]ProfileTarget, len(c.Targets))
	for i, target := range c.Targets {
		p, err := normalProfile(target.Profile, defaults)
		if err != nil {
			return nil, invalid(c, "%w", err)
		}
		if err := checkAmount("target", target.Total); err != nil {
			return nil, invalid(c, "%w", err)
		}
		wanted[i] = ProfileTarget{Profile: p, Total: target.Total}
	}
	wantedMore := wantsExecutors(a)
	a = t.editApp(c.AppID)
	if c.DropIdleProfiles {
		t.dropIdleProfiles(a, wanted)
	}
	weight := applicationWeight(a)
	for _, target := range wanted {
		if known := a.profile(target.Profile.ID); known != nil {
			known.Target = target.Total
			continue
		}
		if c.DropIdleProfiles && target.Total == 0 {
			continue
		}
		if len(a.Profiles) >= MaxProfiles {
			return nil, invalid(c, "%w: more than %d profiles", ErrTooLarge, MaxProfiles)
		}
		weight += target.Profile.weight()
		if weight > MaxEntityBytes {
			return nil, tooLarge(c, "the application", weight)
		}
		i, _ := slices.BinarySearchFunc(a.Profiles, target.Profile.ID, func(p ProfileState, id int) int {
			return cmp.Compare(p.Profile.ID, id)
		})
		a.Profiles = slices.Insert(a.Profiles, i, ProfileState{Profile: target.Profile, Target: target.Total})
	}
	if !wantedMore && wantsExecutors(a) && t.globals.ProtocolVersion >= OvercommitVersion {
		a.RaisedAtMillis = t.meta.NowMillis
	}
	a.updateState()
	return true, nil
}

// dropIdleProfiles deletes the profiles that have no executors and, once wanted is applied, a target of zero. The
// application must be an edited copy.
func (t *tx) dropIdleProfiles(a *Application, wanted []ProfileTarget) {
	uncounted := map[int]bool{} // the profiles of decommissioned and parked executors
	if a.DecommissionedCount+a.ParkedCount > 0 {
		for _, e := range t.executorsOfApp(a.ID) {
			uncounted[e.ProfileID] = true
		}
	}
	total := make(map[int]int, len(wanted))
	for i := range wanted {
		total[wanted[i].Profile.ID] = wanted[i].Total
	}
	a.Profiles = slices.DeleteFunc(a.Profiles, func(p ProfileState) bool {
		target, named := total[p.Profile.ID]
		if !named {
			target = p.Target
		}
		return p.Profile.ID != DefaultProfileID && p.Executors == 0 && target == 0 && !uncounted[p.Profile.ID]
	})
}

func (t *tx) setRelease(c SetRelease) (any, error) {
	if err := checkURL("release", c.Release); err != nil {
		return nil, invalid(c, "%w", err)
	}
	hasWorker := c.WorkerID != ""
	hasApp := c.AppID != ""
	hasDriver := c.DriverID != ""
	switch {
	case hasWorker && !hasApp && !hasDriver:
		if t.worker(c.WorkerID) == nil {
			return false, nil
		}
		w := t.editWorker(c.WorkerID)
		w.Release = c.Release
		if c.WireVersions != 0 {
			w.WireVersions = c.WireVersions
		}
	case hasApp && !hasWorker && !hasDriver:
		if t.activeApp(c.AppID) == nil {
			return false, nil
		}
		a := t.editApp(c.AppID)
		a.Release = c.Release
		if c.WireVersions != 0 {
			a.WireVersions = c.WireVersions
		}
	case hasDriver && !hasWorker && !hasApp:
		d := t.driver(c.DriverID)
		if d == nil || d.State.Finished() {
			return false, nil
		}
		changed := *d
		changed.Release = c.Release
		if c.WireVersions != 0 {
			changed.WireVersions = c.WireVersions
		}
		t.putDriver(&changed)
	default:
		return nil, invalid(c, "exactly one of worker, application and driver must be set")
	}
	return true, nil
}

func (t *tx) clearCompleted(ClearCompleted) (any, error) {
	ids := t.tables.completed.collect(anyKey)
	for _, id := range ids {
		t.deleteApplication(id)
	}
	return len(ids) + t.deleteOldestDrivers(t.totals.DriversCompleted), nil
}
