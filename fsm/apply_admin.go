package fsm

import (
	"fmt"
	"slices"
)

// leaderElected records the election, adopts the new leader's settings and ends a handover.
func (t *tx) leaderElected(c LeaderElected) (any, error) {
	if err := checkElection(c); err != nil {
		return nil, invalid(c, "%w", err)
	}
	t.dropStaged() // the leader that staged the chunks can no longer commit them
	g := t.editGlobals()
	g.Settings = c.Settings
	g.HandedOver = false
	if len(g.Leaders) == 0 && g.Sharing == (Sharing{}) { // a restore can precede the first election
		g.Sharing = c.Sharing
	}
	g.Leaders = append(slices.Clone(g.Leaders), LeaderRecord{Term: t.term, Index: t.index, NodeID: c.NodeID,
		AtMillis: t.meta.NowMillis, Reason: c.Reason, LeaderlessMillis: c.LeaderlessMillis})
	if over := len(g.Leaders) - min(max(c.Settings.LeaderHistory, 1), maxLeaders); over > 0 {
		g.Leaders = slices.Clone(g.Leaders[over:])
	}
	t.clampBackoffs()
	return nil, nil
}

func checkElection(c LeaderElected) error {
	if err := checkID("node id", c.NodeID); err != nil {
		return err
	}
	if err := checkText("reason", c.Reason); err != nil {
		return err
	}
	if err := c.Sharing.check(); err != nil {
		return err
	}
	s := c.Settings
	if err := checkAmount("retained applications", s.RetainedApplications); err != nil {
		return err
	}
	if err := checkAmount("retained drivers", s.RetainedDrivers); err != nil {
		return err
	}
	if err := checkAmount("retained executors", s.RetainedExecutors); err != nil {
		return err
	}
	if err := checkAmount("leader history", s.LeaderHistory); err != nil {
		return err
	}
	if err := checkDelay(s.DriverRelaunchDelayMillis); err != nil {
		return err
	}
	if s.MaxStateBytes < 0 {
		return fmt.Errorf("budget of %d bytes is out of range", s.MaxStateBytes)
	}
	return nil
}

// HandOver records that Spark's own master has the cluster (ADR 0044). The masters then stay in STANDBY, also after a
// restart, until an operator cancels the handover and a leader commits LeaderElected. Value: nil.
type HandOver struct {
	Meta
}

func (t *tx) handOver(HandOver) (any, error) {
	t.editGlobals().HandedOver = true
	return nil, nil
}

// HandedOver reports whether a HandOver has been applied since the last LeaderElected.
func (v View) HandedOver() bool { return v.state().globals.HandedOver }

func (t *tx) checkDigest(CheckDigest) (any, error) {
	return DigestReport{Index: t.index, Digest: t.digest.digest()}, nil
}

// MaxRelaunchDelayMillis bounds Settings.DriverRelaunchDelayMillis (one day). A LeaderElected with a longer delay is
// rejected.
const MaxRelaunchDelayMillis = 24 * 60 * 60 * 1000

func checkDelay(millis int64) error {
	if millis < 0 || millis > MaxRelaunchDelayMillis {
		return fmt.Errorf("relaunch delay of %d ms is out of range", millis)
	}
	return nil
}

// clampBackoffs shortens back-offs that exceed the longest possible one. They occur when the previous leader's clock
// was ahead of the new leader's.
func (t *tx) clampBackoffs() {
	now := t.meta.NowMillis
	for _, d := range t.listDrivers(&t.tables.driverQueue, anyKey) {
		if latest := now + max(t.globals.Settings.DriverRelaunchDelayMillis,
			maxLoopDelayMillis); d.NotBeforeMillis > latest {
			changed := *d
			changed.NotBeforeMillis = latest
			t.putDriver(&changed)
		}
	}
	for _, id := range t.tables.queue.collect(anyKey) {
		if a := t.activeApp(id); a != nil && a.NotBeforeMillis > now+maxLoopDelayMillis {
			t.editApp(id).NotBeforeMillis = now + maxLoopDelayMillis
		}
	}
}
