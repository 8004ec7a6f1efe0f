package chaos

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/disk"
	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/realspark"
	"raftmaster/cluster/testing/tier"
	"raftmaster/transport/adminapi"
)

// powerScenarios are the activities that TestPowerLoss interrupts.
var powerScenarios = []struct {
	name string
	// syncs is a little more than the number of syncs that one master needs for the activity. Tier long tries each.
	syncs int
	// usual are the rounds below the long tier.
	usual []powerRound
	run   func(*powerTest, powerRound)
}{
	{"restore", 20, []powerRound{{4, false}, {14, true}}, (*powerTest).restore},
	{"snapshot", 5, []powerRound{{3, false}, {5, true}}, (*powerTest).snapshot},
	{"installed snapshot", 16, []powerRound{{10, false}}, (*powerTest).installSnapshot},
	{"first start", 36, []powerRound{{2, true}, {5, false}, {20, false}, {22, true}}, (*powerTest).firstStart},
	{"append", 4, []powerRound{{1, true}, {2, true}}, (*powerTest).appendEntries},
}

// powerRound is one power loss.
type powerRound struct {
	// sync is the number of the sync that one master is waiting for, counted from 1.
	sync int
	// all makes the other masters lose power too.
	all bool
}

// powerTest is a cluster under load, without workers.
type powerTest struct {
	*runner
	// wiped is when the data directories were last emptied. Earlier operations do not count, except those in backedUp.
	wiped    time.Time
	backup   []byte
	backedUp []operation
}

// TestPowerLoss cuts the power at chosen syncs, which random faults would rarely hit. Every master must then start and
// catch up by itself, and no acknowledged submission may be missing.
func TestPowerLoss(t *testing.T) {
	tier.Need(t, tier.CI)
	options := Options{Masters: 3, Programs: programs(t), capabilities: available, noWorkers: true}
	needCapabilities(t, canLosePower|canDelaySyncs)
	for _, scenario := range powerScenarios {
		t.Run(scenario.name, func(t *testing.T) {
			t.Parallel()
			rounds := scenario.usual
			if tier.Includes(tier.Long) {
				rounds = nil
				for i := range scenario.syncs {
					rounds = append(rounds, powerRound{i + 1, false}, powerRound{i + 1, true})
				}
			}
			p := &powerTest{runner: newRunner(t, plan{Options: options, seed: 1})}
			p.reseed()
			for _, round := range rounds {
				v := p.catch(func() {
					scenario.run(p, round)
					p.requireRecovery()
				})
				require.Nil(t, v, "round %+v: %v", round, v)
			}
			if *timeline {
				t.Logf("timeline:\n%s", strings.Join(p.timeline, "\n"))
			}
		})
	}
}

func needCapabilities(t *testing.T, needed capabilities) {
	t.Helper()
	if *loopback {
		t.Skip("LEFT OUT: needs namespaces; run without -loopback")
	}
	if !available.has(needed) {
		capability.Missing(t, "a power loss needs root, loop devices, mkfs.ext4 and nft")
	}
}

// interrupt calls start, and cuts the power when m has reached the round's sync of a file in dir. It then starts the
// masters again.
func (p *powerTest) interrupt(round powerRound, m *realspark.Master, dir string, start func()) {
	p.logf("waiting for sync %d of %s", round.sync, m.Name())
	disks.stopAt(dir, round.sync)
	start()
	p.await(promiseLiveness, fmt.Sprintf("sync %d in %s", round.sync, dir), settleLimit, func() error {
		if !disks.stopped(dir) {
			return errors.New("there were fewer")
		}
		return nil
	})
	targets := masters{m}
	if round.all {
		targets = p.Masters()
	}
	f := p.begin(p.powerLoss(targets...))
	disks.forgetStop(dir)
	p.end(f)
}

func (p *powerTest) appendEntries(round powerRound) {
	p.requireWrite(promiseLiveness, settleLimit)
	m := p.ranked()[0]
	p.interrupt(round, m, m.DataDir(), func() {})
}

// snapshot interrupts a master's own snapshot. That has four syncs, so the fifth follows a compaction of the log.
func (p *powerTest) snapshot(round powerRound) {
	m := p.target()
	p.load.hurry.Store(true)
	p.interrupt(round, m, filepath.Join(m.DataDir(), "snapshots"), func() {})
	p.load.hurry.Store(false)
}

