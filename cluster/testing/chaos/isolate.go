package chaos

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/netns"
)

// isolatedEnv is set in a process that was started by isolate.
const isolatedEnv = "RAFTMASTER_TEST_ISOLATED"

// isolate returns a command that runs a program as process 1 of new network, mount and PID namespaces. When it exits or
// is killed, the kernel removes all of its processes, links, rules and mounts.
func isolate(program ...string) *exec.Cmd {
	args := []string{"--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"}
	if os.Geteuid() != 0 {
		args = append(args, "--map-root-user")
	}
	// "ip netns" keeps its namespaces in /run/netns.
	args = append(args, "sh", "-c", `mount -n -t tmpfs tmpfs /run && ip link set lo up && exec "$@"`, "sh")
	cmd := exec.Command("unshare", append(args, program...)...)
	cmd.Env = append(os.Environ(), isolatedEnv+"=1", "PATH="+os.Getenv("PATH")+":/usr/sbin:/sbin")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// capabilities is a set of features of the machine that faults depend on.
type capabilities uint8

const (
	canFilter capabilities = 1 << iota
	canThrottle
	canMount
	canDelayPackets
	canDelaySyncs
	canServeNames

	allCapabilities = canServeNames<<1 - 1
	canLosePower    = canMount | canFilter
)

func (c capabilities) has(needed capabilities) bool { return c&needed == needed }

// detectCapabilities sets up or tries each feature, in a process started by isolate. It returns those that work, and a
// description of the faults that are lost with each of the others.
func detectCapabilities() (found capabilities, missing []string) {
	for _, feature := range []struct {
		capability capabilities
		faults     string
		err        error
	}{
		{canFilter, "packet filters", tryWith("nft", func() error { return netns.Check(tryFilter) })},
		{canThrottle, "slow links", tryWith("tc", tryThrottle)},
		{canMount, "power losses and real full disks", tryWith("mkfs.ext4", tryVolume)},
		{canDelayPackets, "delay on all links", tryDelay()},
		{canDelaySyncs, "slow syncs", disks.intercept()},
		{canServeNames, "name servers", serveNames()},
	} {
		if feature.err != nil {
			missing = append(missing, fmt.Sprintf("%s: %v", feature.faults, feature.err))
		} else {
			found |= feature.capability
		}
	}
	return found, missing
}

// tryWith calls try if the program is installed. Otherwise its error names the package, which try's would not.
func tryWith(program string, try func() error) error {
	if err := capability.FindProgram(program); err != nil {
		return err
	}
	return try()
}

func tryThrottle() error {
	return netns.Check(func(n *netns.Network) error { return n.Throttle(0, slowLinkMbits) })
}

func tryDelay() error {
	n, err := netns.NewDelayed(1)
	if err != nil {
		return err
	}
	return n.Remove()
}

func tryFilter(n *netns.Network) error {
	for i, rule := range []string{ruleDrop, ruleReset, ruleUnreachable, ruleDropRequests, ruleDropLarge} {
		if err := n.Filter(0, fmt.Sprint("trial", i), []string{n.Subnet + "2"}, rule); err != nil {
			return err
		}
	}
	return nil
}

func tryVolume() error {
	v, err := newVolume("/run/trial")
	if err != nil {
		return err
	}
	return errors.Join(v.cutPower(), v.close())
}
