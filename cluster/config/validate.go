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

// Bounds of the failover timeout. Below the minimum, scheduling delays on a busy machine look like a dead leader.
const (
	minFailoverTimeout = 50 * time.Millisecond
	maxFailoverTimeout = time.Minute
)

var logLevels = []string{"trace", "debug", "info", "warn", "error"}

func checkRange[T cmp.Ordered](name string, v, low, high T) error {
	if v < low || v > high {
		return invalid(name, v, fmt.Sprintf("from %v to %v", low, high))
	}
	return nil
}

// check reports an invalid value unless ok is true.
func check(ok bool, name string, value any, allowed string) error {
	if !ok {
		return invalid(name, value, allowed)
	}
	return nil
}

func checkLogLevel(level string) error {
	return check(slices.Contains(logLevels, level), "log-level", strconv.Quote(level),
		"one of "+strings.Join(logLevels, ", "))
}

// Validate returns the first error in a Config. Load calls it.
func (c Config) Validate() error {
	const distinct = "different from the cluster port"
	d := c.Deploy
	var restErr error
	if c.RESTEnabled {
		restErr = cmp.Or(
			check(c.RESTPort != c.Port || c.Port == 0, "rest-port", c.RESTPort, distinct),
			checkHost("spark.master.rest.host", c.RESTHost),
		)
	}
	return cmp.Or(
		checkRange("port", c.Port, 0, math.MaxUint16),
		check(c.Port != 0 || c.Ephemeral, "port", 0, "fixed on a master that keeps its state: set --port"),
		checkRange("webui-port", c.WebUIPort, 0, math.MaxUint16),
		checkRange("rest-port", c.RESTPort, 0, math.MaxUint16),
		check(c.WebUIPort != c.Port || c.Port == 0, "webui-port", c.WebUIPort, distinct),
		checkRange("failover-timeout", c.FailoverTimeout, minFailoverTimeout, maxFailoverTimeout),
		checkLogLevel(c.LogLevel),
		check(c.DataDir != "" || c.Ephemeral, "data-dir", `""`, "a directory"),
		c.Snapshots.validate(c.DataDir),
		checkHost("host", c.Host),
		restErr,
		check(d.WorkerTimeout > 0, "spark.worker.timeout", d.WorkerTimeout, "positive"),
		check(d.RecoveryTimeout > 0, keyRecoveryTimeout, d.RecoveryTimeout, "positive"),
		check(d.AppTimeout > 0, "spark.raftmaster.app.timeout", d.AppTimeout, "positive"),
		check(d.DefaultCores > 0, "spark.deploy.defaultCores", d.DefaultCores, "positive"),
		checkRange(keyMessageSize, c.MessageMaxBytes, 1, MaxMessageBytes),
		c.validateTLS(),
		c.validateCluster(),
		c.validateReachable(),
	)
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
