package config

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"raftmaster/transport/hosts"
)

// Flags holds a master's command line flags. A nil field means that the flag was not given.
type Flags struct {
	Cluster         *string
	Host            *string
	Port            *int
	AdvertiseHost   *string
	WebUIPort       *int
	RESTPort        *int
	PropertiesFile  *string
	DataDir         *string
	FailoverTimeout *time.Duration
	LogLevel        *string
	Forward         *bool
	LogJSON         *bool
	AdminTokenFile  *string
	// Security holds the given flags of SecuritySettings, by name.
	Security     map[string]string
	EnableDrills bool
	AwaitRestore *bool
	Snapshots    SnapshotFlags
}

func (f Flags) checkNotEmpty() error {
	flags := map[string]*string{
		"cluster": f.Cluster, "host": f.Host, "advertise-host": f.AdvertiseHost, "properties-file": f.PropertiesFile,
		"data-dir": f.DataDir, "log-level": f.LogLevel, "token-file": f.AdminTokenFile, "snapshot-dir": f.Snapshots.Dir,
	}
	for name, value := range f.Security {
		flags[name] = &value
	}
	return checkNotEmpty(flags)
}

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
	err := runSteps(
		src.Flags.checkNotEmpty,
		func() error { return l.readProperties("SPARK_MASTER_OPTS") },
		func() error { return l.applySecurity(&l.cfg.Security) },
		l.applyProperties, l.applyTLS, l.applyCluster, l.applyAddresses, l.applyFlags, l.applyDataDir,
		func() error { return l.cfg.Validate() },
	)
	if err != nil {
		return Config{}, err
	}
	slices.Sort(l.warnings)
	l.recordSources()
	l.cfg.Properties, l.cfg.PropertiesFile, l.cfg.Warnings = withoutSecrets(l.properties), l.file, l.warnings
	return l.cfg, nil
}

func (l *masterLoader) applyProperties() error {
	c := &l.cfg
	if err := l.apply(c.settings()); err != nil {
		return err
	}
	if _, ok := l.properties[keyRecoveryTimeout]; !ok {
		c.Deploy.RecoveryTimeout = c.Deploy.WorkerTimeout
	}
	l.adjustShared(&c.MessageMaxBytes, &c.UI.CommonUI)
	clamp(l.loader, keyRESTBodySize, &c.REST.MaxBodyBytes, 0, DefaultRESTBodyBytes, "4 MiB")
	c.UI.MetricsPaths = l.metricsPaths("master", "applications")
	l.warnJVMOptions()
	l.warnUnused(masterKeys(), noEffect, "spark.deploy.", "spark.master.", "spark.raftmaster.")
	return nil
}

// applyCluster reads the list of masters, if there is one.
func (l *masterLoader) applyCluster() (err error) {
	if list := l.text(l.Flags.Cluster, optCluster); list != "" {
		l.listed = true
		l.cfg.Cluster, err = ParseCluster(list)
	}
	return err
}

// applyAddresses sets this master's own hosts and ports, and makes it the only master if there is no list.
func (l *masterLoader) applyAddresses() error {
	f, c := l.Flags, &l.cfg
	c.Host = l.text(f.Host, optHost)
	if old := l.env("SPARK_MASTER_IP"); old != "" && c.Host == "" {
		l.warn("SPARK_MASTER_IP is deprecated, please use %s", optHost.env)
		c.Host = old
	}
	c.Host = cmp.Or(c.Host, l.env(envLocalHost), l.env(envLocalIP))
	if err := cmp.Or(l.port(&c.Port, f.Port, optPort), l.chooseHosts()); err != nil {
		return err
	}
	if !l.listed {
		c.Cluster = []Address{c.Advertise()}
	}
	c.WebUIHost = cmp.Or(l.env(envLocalIP), c.WebUIHost)
	c.RESTHost = cmp.Or(c.RESTHost, c.Host)
	c.PublicHost = cmp.Or(l.env(envPublicDNS), c.AdvertiseHost)
	return cmp.Or(
		checkHost("advertise-host", c.AdvertiseHost),
		l.webPort(&c.WebUIPort, f.WebUIPort, optWebUIPort),
		l.port(&c.RESTPort, f.RESTPort, optRESTPort),
		l.boolean(&c.Forward, f.Forward, optForward),
	)
}

// chooseHosts sets AdvertiseHost, and Host if it is empty.
func (l *masterLoader) chooseHosts() (err error) {
	c := &l.cfg
	c.AdvertiseHost = l.text(l.Flags.AdvertiseHost, optAdvertiseHost)
	specific := c.Host != "" && !hosts.Wildcard(c.Host)
	switch {
	case c.AdvertiseHost != "":
		if c.Host == "" {
			c.Host, err = l.localHost(c.Cluster)
		}
	case specific:
		c.AdvertiseHost = c.Host
		// Spark's start-master.sh passes the full host name, whereas the list may have a short name or an address.
		// Validate reports a master that is not listed under any.
		if l.listed && !slices.Contains(c.Cluster, c.Advertise()) {
			entry, _ := l.ownEntry(c.Cluster, c.Host, c.Port)
			c.AdvertiseHost = cmp.Or(entry, c.Host)
		}
	case l.listed:
		// The default address decides if the list has several of this machine. Its absence is no problem here.
		if c.AdvertiseHost, _ = l.LocalHost(); c.Host != "" || !slices.Contains(c.Cluster, c.Advertise()) {
			c.AdvertiseHost, err = l.ownEntry(c.Cluster, c.Host, c.Port)
		}
	default:
		c.AdvertiseHost, err = l.localHost(nil)
	}
	c.Host = cmp.Or(c.Host, c.AdvertiseHost)
	return err
}

// applyFlags sets the remaining values that have a flag.
func (l *masterLoader) applyFlags() error {
	f, c := l.Flags, &l.cfg
	c.LogLevel = l.logLevel(f.LogLevel)
	override(&c.LogJSON, f.LogJSON)
	override(&c.FailoverTimeout, f.FailoverTimeout)
	c.EnableDrills = f.EnableDrills
	if err := l.boolean(&c.AwaitRestore, f.AwaitRestore, optAwaitRestore); err != nil {
		return err
	}
	c.AdminTokenFile = l.text(f.AdminTokenFile, optTokenFile)
	l.applySnapshotFlags()
	return nil
}
