package chaos

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"raftmaster/cluster/testing/netns"
	"raftmaster/transport/adminapi"
)

func TestConditionsAreParsedAsPrinted(t *testing.T) {
	for _, want := range append(drawConditions(1, 3), conditions{}) {
		if got, err := parseConditions(want.String()); got != want || err != nil {
			t.Errorf("%v is parsed as %v, %v", want, got, err)
		}
	}
	for _, text := range []string{"", "sync", "rtt=5", "dns=slow", "workers=kept"} {
		if c, err := parseConditions(text); err == nil {
			t.Errorf("%q is parsed as %v, want an error", text, c)
		}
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
			if !slices.ContainsFunc(list, match) {
				t.Errorf("seed %d lacks %s: %v", seed, name, list)
			}
		}
		faults := 0
		for _, c := range list {
			faults += faultsOfPhase(c) + maxOverlap
		}
		if faults > longFaults {
			t.Fatalf("seed %d needs up to %d faults, but a long run has %d", seed, faults, longFaults)
		}
	}
}

// A default run has one phase in each cluster.
func TestDefaultRunIsHostile(t *testing.T) {
	a, b := drawConditions(defaultSeed, 3)[0], drawConditions(defaultSeed, 5)[0]
	slow := max(a.sync, b.sync) == promisedSync && max(a.roundTrip, b.roundTrip) == promisedRoundTrip
	broken := (a.dns == dnsDead || b.dns == dnsDead) && (a.lostWorkers || b.lostWorkers)
	if !slow || !broken || !a.promised() || !b.promised() {
		t.Errorf("the default seed gives %v and %v; choose one with every condition, within the promised range", a, b)
	}
}

func TestSyncsAreDelayed(t *testing.T) {
	if !available.has(canDelaySyncs) {
		t.Skip("LEFT OUT: needs the namespaces and the seccomp filter of the chaos test")
	}
	const delay = 50 * time.Millisecond
	dir := t.TempDir()
	disks.set(dir, delay)
	file, err := os.Create(filepath.Join(dir, "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	began := time.Now()
	if err := errors.Join(file.Sync(), syscall.Fdatasync(int(file.Fd()))); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); took < 2*delay {
		t.Errorf("two syncs took %v, want at least %v", took, 2*delay)
	}
}

func TestPacketsAreDelayed(t *testing.T) {
	if !available.has(canDelayPackets) {
		t.Skip("LEFT OUT: needs the namespaces and the TAP devices of the chaos test")
	}
	const roundTrip = 100 * time.Millisecond
	network, err := netns.NewDelayed(1)
	if err != nil {
		t.Fatal(err)
	}
	network.Delay(roundTrip)
	for range 2 { // the first attempt also waits for ARP
		began := time.Now()
		if _, err := net.Dial("tcp", network.Subnet+"1:1"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial: %v, want a refusal", err)
		}
		if took := time.Since(began); took < roundTrip/2 {
			t.Errorf("the refusal took %v, want at least %v", took, roundTrip/2)
		}
	}
	if err := network.Remove(); err != nil {
		t.Error(err)
	}
}

func TestWorkersCheck(t *testing.T) {
	before := []adminapi.Worker{{ID: "w", RegisteredMillis: 1}}
	if err := checkWorkersKept(before, before); err != nil {
		t.Error(err)
	}
	for name, after := range map[string][]adminapi.Worker{
		"missing":         nil,
		"dead":            {{ID: "w", RegisteredMillis: 1, DiedMillis: 2}},
		"registered anew": {{ID: "w", RegisteredMillis: 3}},
	} {
		if checkWorkersKept(before, after) == nil {
			t.Errorf("a worker that is %s counts as kept", name)
		}
	}
}
