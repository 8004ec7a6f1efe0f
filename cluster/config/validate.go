package config

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"raftmaster/transport/hosts"
)

// inRange returns a setting.valid for a value from low to high.
func inRange[T cmp.Ordered](v *T, low, high T) func(name string) error {
	return func(name string) error {
		if *v < low || *v > high {
			return invalid(name, *v, fmt.Sprintf("from %v to %v", low, high))
		}
		return nil
	}
}

// isPort returns a setting.valid for a port number.
func isPort(v *int) func(name string) error { return inRange(v, 0, math.MaxUint16) }

// above0 returns a setting.valid for a positive value.
func above0[T int | time.Duration](v *T) func(name string) error {
	return func(name string) error {
		if *v <= 0 {
			return invalid(name, *v, "positive")
		}
		return nil
	}
}

// among returns a setting.valid for one of the allowed words.
func among(v *string, allowed []string) func(name string) error {
	return func(name string) error {
		if !slices.Contains(allowed, *v) {
			return invalid(name, strconv.Quote(*v), "one of "+strings.Join(allowed, ", "))
		}
		return nil
	}
}

// Validate returns the first error in a Config. Load calls it.
func (c Config) Validate() error {
	if err := validateEach(c.settings()); err != nil {
		return err
	}
	if err := c.validateListeners(); err != nil {
		return err
	}
	if err := c.validateDirectories(); err != nil {
		return err
	}
	if err := c.validateTLS(); err != nil {
		return err
	}
	if err := c.validateCluster(); err != nil {
		return err
	}
	return c.validateReachable()
}

func (c Config) validateListeners() error {
	const distinct = "different from the cluster port"
	if c.Port == 0 && !c.Ephemeral {
		return invalid("port", 0, "fixed on a master that keeps its state: set --port")
	}
	if c.Port != 0 && c.WebUIPort == c.Port {
		return invalid("webui-port", c.WebUIPort, distinct)
	}
	if err := checkHost("host", c.Host); err != nil {
		return err
	}
	if !c.RESTEnabled {
		return nil
	}
	if c.Port != 0 && c.RESTPort == c.Port {
		return invalid("rest-port", c.RESTPort, distinct)
	}
	return checkHost(keyRESTHost, c.RESTHost)
}

func (c Config) validateDirectories() error {
	if c.DataDir == "" && !c.Ephemeral {
		return invalid("data-dir", `""`, "a directory")
	}
	dataDir := strings.TrimRight(c.DataDir, "/")
	if dataDir != "" && strings.HasPrefix(c.Snapshots.Dir+"/", dataDir+"/") {
		return invalid("snapshot-dir", strconv.Quote(c.Snapshots.Dir),
			"outside the data directory, preferably on another disk")
	}
	return nil
}

// validateCluster checks that the cluster list contains this master and has no duplicates.
func (c Config) validateCluster() error {
	seen := map[string]bool{}
	var sameHost []Address
	for _, a := range c.Cluster {
		if seen[a.String()] {
			return fmt.Errorf("cluster list %s contains %s twice", c.ClusterURL(), a)
		}
		seen[a.String()] = true
		if strings.EqualFold(a.Host, c.AdvertiseHost) {
			sameHost = append(sameHost, a)
		}
	}
	if seen[c.Advertise().String()] {
		return nil
	}
	hint := ""
	if len(sameHost) == 1 {
		hint = fmt.Sprintf(" (did you mean %s?)", sameHost[0])
	}
	return fmt.Errorf("cluster list %s does not contain this master, %s: "+
		"set --advertise-host (or --host) and --port to match one entry exactly%s", c.ClusterURL(), c.Advertise(), hint)
}

// validateReachable rejects cluster list entries that other machines cannot dial.
func (c Config) validateReachable() error {
	remote := slices.ContainsFunc(c.Cluster, func(a Address) bool { return !hosts.Loopback(a.Host) })
	for _, a := range c.Cluster {
		switch {
		case hosts.Wildcard(a.Host) && a == c.Advertise():
			return fmt.Errorf("%s cannot be advertised because it is a wildcard address: "+
				"set --advertise-host to a name or address that others can dial", a)
		case hosts.Wildcard(a.Host):
			return fmt.Errorf("%s in cluster list %s is a wildcard address: "+
				"replace it with a name or address that others can dial", a, c.ClusterURL())
		case remote && hosts.Loopback(a.Host):
			return fmt.Errorf("%s in cluster list %s cannot be reached from the other hosts: "+
				"replace it with a name or address that they can dial, and set that master's --advertise-host to it",
				a, c.ClusterURL())
		}
	}
	return nil
}
