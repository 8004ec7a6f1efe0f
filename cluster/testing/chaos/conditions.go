package chaos

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// Up to these values all promises hold. Beyond them the cluster may be slow.
const (
	promisedSync      = 30 * time.Millisecond
	promisedRoundTrip = 50 * time.Millisecond
)

// dnsState says how the masters find each other.
type dnsState string

const (
	dnsUnused  dnsState = ""     // they are listed by address
	dnsWorking dnsState = "ok"   // by name
	dnsDead    dnsState = "dead" // by name, and the first of their two name servers does not respond
)

// conditions are the environment in which faults are injected. The zero value is a perfect one.
type conditions struct {
	// sync is added to every fsync and fdatasync of every master.
	sync time.Duration
	// roundTrip is added between any two masters, and half of it between a master and a worker or client.
	roundTrip time.Duration
	dns       dnsState
	// lostWorkers makes a leader lose its link to the workers, and only that, for longer than their timeout.
	lostWorkers bool
}

// parseConditions is the inverse of String.
func parseConditions(text string) (conditions, error) {
	var c conditions
	if text == "none" {
		return c, nil
	}
	for item := range strings.SplitSeq(text, ",") {
		key, value, _ := strings.Cut(item, "=")
		var err error
		switch {
		case key == "sync":
			c.sync, err = time.ParseDuration(value)
		case key == "rtt":
			c.roundTrip, err = time.ParseDuration(value)
		case item == "dns=ok", item == "dns=dead":
			c.dns = dnsState(value)
		case item == "workers=lost":
			c.lostWorkers = true
		default:
			return c, fmt.Errorf("unknown condition %q; use sync=TIME, rtt=TIME, dns=ok, dns=dead or workers=lost", item)
		}
		if err != nil {
			return c, fmt.Errorf("condition %s: %w", key, err)
		}
	}
	return c, nil
}

func (c conditions) String() string {
	var items []string
	if c.sync > 0 {
		items = append(items, "sync="+c.sync.String())
	}
	if c.roundTrip > 0 {
		items = append(items, "rtt="+c.roundTrip.String())
	}
	if c.dns != dnsUnused {
		items = append(items, "dns="+string(c.dns))
	}
	if c.lostWorkers {
		items = append(items, "workers=lost")
	}
	if len(items) == 0 {
		return "none"
	}
	return strings.Join(items, ",")
}

// promised reports whether the time limits of the promises apply.
func (c conditions) promised() bool {
	return c.sync <= promisedSync && c.roundTrip <= promisedRoundTrip
}

func (c conditions) withoutDelays() conditions {
	c.sync = 0
	c.roundTrip = 0
	return c
}

// possibleWith returns the part of the conditions that a machine can provide.
func (c conditions) possibleWith(available capabilities) conditions {
	if !available.has(canDelaySyncs) {
		c.sync = 0
	}
	if !available.has(canDelayPackets) {
		c.roundTrip = 0
	}
	if !available.has(canFilter | canServeNames) {
		c.dns = dnsUnused
	}
	if !available.has(canFilter) {
		c.lostWorkers = false
	}
	return c
}

// drawConditions returns the conditions that a run goes through. Every third is beyond the promised range. Whatever the
// seed, they include the extremes of both ranges, a dead name server and lost workers.
func drawConditions(seed uint64, masters int) []conditions {
	rng := rand.New(rand.NewPCG(seed, ^uint64(masters))) // low numbers are taken by the episodes
	const ms = time.Millisecond
	syncs := shuffled(rng, 0, 0, 5*ms, 15*ms, promisedSync, promisedSync)
	roundTrips := shuffled(rng, 0, 0, 10*ms, 25*ms, promisedRoundTrip, promisedRoundTrip)
	dns := shuffled(rng, dnsWorking, dnsWorking, dnsWorking, dnsWorking, dnsDead, dnsDead)
	lostWorkers := shuffled(rng, false, false, false, true, true, true)
	beyond := shuffled(rng,
		conditions{sync: 200 * ms, roundTrip: roundTrips[0], dns: dnsWorking},
		conditions{sync: syncs[0], roundTrip: 150 * ms, dns: dns[0]},
		conditions{sync: shuffled(rng, 100*ms, 200*ms)[0], roundTrip: shuffled(rng, 100*ms, 150*ms)[0], dns: dns[1]},
	)
	var list []conditions
	for i := range syncs {
		list = append(list, conditions{syncs[i], roundTrips[i], dns[i], lostWorkers[i]})
		if i%2 == 1 {
			list = append(list, beyond[i/2])
		}
	}
	return list
}

func shuffled[T any](rng *rand.Rand, list ...T) []T {
	rng.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}

// impose changes the speed of the cluster's disks and links, and the state of its first name server.
func (c *Cluster) impose(next conditions) {
	c.conditions = next
	for _, m := range c.Masters() {
		disks.set(m.DataDir(), next.sync)
	}
	if c.opts.capabilities.has(canDelayPackets) {
		c.network.Delay(next.roundTrip)
	}
	if c.firstNameServer != nil {
		c.firstNameServer.dead.Store(next.dns == dnsDead)
	}
}
