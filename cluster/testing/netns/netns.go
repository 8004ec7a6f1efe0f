// Package netns puts each master of a test cluster into a network namespace of its own, so that the kernel can cut,
// filter and throttle its link, and the caller's process can delay it. It runs ip and tc (Debian: iproute2) and nft
// (Debian: nftables), and needs root or a user namespace.
package netns

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/procfs"
)

// device is the name of a master's end of its link.
const device = "eth0"

// bridgeHosts are the addresses that realspark assigns to the test process, workers and drivers. The first one is the
// source of connections that are not bound to an address.
var bridgeHosts = []int{250, 10, 11, 120}

var networks atomic.Int64

// Network is a bridge in the caller's namespace, where workers and clients live, and one namespace for each master.
// Methods identify a master by its index; its address is Subnet followed by the index plus one.
type Network struct {
	Subnet string // "10.x.y."

	id      int
	masters int
	relay   *relay // nil if the links are veth pairs
}

// New creates the bridge and the namespaces. Names and subnet derive from the pid so that concurrent runs do not
// collide. The caller must call Remove.
func New(masters int) (*Network, error) { return create(masters, nil) }

// NewDelayed is like New, but all packets pass through the caller's process, so that Delay works. It needs
// /dev/net/tun.
func NewDelayed(masters int) (*Network, error) { return create(masters, &relay{}) }

func create(masters int, r *relay) (*Network, error) {
	id := (os.Getpid()*16 + int(networks.Add(1))) % 30_000
	n := &Network{Subnet: fmt.Sprintf("10.%d.%d.", 64+id/200, 10+id%200), id: id, relay: r}
	if err := run("ip", "link", "add", n.bridge(), "up", "type", "bridge", "forward_delay", "0"); err != nil {
		return nil, err
	}
	if err := n.build(masters); err != nil {
		return nil, errors.Join(err, n.Remove())
	}
	return n, nil
}

// Check returns the reason why New or use fails on this machine, or nil. use receives a network of one master.
func Check(use func(*Network) error) error {
	n, err := New(1)
	if err != nil {
		return err
	}
	return errors.Join(use(n), n.Remove())
}

func (n *Network) build(masters int) error {
	var steps [][]string
	for _, last := range bridgeHosts {
		steps = append(steps, []string{"addr", "add", fmt.Sprintf("%s%d/24", n.Subnet, last), "dev", n.bridge()})
	}
	for i := range masters {
		ns := n.namespace(i)
		if err := run("ip", "netns", "add", ns); err != nil {
			return err
		}
		n.masters++
		if err := n.addLink(i); err != nil {
			return err
		}
		steps = append(steps,
			[]string{"link", "set", n.port(i), "master", n.bridge(), "up"},
			[]string{"-n", ns, "link", "set", "lo", "up"},
			[]string{"-n", ns, "addr", "add", fmt.Sprintf("%s%d/24", n.Subnet, i+1), "dev", device},
			[]string{"-n", ns, "link", "set", device, "up"})
	}
	for _, step := range steps {
		if err := run("ip", step...); err != nil {
			return err
		}
	}
	return nil
}

// addLink creates both ends of a master's link.
func (n *Network) addLink(i int) error {
	if n.relay == nil {
		return run("ip", "link", "add", n.port(i), "type", "veth", "peer", "name", device, "netns", n.namespace(i))
	}
	far := fmt.Sprintf("rmi%d-%d", n.id, i)
	if err := n.relay.connect(n.port(i), far); err != nil {
		return err
	}
	return run("ip", "link", "set", far, "netns", n.namespace(i), "name", device)
}

// Remove deletes the bridge, the namespaces and thereby their links and rules.
func (n *Network) Remove() error {
	errs := []error{run("ip", "link", "del", n.bridge())}
	if n.relay != nil {
		errs = append(errs, n.relay.close())
	}
	for i := range n.masters {
		errs = append(errs, run("ip", "netns", "del", n.namespace(i)))
	}
	return errors.Join(errs...)
}

func (n *Network) bridge() string         { return fmt.Sprintf("rmbr%d", n.id) }
func (n *Network) namespace(i int) string { return fmt.Sprintf("rmns%d-%d", n.id, i) }

// port is the name of the bridge's end of a master's link.
func (n *Network) port(i int) string { return fmt.Sprintf("rmo%d-%d", n.id, i) }

// Prefix returns the command prefix that executes a program in a master's namespace.
func (n *Network) Prefix(i int) []string { return []string{"ip", "netns", "exec", n.namespace(i)} }

// Cut takes the bridge's end of a master's link down, so packets are dropped silently.
func (n *Network) Cut(i int) error { return run("ip", "link", "set", n.port(i), "down") }

// Restore undoes Cut.
func (n *Network) Restore(i int) error { return run("ip", "link", "set", n.port(i), "up") }

// Filter applies an nftables rule, such as "meta length > 1400 drop", to the packets that a master receives from the
// given IP addresses. The name identifies the filter among those of this master.
func (n *Network) Filter(i int, name string, sources []string, rule string) error {
	return n.nft(i, fmt.Sprintf(
		"table ip %s { chain input { type filter hook input priority 0; ip saddr { %s } %s; }; }",
		name, strings.Join(sources, ", "), rule))
}

// Unfilter undoes Filter.
func (n *Network) Unfilter(i int, name string) error { return n.nft(i, "delete table ip "+name) }

func (n *Network) nft(i int, script string) error {
	return run("ip", "netns", "exec", n.namespace(i), "nft", script)
}

// Throttle limits both directions of a master's link to the given number of Mbit/s.
func (n *Network) Throttle(i, mbits int) error {
	return n.qdisc(i, "add", "tbf", "rate", fmt.Sprint(mbits, "mbit"), "burst", "64k", "latency", "100ms")
}

// Unthrottle undoes Throttle.
func (n *Network) Unthrottle(i int) error { return n.qdisc(i, "del") }

func (n *Network) qdisc(i int, verb string, args ...string) error {
	return errors.Join(
		run("tc", append([]string{"qdisc", verb, "dev", n.port(i), "root"}, args...)...),
		run("tc", append([]string{"-n", n.namespace(i), "qdisc", verb, "dev", device, "root"}, args...)...))
}

// Delay adds a time to the round trip between any two masters of a network from NewDelayed. Hosts on the bridge are in
// the middle, at half of that from each master.
func (n *Network) Delay(roundTrip time.Duration) {
	const crossings = 4 // two links, there and back
	n.relay.delay.Store(int64(roundTrip / crossings))
}

// Received returns the number of bytes that have been sent to a master.
func (n *Network) Received(i int) (uint64, error) {
	self, err := procfs.Self()
	if err != nil {
		return 0, err
	}
	devices, err := self.NetDev()
	return devices[n.port(i)].TxBytes, err
}

func run(program string, args ...string) error {
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		first, _, _ := strings.Cut(string(out), "\n")
		return fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, first)
	}
	return nil
}
