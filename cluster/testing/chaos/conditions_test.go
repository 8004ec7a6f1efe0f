package chaos

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/testing/netns"
	"raftmaster/cluster/testing/tier"
	"raftmaster/transport/adminapi"
)

func TestConditionsAreParsedAsPrinted(t *testing.T) {
	for _, want := range append(drawConditions(1, 3), conditions{}) {
		got, err := parseConditions(want.String())
		require.NoError(t, err)
		assert.Equal(t, want, got)
	}
	for _, text := range []string{"", "sync", "rtt=5", "dns=slow", "workers=kept"} {
		c, err := parseConditions(text)
		assert.Error(t, err, "%q is parsed as %v", text, c)
	}
}

func TestLongRunCoversAllConditions(t *testing.T) {
	required := map[string]func(conditions) bool{
		"the slowest promised disks": func(c conditions) bool { return c.promised() && c.sync == promisedSync },
		"the longest promised links": func(c conditions) bool { return c.promised() && c.roundTrip == promisedRoundTrip },
		"a dead name server":         func(c conditions) bool { return c.promised() && c.dns == dnsDead },
		"lost workers":               func(c conditions) bool { return c.lostWorkers },
		"syncs of 200 ms":            func(c conditions) bool { return c.sync == 200*time.Millisecond },
		"round trips of 150 ms":      func(c conditions) bool { return c.roundTrip == 150*time.Millisecond },
	}
	for seed := range uint64(100) {
		list := drawConditions(seed, 3)
		for name, match := range required {
			assert.True(t, slices.ContainsFunc(list, match), "seed %d lacks %s: %v", seed, name, list)
		}
		faults := 0
		for _, c := range list {
			faults += faultsOfPhase(c) + maxOverlap
		}
		require.LessOrEqual(t, faults, longFaults, "seed %d needs more faults than a long run has", seed)
	}
}

// Below the long tier, a run has one phase in each cluster.
func TestDefaultRunIsHostile(t *testing.T) {
	a, b := drawConditions(defaultSeed, 3)[0], drawConditions(defaultSeed, 5)[0]
	t.Logf("the default seed gives %v and %v; it must give every condition, within the promised range", a, b)
	assert.Equal(t, promisedSync, max(a.sync, b.sync))
	assert.Equal(t, promisedRoundTrip, max(a.roundTrip, b.roundTrip))
	assert.Contains(t, []any{a.dns, b.dns}, dnsDead)
	assert.True(t, a.lostWorkers || b.lostWorkers, "no cluster loses workers")
	assert.True(t, a.promised(), "%v is outside the promised range", a)
	assert.True(t, b.promised(), "%v is outside the promised range", b)
}

func TestSyncsAreDelayed(t *testing.T) {
	tier.Need(t, tier.Smoke)
	if !available.has(canDelaySyncs) {
		t.Skip("LEFT OUT: needs the namespaces and the seccomp filter of the chaos test")
	}
	const delay = 50 * time.Millisecond
	dir := t.TempDir()
	disks.set(dir, delay)
	file, err := os.Create(filepath.Join(dir, "file"))
	require.NoError(t, err)
	defer file.Close()
	began := time.Now()
	require.NoError(t, file.Sync())
	require.NoError(t, syscall.Fdatasync(int(file.Fd())))
	assert.GreaterOrEqual(t, time.Since(began), 2*delay)
}

func TestPacketsAreDelayed(t *testing.T) {
	tier.Need(t, tier.Smoke)
	if !available.has(canDelayPackets) {
		t.Skip("LEFT OUT: needs the namespaces and the TAP devices of the chaos test")
	}
	const roundTrip = 100 * time.Millisecond
	network, err := netns.NewDelayed(1)
	require.NoError(t, err)
	network.Delay(roundTrip)
	for range 2 { // the first attempt also waits for ARP
		began := time.Now()
		_, err := net.Dial("tcp", network.Subnet+"1:1")
		assert.ErrorIs(t, err, syscall.ECONNREFUSED, "dial")
		assert.GreaterOrEqual(t, time.Since(began), roundTrip/2)
	}
	assert.NoError(t, network.Remove())
}

func TestWorkersCheck(t *testing.T) {
	before := []adminapi.Worker{{ID: "w", RegisteredMillis: 1}}
	assert.NoError(t, checkWorkersKept(before, before))
	for name, after := range map[string][]adminapi.Worker{
		"missing":         nil,
		"dead":            {{ID: "w", RegisteredMillis: 1, DiedMillis: 2}},
		"registered anew": {{ID: "w", RegisteredMillis: 3}},
	} {
		assert.Error(t, checkWorkersKept(before, after), "a worker that is %s counts as kept", name)
	}
}
