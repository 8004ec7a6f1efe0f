package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"raftmaster/cluster/internal/words"
	"raftmaster/transport/hosts"
)

// WorkerFlags holds a worker's command line flags. A nil field means that the flag was not given.
type WorkerFlags struct {
	// Masters is the positional argument, spark://a:7077,b:7077.
	Masters        *string
	Host           *string
	Port           *int
	WebUIPort      *int
	Cores          *int
	Memory         *string
	WorkDir        *string
	PropertiesFile *string
	LogLevel       *string
	LogJSON        *bool
	TokenFile      *string
	// Security holds the given flags of WebSettings, by name.
	Security map[string]string
}

func (f WorkerFlags) checkNotEmpty() error {
	flags := map[string]*string{
		"host": f.Host, "memory": f.Memory, "work-dir": f.WorkDir, "properties-file": f.PropertiesFile,
		"log-level": f.LogLevel, "token-file": f.TokenFile,
	}
	for name, value := range f.Security {
		flags[name] = &value
	}
	return checkNotEmpty(flags)
}

// WorkerHost describes the machine that a worker runs on. Nil functions default to the real machine.
type WorkerHost struct {
	// SparkHome and Release identify the installed Spark, on which some defaults depend.
	SparkHome, Release string
	ReadFile           func(path string) ([]byte, error)
	LocalHost          func() (string, error)
	// CPUs and MemoryMB return the resources available to this process.
	CPUs     func() int
	MemoryMB func() (int, error)
}

// workerLoader holds the state of one call of LoadWorker.
type workerLoader struct {
	*loader
	flags  WorkerFlags
	host   WorkerHost
	worker *Worker
}

