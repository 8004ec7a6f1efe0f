package config

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"raftmaster/cluster/internal/words"
	"raftmaster/transport/hosts"
)

// WorkerHost describes the machine that a worker runs on. Nil functions default to the real machine.
type WorkerHost struct {
	// SparkHome and Release identify the installed Spark, on which some defaults depend.
	SparkHome, Release string
	ReadFile           func(path string) ([]byte, error)
	LocalHost          func() (string, error)
	Resolve            func(host string) []netip.Addr
	// CPUs and MemoryMB return the resources available to this process.
	CPUs     func() int
	MemoryMB func() (int, error)
}

// workerLoader holds the state of one call of LoadWorker.
type workerLoader struct {
	*loader
	host   WorkerHost
	worker *Worker
}

// LoadWorker returns the validated configuration of a worker. flags also holds ArgMasters. environ is the worker's
// environment, including the variables set by conf/spark-env.sh.
func LoadWorker(flags Flags, environ []string, host WorkerHost) (*Worker, []Warning, error) {
	if home, _ := LookupIn(environ)(envSparkHome); strings.TrimSpace(home) == "" {
		environ = append(slices.Clip(environ), envSparkHome+"="+host.SparkHome) // locates spark-defaults.conf
	}
	src := Source{
		Flags:     flags,
		LookupEnv: LookupIn(environ),
		ReadFile:  host.ReadFile,
		LocalHost: host.LocalHost,
		Resolve:   host.Resolve,
	}
	l := &workerLoader{
		loader: newLoader(src),
		host:   host.withDefaults(),
		worker: defaultWorker(host.Release),
	}
	if err := l.load(); err != nil {
		return nil, nil, err
	}
	var warnings []Warning
	for _, w := range slices.Sorted(slices.Values(l.warnings)) {
		warnings = append(warnings, Warning(w))
	}
	return l.worker, warnings, nil
}

func (l *workerLoader) load() error {
	w := l.worker
	w.Cores = l.host.CPUs()
	settings := w.settings()
	if err := l.Flags.check(settings); err != nil {
		return err
	}
	if err := l.readProperties(envWorkerOpts); err != nil {
		return err
	}
	if err := l.applySecurity(&w.Security, restKeys...); err != nil {
		return err
	}
	if err := l.apply(settings); err != nil {
		return err
	}
	l.adjust()
	if err := l.applyShuffleService(); err != nil {
		return err
	}
	if err := l.applyResources(); err != nil {
		return err
	}
	if err := l.applyMasters(); err != nil {
		return err
	}
	if err := l.completeAddresses(); err != nil {
		return err
	}
	if err := l.completeMemory(); err != nil {
		return err
	}
	if err := l.completeWorkDir(); err != nil {
		return err
	}
	if err := l.applyLocalDirs(); err != nil {
		return err
	}
	return w.validate()
}

// javaOptions returns the JVM options in the variables, in order and without spark.* properties.
func (l *workerLoader) javaOptions(variables ...string) (options []string, err error) {
	for _, name := range variables {
		args, err := words.Split(l.env(name))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		options = append(options, args...)
	}
	return slices.DeleteFunc(options, func(o string) bool { return strings.HasPrefix(o, "-Dspark.") }), nil
}

func (l *workerLoader) applyShuffleService() (err error) {
	s := &l.worker.Shuffle
	if !s.Enabled {
		used := func(option string) bool { return strings.HasSuffix(option, ": "+tempDirOption) }
		l.jvmOptions = slices.DeleteFunc(l.jvmOptions, used)
		l.warnJVMOptions()
		return nil
	}
	if n, _ := strconv.Atoi(l.env("SPARK_WORKER_INSTANCES")); n > 1 { // Spark's worker refuses this too
		return fmt.Errorf("%s is true and SPARK_WORKER_INSTANCES is %d, but a host can run only one shuffle service: "+
			"start one worker, or use spark.dynamicAllocation.shuffleTracking.enabled", keyShuffleService, n)
	}
	s.JavaOptions, err = l.javaOptions(envDaemonOpts, envWorkerOpts, "SPARK_SHUFFLE_OPTS")
	return err
}