// installSnapshot interrupts a follower that starts, receives a snapshot and discards its log.
func (p *powerTest) installSnapshot(round powerRound) {
	m := p.follower()
	killed := p.begin(p.kill(m))
	p.load.hurry.Store(true)
	p.await(promiseLiveness, "writes while "+m.Name()+" is down", settleLimit, p.logIsCompacted())
	p.load.hurry.Store(false)
	p.interrupt(round, m, m.DataDir(), func() { p.end(killed) })
}

// firstStart interrupts the forming of a cluster, on the master that forms it if the sync is even, or on another.
func (p *powerTest) firstStart(round powerRound) {
	stopped := p.wipeAll()
	m := p.Masters()[round.sync%2]
	p.interrupt(round, m, m.DataDir(), func() { p.end(stopped) })
}

// restore interrupts the leader of a new cluster while it restores a backup. Like an operator, it repeats the restore
// only if that has reported no success.
func (p *powerTest) restore(round powerRound) {
	if p.backup == nil {
		p.takeBackup()
	}
	for _, m := range p.Masters() {
		m.Args = []string{"--await-restore"}
	}
	p.end(p.wipeAll())
	var leader *realspark.Master
	// After a dry run, the leader is known. If it is deposed meanwhile, its idle disk check reaches the sync.
	p.await(promiseLiveness, "a master that can restore", settleLimit, func() (err error) {
		leader, err = p.restoreOnAny(adminapi.RestoreRequest{DryRun: true})
		return err
	})
	request := adminapi.RestoreRequest{ForceOtherCluster: true}
	result := make(chan error, 1)
	p.interrupt(round, leader, leader.DataDir(), func() {
		go func() { result <- p.restoreOn(leader, request) }()
	})
	err := <-result
	p.logf("result of the restore: %v", err)
	if err == nil {
		return
	}
	p.await(promiseLiveness, "the repeated restore", settleLimit, func() error {
		if _, _, err := p.leader(); err == nil {
			return nil // it has taken effect
		}
		_, err := p.restoreOnAny(request)
		return err
	})
}

// takeBackup saves a state that takes several log entries to restore.
func (p *powerTest) takeBackup() {
	p.addBallast()
	p.backedUp = p.load.operations()
	p.await(promiseLiveness, "a backup", settleLimit, func() error {
		leader, _, err := p.leader()
		if err != nil {
			return err
		}
		return p.api.Get(p.t.Context(), leader.WebURL(), "/v1/snapshot", &p.backup)
	})
}

func (p *powerTest) restoreOn(m *realspark.Master, request adminapi.RestoreRequest) error {
	_, err := p.api.Restore(p.t.Context(), m.WebURL(), request, bytes.NewReader(p.backup), int64(len(p.backup)))
	return err
}

// restoreOnAny returns the master that has accepted the request.
func (p *powerTest) restoreOnAny(request adminapi.RestoreRequest) (*realspark.Master, error) {
	var errs []error
	for _, m := range p.Masters() {
		err := p.restoreOn(m, request)
		if err == nil {
			return m, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

// wipeAll kills all masters and empties their data directories.
func (p *powerTest) wipeAll() *fault {
	stopped := p.begin(p.kill(p.Masters()...))
	for _, m := range p.Masters() {
		p.wipe(m)
	}
	p.wiped = time.Now()
	return stopped
}

func (p *powerTest) requireRecovery() {
	p.requireWrite(promiseLiveness, settleLimit)
	p.requireCatchUp(p.Masters()...)
	history := slices.DeleteFunc(p.load.operations(), func(op operation) bool { return op.from.Before(p.wiped) })
	drivers, _ := p.listDrivers()
	p.require(promiseConsistency, checkFinalState(append(history, p.backedUp...), drivers))
}

// If a power loss kept what was not synced, the other tests would pass without showing anything.
func TestVolumeLosesWhatWasNotSynced(t *testing.T) {
	tier.Need(t, tier.Smoke)
	needCapabilities(t, canMount)
	must := (&Cluster{t: t}).must
	v, err := newVolume(filepath.Join(t.TempDir(), "volume"))
	must(err)
	t.Cleanup(func() { must(v.close()) })
	must(os.WriteFile(filepath.Join(v.dir, "cached"), []byte("data"), 0o600))
	must(disk.WriteFile(filepath.Join(v.dir, "synced"), []byte("data"), 0o600))
	must(v.cutPower())
	must(v.remount())
	got := map[string]string{}
	for _, name := range []string{"cached", "synced"} {
		data, err := os.ReadFile(filepath.Join(v.dir, name))
		must(err)
		got[name] = string(data)
	}
	if diff := cmp.Diff(map[string]string{"cached": "", "synced": "data"}, got); diff != "" {
		t.Errorf("files after a power loss (-want +got):\n%s", diff)
	}
}