// LoadWorker returns the validated configuration of a worker. environ is the worker's environment, including the
// variables set by conf/spark-env.sh.
func LoadWorker(flags WorkerFlags, environ []string, host WorkerHost) (*Worker, []Warning, error) {
	if home, _ := LookupIn(environ)(envSparkHome); strings.TrimSpace(home) == "" {
		environ = append(slices.Clip(environ), envSparkHome+"="+host.SparkHome) // locates spark-defaults.conf
	}
	src := Source{
		Flags:     Flags{PropertiesFile: flags.PropertiesFile},
		LookupEnv: LookupIn(environ),
		ReadFile:  host.ReadFile,
		LocalHost: host.LocalHost,
	}
	l := &workerLoader{
		loader: newLoader(src),
		flags:  flags,
		host:   host.withDefaults(),
		worker: defaultWorker(host.Release),
	}
	err := runSteps(
		flags.checkNotEmpty,
		func() error { return l.readProperties(envWorkerOpts) },
		func() error { return l.applySecurity(&l.worker.Security, restKeys...) },
		l.applyProperties, l.applyShuffleService, l.applyResources, l.applyMasters, l.applyAddresses,
		l.applyCores, l.applyMemory, l.applyDirectories, l.worker.validate,
	)
	if err != nil {
		return nil, nil, err
	}
	var warnings []Warning
	for _, w := range slices.Sorted(slices.Values(l.warnings)) {
		warnings = append(warnings, Warning(w))
	}
	return l.worker, warnings, nil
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

func (l *workerLoader) applyProperties() error {
	w := l.worker
	if err := l.apply(w.settings()); err != nil {
		return err
	}
	w.Properties, w.UI.MetricsPaths = l.properties, l.metricsPaths("worker")
	w.TokenFile = l.text(l.flags.TokenFile, optTokenFile)
	w.WebTLS = webTLS(l.tlsValues(WebSettings, l.flags.Security))
	w.LogLevel = l.logLevel(l.flags.LogLevel)
	override(&w.LogJSON, l.flags.LogJSON)
	l.adjustShared(&w.MessageMaxBytes, &w.UI.CommonUI)
	// The minimums are Spark's (util/logging/RollingPolicy.scala).
	clamp(l.loader, keyRollingInterval, &w.Rolling.Interval, time.Minute, math.MaxInt64, "60 seconds")
	clamp(l.loader, keyRollingSize, &w.Rolling.MaxBytes, 80<<10, math.MaxInt64, "80 KiB")

	known := append(keysOf(w.settings(), optWorkerWebUIPort), masterKeys()...) // a master may share the file
	for key := range l.properties {
		if strings.HasPrefix(key, resourcePrefix) {
			known = append(known, key) // checked by applyResources
		}
	}
	l.warnUnused(known, workerNoEffect, "spark.worker.", "spark.raftmaster.")
	return nil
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

func (l *workerLoader) applyMasters() error {
	list := l.text(l.flags.Masters, optCluster)
	if l.flags.Masters == nil {
		list = cmp.Or(list, l.env("SPARK_MASTER_URL")) // the convention of container images
	}
	if list == "" {
		return errors.New("the list of masters is missing or empty: " +
			"pass all masters, as in raftmaster worker spark://a:7077,b:7077,c:7077")
	}
	masters, err := ParseCluster(list)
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
	return err
}

// applyAddresses sets the worker's own hosts and ports.
func (l *workerLoader) applyAddresses() (err error) {
	w := l.worker
	given := cmp.Or(l.text(l.flags.Host, option{}), l.env(envLocalHost), l.env(envLocalIP))
	if w.Host = given; given == "" || hosts.Wildcard(given) {
		if w.Host, err = l.localHost(w.Masters); err != nil {
			return err
		}
	}
	if ip := net.ParseIP(w.Host); ip != nil && ip.To4() == nil {
		w.Host = "[" + w.Host + "]" // as in Spark's IDs and URLs
	}
	if w.BindHost = w.Host; hosts.Wildcard(given) {
		w.BindHost = given
	}
	w.WebUIHost = cmp.Or(l.env(envLocalIP), w.WebUIHost)
	w.PublicHost = cmp.Or(l.env(envPublicDNS), w.Host)
	remote := slices.IndexFunc(w.Masters, func(a Address) bool { return !hosts.Loopback(a.Host) })
	if remote >= 0 && hosts.Loopback(w.Host) {
		l.warn("this worker advertises the loopback host %s, which master %s and remote drivers cannot "+
			"reach: set --host",
			w.Host, w.Masters[remote])
	}
	return cmp.Or(
		checkHost("host", w.Host),
		check(uriHost.MatchString(w.Host) || net.ParseIP(unbracket(w.Host)) != nil, "host", w.Host,
			"an address or a name that is valid in a Spark URL (no underscores): set --host or SPARK_LOCAL_HOSTNAME"),
		l.port(&w.Port, l.flags.Port, optWorkerPort),
		l.port(&w.WebUIPort, l.flags.WebUIPort, optWorkerWebUIPort),
		// As in Spark, the property beats the flag, which start-worker.sh always passes.
		l.apply([]setting{bind(optWorkerWebUIPort.key, &w.WebUIPort, portNumber)}),
		checkHost(envPublicDNS, w.PublicHost),
	)
}

func (l *workerLoader) applyCores() error {
	switch name, value := l.lookup(optWorkerCores); {
	case l.flags.Cores != nil:
		l.worker.Cores = *l.flags.Cores
	case name != "":
		return positive.read(name, value, &l.worker.Cores)
	default:
		l.worker.Cores = l.host.CPUs()
	}
	return nil
}

func (l *workerLoader) applyMemory() error {
	name, value := l.lookup(optWorkerMemory)
	if l.flags.Memory != nil {
		name, value = "memory", strings.TrimSpace(*l.flags.Memory)
	}
	if name == "" {
		total, err := l.host.MemoryMB()
		if err != nil {
			return fmt.Errorf("determine available memory: %w; set --memory", err)
		}
		// Leave 1 GiB to the system, but offer at least 1 GiB (WorkerArguments.inferDefaultMemory).
		l.worker.MemoryMB = max(total-1024, 1024)
		return nil
	}
	bytes, ok := byteSize.parse(value)
	if mb := bytes >> 20; ok && mb >= 1 && mb <= math.MaxInt32 {
		l.worker.MemoryMB = int(mb)
		return nil
	}
	allowed := "a size of at least 1m and below 2048t, such as 512m or 16g"
	if _, err := strconv.Atoi(value); err == nil && ok {
		allowed += "; a number without a unit counts bytes (did you mean " + value + "m?)"
	}
	return invalid(name, value, allowed)
}

// applyDirectories sets the work and scratch directories. They are made absolute, because executors and drivers run in
// other working directories.
func (l *workerLoader) applyDirectories() (err error) {
	w := l.worker
	if w.WorkDir = l.text(l.flags.WorkDir, optWorkDir); w.WorkDir == "" {
		if l.host.SparkHome == "" {
			return errors.New("no default work directory without SPARK_HOME: set --work-dir")
		}
		w.WorkDir = filepath.Join(l.host.SparkHome, "work")
	}
	if w.WorkDir, err = filepath.Abs(w.WorkDir); err != nil {
		return fmt.Errorf("resolve work directory: %w", err)
	}
	dirs, sep := cmp.Or(l.env("SPARK_LOCAL_DIRS"), l.properties[keyLocalDir], l.javaTempDir()), ","
	if v := l.env("SPARK_EXECUTOR_DIRS"); v != "" {
		dirs, sep = v, ":"
	}
	w.LocalDirs = splitList(dirs, sep)
	for i, dir := range w.LocalDirs {
		if w.LocalDirs[i], err = filepath.Abs(dir); err != nil {
			return fmt.Errorf("resolve local directory %s: %w", dir, err)
		}
	}
	return check(len(w.LocalDirs) > 0, keyLocalDir, strconv.Quote(dirs), "one or more comma-separated directories")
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
	return cmp.Or(
		checkRange("port", w.Port, 0, math.MaxUint16),
		checkRange("webui-port", w.WebUIPort, 0, math.MaxUint16),
		checkRange("cores", w.Cores, 1, math.MaxInt32),
		checkLogLevel(w.LogLevel),
		validateWeb(w.WebTLS, w.Security),
		check(w.MaxRegistrationRetries >= w.InitialRegistrationRetries,
			"spark.worker.maxRegistrationRetries", w.MaxRegistrationRetries,
			fmt.Sprintf("at least spark.worker.initialRegistrationRetries (%d)", w.InitialRegistrationRetries)),
	)
}
