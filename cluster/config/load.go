package config

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"raftmaster/transport/hosts"
)

const envMasterOpts = "SPARK_MASTER_OPTS"

// Source is the input of Load. Nil functions default to the process's environment and file system.
type Source struct {
	Flags     Flags
	LookupEnv func(name string) (string, bool)
	// ReadFile reads the properties file.
	ReadFile func(path string) ([]byte, error)
	// LocalHost returns the default host name or address of this machine.
	LocalHost func() (string, error)
	// Resolve returns the addresses of a host name or address, or none if it is unknown.
	Resolve func(host string) []netip.Addr
	// HomeDir returns the home directory, which holds the default data directory of users other than root.
	HomeDir func() (string, error)
}

// masterLoader holds the state of one call of Load.
type masterLoader struct {
	*loader
	cfg Config
	// listed is set if the masters were listed, even if there is only one.
	listed bool
}

// Load returns the validated configuration of a master.
func Load(src Source) (Config, error) {
	l := &masterLoader{loader: newLoader(src), cfg: Default()}
	if err := l.load(); err != nil {
		return Config{}, err
	}
	slices.Sort(l.warnings)
	l.recordSources()
	l.cfg.Properties = withoutSecrets(l.properties)
	l.cfg.PropertiesFile = l.file
	l.cfg.Warnings = l.warnings
	return l.cfg, nil
}

func (l *masterLoader) load() error {
	settings := l.cfg.settings()
	if err := l.Flags.check(settings); err != nil {
		return err
	}
	if err := l.readProperties(envMasterOpts); err != nil {
		return err
	}
	if err := l.applySecurity(&l.cfg.Security); err != nil {
		return err
	}
	if s := l.cfg.Security; s.JWSKey != "" && s.JWSKey == Secret(s.DriverUIKey()) {
		return errDriverUIKey
	}
	if err := l.apply(settings); err != nil {
		return err
	}
	l.listed = len(l.cfg.Cluster) > 0
	l.adjust()
	if err := l.completeAddresses(); err != nil {
		return err
	}
	if err := l.chooseDataDir(); err != nil {
		return err
	}
	return l.cfg.Validate()
}

// adjust derives and limits values, and warns about what has no effect.
func (l *masterLoader) adjust() {
	c := &l.cfg
	l.adjustTimeouts()
	l.adjustShared(&c.MessageMaxBytes, &c.UI.CommonUI)
	clamp(l.loader, keyRESTBodySize, &c.REST.MaxBodyBytes, 0, DefaultRESTBodyBytes, "4 MiB")
	c.UI.MetricsPaths = l.metricsPaths("master", "applications")
	if c.KeepsPorts() {
		c.PortMaxRetries = 0
	}

	hasFlag := func(s setting) bool { return l.Flags[s.flag] != "" }
	if c.Snapshots.Dir == "" && slices.ContainsFunc(c.Snapshots.settings(), hasFlag) {
		l.warn("--snapshot-interval, --snapshot-keep and --snapshot-max-age have no effect without --snapshot-dir")
	}
	l.warnJVMOptions()
	known := append(masterKeys(), new(Worker).tokenFileSetting().key) // a worker may share the file
	l.warnUnused(known, noEffect, "spark.deploy.", "spark.master.", "spark.raftmaster.")
}

// adjustTimeouts derives the timeouts that were not given. Spark's master has no timeout for applications, so ours must
// not silently undercut what the operator has allowed Spark.
func (l *masterLoader) adjustTimeouts() {
	d := &l.cfg.Deploy
	if _, ok := l.properties[keyRecoveryTimeout]; !ok {
		d.RecoveryTimeout = d.WorkerTimeout
	}
	if _, ok := l.properties[keyAppTimeout]; !ok {
		d.AppTimeout = max(d.AppTimeout, d.RecoveryTimeout)
	}
}

// completeAddresses sets the hosts that were not given, and makes this master the only one if there is no list.
func (l *masterLoader) completeAddresses() error {
	c := &l.cfg
	if old := l.env("SPARK_MASTER_IP"); old != "" && c.Host == "" {
		l.warn("SPARK_MASTER_IP is deprecated, please use SPARK_MASTER_HOST")
		c.Host = old
	}
	if c.Host == "" {
		c.Host = l.firstEnv(envLocalHost, envLocalIP)
	}
	var err error
	switch {
	case c.Host == "" && c.AdvertiseHost == "":
		c.Host, err = l.defaultAdvertiseHost()
		c.AdvertiseHost = c.Host
	case c.Host == "":
		c.Host, err = l.localHost(c.Cluster)
	}
	if err != nil {
		return err
	}
	if err := l.checkNetworkIsUp(c.Host, c.Cluster); err != nil {
		return err
	}
	if c.AdvertiseHost == "" {
		c.AdvertiseHost, err = l.defaultAdvertiseHost()
		if err != nil {
			return err
		}
	}
	if c.RESTHost == "" {
		c.RESTHost = c.Host
	}
	if c.PublicHost == "" {
		c.PublicHost = c.AdvertiseHost
	}
	if !l.listed {
		c.Cluster = []Address{c.Advertise()}
	}
	return checkHost("advertise-host", c.AdvertiseHost)
}

// defaultAdvertiseHost returns the host to advertise if none is given.
func (l *masterLoader) defaultAdvertiseHost() (string, error) {
	c := &l.cfg
	if c.Host != "" && !hosts.Wildcard(c.Host) {
		named := slices.ContainsFunc(c.Cluster, func(a Address) bool { return a.Host == c.Host })
		if named || !l.listed {
			return c.Host, nil // Validate checks the port
		}
		// Spark's start-master.sh passes the full host name, whereas the list may have a short name or an address.
		entry, err := l.ownEntry(c.Cluster, c.Host, c.Port)
		if errors.Is(err, ErrNoAddress) {
			return "", fmt.Errorf("cluster list %s does not contain this master, %s: %w",
				c.ClusterURL(), Address{Host: c.Host, Port: c.Port}, err)
		}
		if err != nil {
			return c.Host, nil //nolint:nilerr // Validate explains that the master is not listed
		}
		return entry, nil
	}
	if !l.listed {
		return l.localHost(nil)
	}
	// The default address decides if the list has several of this machine. Its absence is no problem here.
	host, err := l.LocalHost()
	if err == nil && c.Host == "" && slices.Contains(c.Cluster, Address{Host: host, Port: c.Port}) {
		return host, nil
	}
	return l.ownEntry(c.Cluster, c.Host, c.Port)
}
