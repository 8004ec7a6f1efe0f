package main

import (
	"context"
	"crypto/tls"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/ops/drill"
	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/web/masterui"
)

// fakeDrills implements masterui.Drills. It records injected faults as changes of its master.
type fakeDrills struct{ *fakeMaster }

func withDrills(m *fakeMaster, o *masterui.Options) { o.Drills = fakeDrills{m} }

func (d fakeDrills) DrillStatus() adminapi.DrillStatus {
	d.mu.Lock()
	defer d.mu.Unlock()
	return adminapi.DrillStatus{
		Node: d.status.Address, BootID: d.status.BootID, Lock: d.lock, Fault: d.fault,
		Supervisor: "systemd", StartCommand: "systemctl start x.service",
	}
}

func (fakeDrills) DrillState() adminapi.DrillState {
	return adminapi.DrillState{StateIndex: 40, StateDigest: "d1"}
}

func (fakeDrills) DrillLog(after uint64, _ int) adminapi.DrillLog {
	return adminapi.DrillLog{From: after, To: 40}
}

func (d fakeDrills) setLock(c *adminapi.DrillLock) (adminapi.DrillStatus, error) {
	d.mu.Lock()
	d.lock = c
	d.mu.Unlock()
	return d.DrillStatus(), nil
}

func (d fakeDrills) Lock(_ context.Context, r adminapi.DrillLockRequest) (adminapi.DrillStatus, error) {
	return d.setLock(&adminapi.DrillLock{Drill: r.Drill, By: r.By})
}

func (d fakeDrills) Release(context.Context, adminapi.DrillReleaseRequest) (adminapi.DrillStatus, error) {
	return d.setLock(nil)
}

func (d fakeDrills) Inject(_ context.Context, r adminapi.DrillFaultRequest) (adminapi.DrillStatus, error) {
	return d.DrillStatus(), d.change(r.Kind, false)
}

func TestDrillRefusals(t *testing.T) {
	t.Parallel()
	const kill = "drill kill-leader --yes --no-history --no-test-app"
	_, disabled := newFakeCluster(t)
	disabled.run(kill).expect(ctl.ExitRefused, "--enable-drills", "nothing was changed")
	disabled.run("drill status").expect(ctl.ExitUnhealthy, "--enable-drills")

	c, s := newFakeCluster(t, withDrills, withTokens(false))
	s.setenv("RAFTCTL_TOKEN", "bad-secret").run(kill).expect(ctl.ExitRefused, "token").lacks("bad-secret", `\n`)
	s.setenv("RAFTCTL_TOKEN", "").run(kill).expect(ctl.ExitRefused, "next: pass the token in --token-file")
	s.run("drill pause-leader").expect(ctl.ExitRefused, "pause a:7077 (the leader) for 5s", "--yes")
	s.run(kill, "--dry-run").ok("round 1, kill-leader: kill a:7077 (the leader)", "nothing was changed")
	r := decode[drill.Report](s.run("drill all --random --seed 9 --rounds 2 --dry-run -o json").ok())
	assert.True(t, r.DryRun, "not reported as a dry run")
	assert.EqualValues(t, 9, r.Seed)
	assert.Len(t, r.Plan, 2)
	assert.NotEmpty(t, r.Preflight)
	c.loseQuorum()
	s.run(kill).expect(ctl.ExitNoLeader, "no leader")
	c[0].expectChanges(t)
}

func TestDrillRefusalGivesItsReasonOnce(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]fakeOption{
		"disabled":         nil,
		"no token to lock": {withDrills, withTokens(false)},
		"no token to read": {withDrills, withTokens(true)},
	} {
		_, s := newFakeCluster(t, options...)
		r := s.run("drill all --yes --no-history --no-test-app").expect(ctl.ExitRefused)
		line := ctl.FirstLine(r.stderr)
		reason := line[strings.LastIndex(line, ": "):]
		require.Equal(t, 1, strings.Count(r.stdout+r.stderr, reason), "%s: %v", name, r)
	}
}

func TestDrillReportAndHistory(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t, withDrills)
	c[0].onChange = func(bool) error { c.elect(1); return nil }
	state := t.TempDir()
	s = s.setenv("XDG_STATE_HOME", state)
	// The boot ID of the fake never changes, so the killed master does not seem to return.
	s.run("drill kill-leader --yes --no-test-app --limit 4s").expect(ctl.ExitUnhealthy,
		"new leader ALIVE", "a:7077 (term 7) -> b:7077 (term 8)", "0 differences", "all masters have equal states",
		"did not recover within", "(supervisor: systemd): systemctl start x.service", "INCOMPLETE")
	for _, m := range c {
		assert.Nil(t, (fakeDrills{m}).DrillStatus().Lock)
	}
	file := filepath.Join(state, "raftmaster", "drills.jsonl")
	checkPrivate(t, file)
	s.run("drill history").ok("kill-leader", " ms incomplete")
	h := decode[struct{ Reports []drill.Report }](at(t).run("drill history -o json --history", file).ok(file))
	require.Len(t, h.Reports, 1, "history")
	assert.NotNil(t, h.Reports[0].Rounds[0].Steps.LeaderAlive)
}

func TestDrillTransferJSON(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t, withDrills)
	c[0].onChange = func(bool) error { c.elect(1); return nil }
	r := s.run("drill transfer --yes --no-history --no-test-app -o json").ok(`"outcome": "passed"`, `"compared": true`,
		`"problems": []`)
	decode[drill.Report](r)
	for _, step := range new(drill.Steps).List() {
		r.ok(`"` + step.Name + `": `)
	}
}

func TestDrillStatus(t *testing.T) {
	t.Parallel()
	c, _ := newFakeCluster(t, withDrills)
	c[2].lock = &adminapi.DrillLock{By: "ops@host", Caller: "local"}
	c[2].fault = &adminapi.DrillFault{Detail: "paused for 9s", ExpiresMillis: 9000}
	at(t, c[0].url).run("drill status").ok("a:7077 - - none", "b:7077 - - none",
		"c:7077 ops@host local paused for 9s 9s - systemd")
}

func TestCanaryErrors(t *testing.T) {
	t.Parallel()
	_, s := newFakeCluster(t)
	s.run("canary --memory 100m").expect(ctl.ExitUsage, "450 MiB")
	s.run("canary --worker unknown").expect(ctl.ExitUsage, "not found")
	s.run("canary").expect(ctl.ExitUsage, "no workers")
	at(t, deadEndpoint).run("canary").expect(ctl.ExitNoLeader, "no leader found", "next: check --endpoints")
	_, private := newFakeCluster(t, withTokens(true))
	private.run("canary").expect(ctl.ExitNoLeader, "next: pass the token")
	at(t, serve(t, &tls.Config{}, http.NotFound)).run("canary").expect(ctl.ExitNoLeader, "unknown authority",
		"--cacert")
}

func TestLoadRefusals(t *testing.T) {
	t.Parallel()
	const load = "load --masters spark://127.0.0.1:1"
	at(t).run(load).expect(ctl.ExitRefused, "Run 100 workers and 10 applications", "--yes")
	at(t).run(load, "--dry-run --phase-timeout 300ms").expect(ctl.ExitNoLeader, "no leader found")
}