// adjust derives and limits values, and warns about what has no effect.
func (l *workerLoader) adjust() {
	w := l.worker
	w.Properties = l.properties
	w.UI.MetricsPaths = l.metricsPaths("worker")
	l.adjustShared(&w.MessageMaxBytes, &w.UI.CommonUI)
	// The minimums are Spark's (util/logging/RollingPolicy.scala).
	clamp(l.loader, keyRollingInterval, &w.Rolling.Interval, time.Minute, math.MaxInt64, "60 seconds")
	clamp(l.loader, keyRollingSize, &w.Rolling.MaxBytes, 80<<10, math.MaxInt64, "80 KiB")

	known := append(keysOf(w.settings()), masterKeys()...) // a master may share the file
	for key := range l.properties {
		if strings.HasPrefix(key, resourcePrefix) {
			known = append(known, key) // checked by applyResources
		}
	}
	l.warnUnused(known, workerNoEffect, "spark.worker.", "spark.raftmaster.")
	l.warnAdminToken()
}

// warnAdminToken warns if only a master's token file is set. That is no error, because a master may share the settings.
func (l *workerLoader) warnAdminToken() {
	if l.worker.TokenFile != "" {
		return
	}
	const format = "%s has no effect on a worker, whose pages need no token: set %s or %s to a file with a token " +
		"other than the admin token"
	own := l.worker.tokenFileSetting()
	if l.properties[keyAdminTokenFile] != "" {
		l.warn(format, keyAdminTokenFile, own.key, own.env)
	}
	if l.env(EnvTokenFile) != "" {
		l.warn(format, EnvTokenFile, own.key, own.env)
	}
}

// applyResources collects the custom resources, sorted by name (ResourceUtils.parseResourceRequest).
func (l *workerLoader) applyResources() error {
	names := map[string]bool{}
	for key, value := range l.properties {
		rest, ok := strings.CutPrefix(key, resourcePrefix)
		if !ok {
			continue
		}
		name, attribute, _ := strings.Cut(rest, ".")
		if name == "" {
			return invalid(key, value, "of the form "+resourcePrefix+"NAME.amount")
		}
		if !slices.Contains([]string{"amount", "discoveryScript", "vendor"}, attribute) {
			l.warn("%s has no effect: a resource has only amount, discoveryScript and vendor", key)
		}
		names[name] = true
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		prefix := resourcePrefix + name
		r := WorkerResource{
			Name:   name,
			Script: l.properties[prefix+".discoveryScript"],
		}
		amount, ok := l.properties[prefix+".amount"]
		if !ok {
			return fmt.Errorf("%s.amount is not set, but other properties of the resource are", prefix)
		}
		if err := nonNegative.read(prefix+".amount", amount, &r.Amount); err != nil {
			return err
		}
		l.worker.Resources = append(l.worker.Resources, r)
	}
	return nil
}

// applyMasters sets the masters to those of the argument, followed by those of the cluster list.
func (l *workerLoader) applyMasters() error {
	names := clusterNames
	names.flag = ArgMasters
	name, list := l.lookup(names)
	if list == "" && name != ArgMasters {
		list = l.env("SPARK_MASTER_URL") // the convention of container images
	}
	if list == "" {
		return errors.New("the list of masters is missing or empty: " +
			"pass all masters, as in raftmaster worker spark://a:7077,b:7077,c:7077")
	}
	masters, err := ParseCluster(list)
	if err != nil {
		return err
	}
	for _, a := range masters {
		if hosts.Wildcard(a.Host) { // Spark's scripts build the URL from SPARK_MASTER_HOST, and it reaches this machine
			a.Host = loopback
		}
		if slices.Contains(l.worker.Masters, a) {
			l.warn("the list of masters %s contains %s twice", list, a)
		} else {
			l.worker.Masters = append(l.worker.Masters, a)
		}
	}
	return l.addClusterList()
}

// addClusterList adds the masters that the argument omits. Spark's start-workers.sh can pass only one.
func (l *workerLoader) addClusterList() error {
	name, list := l.lookup(clusterNames)
	if list == "" {
		return nil
	}
	masters, err := ParseCluster(list)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	for _, a := range masters {
		if !hosts.Wildcard(a.Host) && !slices.Contains(l.worker.Masters, a) {
			l.worker.Masters = append(l.worker.Masters, a)
		}
	}
	return nil
}

