package main

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cmd/raftctl/internal/ctl"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/resolve"
)

func TestListIsOptionalEverywhere(t *testing.T) {
	t.Parallel()
	_, s := newFakeCluster(t, withWorkloads)
	for command, header := range map[string]string{
		"apps": "APPLICATION NAME", "get apps": "APPLICATION NAME", "drivers": "DRIVER ", "workers": "WORKER ",
		"executors": "APPLICATION EXECUTOR", "peers": "ADDRESS ROLE", "compat": "EXCLUDED FOR", "events": "",
	} {
		for _, verb := range []string{"", "list", "ls"} {
			s.run(command, verb).ok(header)
		}
	}
	s.run("apps list --state failed").ok("no apps match")
	s.run("executors list app-1").ok("app-1 3 RUNNING")
}

func TestChangesTakeSeveralNames(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	c.startApp("one")
	c.startApp("two")
	w1, w2 := c.startWorker().ID(), c.startWorker().ID()

	c.run("drain", w1, "nothing.invalid").expect(ctl.ExitError, `"nothing.invalid"`)
	c.run("workers --state draining").ok("no workers match")
	const drained = " (0 executors, 0 drivers) is drained"
	c.run("drain --wait", w1, w2).ok(w1+drained, w2+drained)
	undrained := decode[struct{ Results []adminapi.WorkerChange }](c.run("undrain -o json", w1, w2).ok()).Results
	require.Len(t, undrained, 2, "undrain")
	assert.Equal(t, 1, undrained[0].Changed)
	assert.Equal(t, 1, undrained[1].Changed)
	c.run("drain --dry-run", w1, w1).ok().lacks(" and drain")
	c.run("drain", w1, w1).ok(w1 + drained).lacks("already")
	c.run("compat clear", w1, w2).ok(w1, w2)

	c.run("kill app one three --yes").expect(ctl.ExitError, `"three"`)
	c.run("kill app one two").expect(ctl.ExitRefused, "(one; WAITING", "(two; WAITING")
	c.run("kill app one two --yes").ok()
	c.run("apps --state active").ok("no apps match")
}

func TestSeveralWorkersAreDecommissioned(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	s.run("decommission a b --yes").ok()
	assert.Len(t, c[0].changes, 2, "changes")
}

func TestStatusCoversWorkersAndHealthDoesNot(t *testing.T) {
	t.Parallel()
	c, s := newFakeCluster(t)
	c.edit(func(st *adminapi.Status) { st.WorkerOutage = &adminapi.WorkerOutage{Dead: 2, Total: 2} })
	s.run("status").ok("No workers: all 2 workers are dead").lacks("Healthy")
	s.run("health").ok("Healthy: 3 masters")
}

func TestNamesThatOnlyThisMachineKnows(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	id := c.startWorker().ID()
	worker := decode[adminapi.WorkerResponse](c.run("worker -o json", id)).Worker
	master, _, _ := strings.Cut(c.Masters[0].String(), ":")
	known := map[string]string{"w1": worker.Host, "m1": master, "printer": "192.0.2.1"}
	c.term.Resolver = &resolve.Resolver{Query: func(_ context.Context, host string, _ int) ([]netip.Addr, error) {
		addr, err := netip.ParseAddr(known[host])
		if err != nil {
			return nil, err
		}
		return []netip.Addr{addr}, nil
	}}
	for _, line := range []string{
		"drain w1", "undrain w1", "worker w1", "describe w1", "workers --host w1", "compat clear w1",
		"events --subject w1", fmt.Sprint("worker w1:", worker.Port),
	} {
		c.run(line).ok(id)
	}
	c.run("drain printer").expect(ctl.ExitError, `"printer"`)
	c.run("log-level --node m1").ok(master)
}