// completeAddresses sets the hosts that were not given.
func (l *workerLoader) completeAddresses() error {
	w := l.worker
	if w.Host == "" {
		w.Host = l.firstEnv(envLocalHost, envLocalIP)
	}
	given := w.Host
	if err := l.checkNetworkIsUp(given, w.Masters); err != nil {
		return err
	}
	if given == "" || hosts.Wildcard(given) {
		host, err := l.localHost(w.Masters)
		if err != nil {
			return err
		}
		w.Host = host
	}
	w.Host = hosts.Bracketed(w.Host)
	w.BindHost = w.Host
	if hosts.Wildcard(given) {
		w.BindHost = given
	}
	if w.PublicHost == "" {
		w.PublicHost = w.Host
	}
	remote := slices.IndexFunc(w.Masters, func(a Address) bool { return !hosts.Loopback(a.Host) })
	if remote >= 0 && hosts.Loopback(w.Host) {
		l.warn("this worker advertises the loopback host %s, which master %s and remote drivers cannot "+
			"reach: set --host",
			w.Host, w.Masters[remote])
	}
	if err := checkHost("host", w.Host); err != nil {
		return err
	}
	if !uriHost.MatchString(w.Host) && net.ParseIP(hosts.Bare(w.Host)) == nil {
		return invalid("host", w.Host,
			"an address or a name that is valid in a Spark URL (no underscores): set --host or SPARK_LOCAL_HOSTNAME")
	}
	return checkHost(envPublicDNS, w.PublicHost)
}

// completeMemory sets the memory to offer if it was not given.
func (l *workerLoader) completeMemory() error {
	if l.worker.MemoryMB != 0 {
		return nil
	}
	total, err := l.host.MemoryMB()
	if err != nil {
		return fmt.Errorf("determine available memory: %w; set --memory", err)
	}
	// Leave 1 GiB to the system, but offer at least 1 GiB (WorkerArguments.inferDefaultMemory).
	l.worker.MemoryMB = max(total-1024, 1024)
	return nil
}

// completeWorkDir sets the work directory if it was not given. It is made absolute, like the scratch directories,
// because executors and drivers run in other working directories.
func (l *workerLoader) completeWorkDir() error {
	w := l.worker
	if w.WorkDir == "" {
		if l.host.SparkHome == "" {
			return errors.New("no default work directory without SPARK_HOME: set --work-dir")
		}
		w.WorkDir = filepath.Join(l.host.SparkHome, "work")
	}
	abs, err := filepath.Abs(w.WorkDir)
	if err != nil {
		return fmt.Errorf("resolve work directory: %w", err)
	}
	w.WorkDir = abs
	return nil
}

// applyLocalDirs sets the scratch directories.
func (l *workerLoader) applyLocalDirs() error {
	dirs, separator := l.localDirs()
	for _, dir := range splitList(dirs, separator) {
		abs, err := filepath.Abs(dir)
		if err != nil {
			return fmt.Errorf("resolve local directory %s: %w", dir, err)
		}
		l.worker.LocalDirs = append(l.worker.LocalDirs, abs)
	}
	if len(l.worker.LocalDirs) == 0 {
		return invalid(keyLocalDir, strconv.Quote(dirs), "one or more comma-separated directories")
	}
	return nil
}

// localDirs returns the list of scratch directories from the first source that has one.
func (l *workerLoader) localDirs() (dirs, separator string) {
	if dirs := l.env("SPARK_EXECUTOR_DIRS"); dirs != "" {
		return dirs, ":"
	}
	if dirs := l.env("SPARK_LOCAL_DIRS"); dirs != "" {
		return dirs, ","
	}
	if dirs := l.properties[keyLocalDir]; dirs != "" {
		return dirs, ","
	}
	return l.javaTempDir(), ","
}

// tempDirOption is the only JVM option that the worker itself reads.
const tempDirOption = "-Djava.io.tmpdir"

// javaTempDir returns the java.io.tmpdir of Spark's worker, which is its default local directory.
func (l *workerLoader) javaTempDir() string {
	options, _ := l.javaOptions(envDaemonOpts, envWorkerOpts) // readProperties has checked the syntax
	for _, o := range slices.Backward(options) {
		if dir, ok := strings.CutPrefix(o, tempDirOption+"="); ok {
			return dir
		}
	}
	return "/tmp"
}

func (w *Worker) validate() error {
	if err := validateEach(w.settings()); err != nil {
		return err
	}
	if err := validateWeb(w.WebTLS, w.Security); err != nil {
		return err
	}
	if w.MaxRegistrationRetries < w.InitialRegistrationRetries {
		return invalid(keyMaxRetries, w.MaxRegistrationRetries,
			fmt.Sprintf("at least %s (%d)", keyInitialRetries, w.InitialRegistrationRetries))
	}
	return nil
}
