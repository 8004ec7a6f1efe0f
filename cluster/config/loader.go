package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/magiconair/properties"

	"raftmaster/cluster/internal/words"
)

// Environment variables that both masters and workers read.
const (
	envDaemonOpts = "SPARK_DAEMON_JAVA_OPTS"
	envConfDir    = "SPARK_CONF_DIR"
	envSparkHome  = "SPARK_HOME"
	envLocalIP    = "SPARK_LOCAL_IP"
	envLocalHost  = "SPARK_LOCAL_HOSTNAME"
	envPublicDNS  = "SPARK_PUBLIC_DNS"
)

// option is a setting that can come from a property, an environment variable or both, besides its flag.
type option struct{ key, env string }

var (
	optCluster  = option{"spark.raftmaster.cluster", "RAFTMASTER_CLUSTER"}
	optLogLevel = option{"spark.raftmaster.log.level", "RAFTMASTER_LOG_LEVEL"}
)

// Properties that masters and workers share and that need more than parsing.
const (
	keyMessageSize = "spark.rpc.message.maxSize"
	keyRedaction   = "spark.redaction.regex"
)

// loader reads the sources that masters and workers have in common, and collects warnings.
type loader struct {
	Source
	options    map[string]string // the -D properties
	properties map[string]string // the properties file, overridden by options
	jvmOptions []string          // the other options, as VARIABLE: OPTION
	warnings   []string
	file       string // the properties file, if one was read
}

func newLoader(src Source) *loader {
	if src.LookupEnv == nil {
		src.LookupEnv = os.LookupEnv
	}
	if src.ReadFile == nil {
		src.ReadFile = os.ReadFile
	}
	if src.LocalHost == nil {
		src.LocalHost = machineAddress
	}
	if src.Resolve == nil {
		src.Resolve = resolve
	}
	if src.HomeDir == nil {
		src.HomeDir = os.UserHomeDir
	}
	return &loader{Source: src, options: map[string]string{}, properties: map[string]string{}}
}

// LookupIn returns a Source.LookupEnv for a list of NAME=value entries. The last entry for a name wins.
func LookupIn(environ []string) func(name string) (string, bool) {
	vars := map[string]string{}
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		vars[name] = value
	}
	return func(name string) (string, bool) { v, ok := vars[name]; return v, ok }
}

// runSteps calls the functions in order until one fails.
func runSteps(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (l *loader) warn(format string, args ...any) {
	l.warnings = append(l.warnings, fmt.Sprintf(format, args...))
}

// env returns an environment variable. As in Spark's scripts, an empty one counts as unset.
func (l *loader) env(name string) string {
	v, _ := l.LookupEnv(name)
	return strings.TrimSpace(v)
}

func (l *loader) propertyNames() []string { return slices.Sorted(maps.Keys(l.properties)) }

// readProperties reads the properties file and the -D options in SPARK_DAEMON_JAVA_OPTS and in the variable optsEnv.
// The latter wins, because Spark puts it last on the JVM's command line (launcher/SparkClassCommandBuilder.java). The
// JVM adds the options of the other three variables itself.
func (l *loader) readProperties(optsEnv string) error {
	for _, name := range []string{"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", envDaemonOpts, optsEnv, "_JAVA_OPTIONS"} {
		args, err := words.Split(l.env(name))
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		for _, arg := range args {
			if key, value, _ := strings.Cut(arg, "="); strings.HasPrefix(key, "-Dspark.") {
				l.options[key[len("-D"):]] = strings.TrimSpace(value)
			} else if strings.HasPrefix(name, "SPARK_") {
				l.jvmOptions = append(l.jvmOptions, name+": "+key)
			}
		}
	}
	err := l.readFile()
	maps.Copy(l.properties, l.options)
	return err
}

// warnJVMOptions warns about the options that only a JVM would use.
func (l *loader) warnJVMOptions() {
	for _, option := range l.jvmOptions {
		l.warn("%s has no effect: only -Dspark.* options are read", option)
	}
}

// confFile returns the path of a file in Spark's configuration directory, or "" if there is no such directory.
func (l *loader) confFile(name string) string {
	if dir := l.env(envConfDir); dir != "" {
		return filepath.Join(dir, name)
	}
	if home := l.env(envSparkHome); home != "" {
		return filepath.Join(home, "conf", name)
	}
	return ""
}

// parseFile reads a file as java.util.Properties does, which does not expand ${...}.
func (l *loader) parseFile(path string) (map[string]string, error) {
	data, err := l.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("properties file: %w", err)
	}
	file, err := (&properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}).LoadBytes(data)
	if err != nil {
		return nil, fmt.Errorf("properties file %s: %w", path, err)
	}
	return file.Map(), nil
}

// readFile reads --properties-file, which must exist, or else spark-defaults.conf if there is one.
func (l *loader) readFile() error {
	path := l.confFile("spark-defaults.conf")
	override(&path, l.Flags.PropertiesFile)
	file, err := l.parseFile(path)
	if err != nil && (l.Flags.PropertiesFile != nil || !errors.Is(err, fs.ErrNotExist)) {
		return err
	}
	if err == nil {
		l.file = path
	}
	for key, value := range file {
		if !strings.HasPrefix(key, "spark.") {
			l.warn("%s: %s has no effect: only spark.* properties are read", path, key)
			continue
		}
		value = strings.TrimSpace(value)
		if credentialFile.MatchString(key) && value != "" && !filepath.IsAbs(value) {
			value = filepath.Join(filepath.Dir(path), value)
		}
		l.properties[key] = value
	}
	return nil
}

// credentialFile matches the properties that name a certificate, key or token file. In a properties file, such a path
// is relative to that file, so that a directory of credentials works wherever it is copied.
var credentialFile = regexp.MustCompile(`^spark\.raftmaster\.(admin\.tokenFile|\w+\.tls\.(cert|key|ca|\w+Ca))$`)

// apply sets the fields of all settings whose property is present, in order.
func (l *loader) apply(settings []setting) error {
	for _, s := range settings {
		if v, ok := l.properties[s.key]; ok {
			if err := s.set(v); err != nil {
				return err
			}
		}
	}
	return nil
}

// lookup returns an option's value from a -D property, the environment or the file, in that order, with the name under
// which it was found. The name is empty if the option is not set.
func (l *loader) lookup(o option) (name, value string) {
	if _, ok := l.options[o.key]; !ok && l.env(o.env) != "" {
		return o.env, l.env(o.env)
	}
	if v, ok := l.properties[o.key]; ok {
		return o.key, v
	}
	return "", ""
}

// text returns the flag's value if it was given, and otherwise the option's.
func (l *loader) text(flag *string, o option) string {
	if flag != nil {
		return strings.TrimSpace(*flag)
	}
	_, v := l.lookup(o)
	return v
}

// port sets dst from the flag or the option, if either is given.
func (l *loader) port(dst, flag *int, o option) error {
	if flag != nil {
		*dst = *flag
		return nil
	}
	// Kubernetes sets SPARK_MASTER_PORT=tcp://1.2.3.4:7077 in every pod if a service is named spark-master.
	if name, v := l.lookup(o); name == o.env && strings.HasPrefix(v, "tcp://") {
		service := strings.ReplaceAll(strings.ToLower(strings.TrimSuffix(name, "_PORT")), "_", "-")
		l.warn("%s=%s has no effect: Kubernetes sets it for a service named %s", name, v, service)
		o.env = ""
	}
	if name, v := l.lookup(o); name != "" {
		return portNumber.read(name, v, dst)
	}
	return nil
}

// boolean sets dst from the flag or the option, if either is given.
func (l *loader) boolean(dst, flag *bool, o option) error {
	if name, v := l.lookup(o); name != "" && flag == nil {
		return boolean.read(name, v, dst)
	}
	override(dst, flag)
	return nil
}

// webPort is port for a master's web UI. In Spark the property overrides the flag, which its scripts always pass.
// Here it overrides only a flag that repeats the default, the initial value of dst.
func (l *loader) webPort(dst, flag *int, o option) error {
	property, set := l.properties[o.key]
	if set && flag != nil && *flag == *dst {
		flag, o.env = nil, ""
	}
	err := l.port(dst, flag, o)
	if set && property != strconv.Itoa(*dst) {
		l.warn("%s has no effect: --webui-port or %s overrides it", o.key, o.env)
	}
	return err
}

// override sets dst to the flag's value if it was given.
func override[T any](dst, flag *T) {
	if flag != nil {
		*dst = *flag
	}
}

// logLevel returns the log level. Unless one is set, it warns that Spark's logging configuration does not apply.
func (l *loader) logLevel(flag *string) string {
	level := l.text(flag, optLogLevel)
	for _, name := range []string{"log4j2.properties", "log4j.properties"} {
		if _, err := l.ReadFile(l.confFile(name)); err == nil && level == "" {
			l.warn("%s has no effect on this log, which goes to stderr: set %s", l.confFile(name), optLogLevel.env)
		}
	}
	return strings.ToLower(cmp.Or(level, DefaultLogLevel))
}

// EmptyFlagError reports a flag with an empty value. The usual cause is an unset shell variable, and treating the flag
// as absent could start a different cluster than intended.
type EmptyFlagError struct {
	Flag string // without dashes
}

func (e *EmptyFlagError) Error() string {
	return fmt.Sprintf("--%s is empty: check for an unset shell variable, or omit the flag", e.Flag)
}

// checkNotEmpty returns an *EmptyFlagError if one of the flags, by name, is given but blank.
func checkNotEmpty(flags map[string]*string) error {
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		if v := flags[name]; v != nil && strings.TrimSpace(*v) == "" {
			return &EmptyFlagError{Flag: name}
		}
	}
	return nil
}

// clamp limits the value of a property to a range, with a warning that mentions the limit.
func clamp[T cmp.Ordered](l *loader, key string, v *T, low, high T, limit string) {
	if *v < low || *v > high {
		l.warn("%s=%s is out of range, using %s", key, l.properties[key], limit)
		*v = min(max(*v, low), high)
	}
}

// adjustShared corrects the values of properties that are valid in Spark but not supported as they are.
func (l *loader) adjustShared(messageBytes *int, ui *CommonUI) {
	clamp(l, keyMessageSize, messageBytes, 0, MaxMessageBytes, "16 MiB")
	// A Java expression that RE2 rejects must neither reveal secrets nor, in a file shared with applications, prevent
	// the start. The empty expression matches everything.
	if _, err := regexp.Compile(ui.RedactionRegex); err != nil {
		l.warn("%s is not a valid RE2 expression, redacting all values", keyRedaction)
		ui.RedactionRegex = ""
	}
	if _, err := regexp.Compile(ui.StringRedactionRegex); err != nil {
		l.warn("%s is not a valid RE2 expression, redacting all values instead", keyStringRedaction)
		ui.RedactionRegex, ui.StringRedactionRegex = "", ""
	}
}

// warnUnused warns about properties that are listed in noEffect, and about unknown ones with one of the prefixes
// or among the security settings. Other properties belong to programs that share the file.
func (l *loader) warnUnused(known []string, noEffect map[string]string, prefixes ...string) {
	prefixes = append(prefixes, "spark.authenticate.", cryptoPrefix, "spark."+jwsFilter+".")
	for key := range l.properties {
		ours := slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
		switch {
		case noEffect[key] != "":
			l.warn("%s has no effect: %s", key, noEffect[key])
		case ours && !slices.Contains(known, key):
			l.warn("%s has no effect: unknown property", key)
		}
	}
}

// keysOf lists the properties of settings and options.
func keysOf(settings []setting, options ...option) []string {
	var keys []string
	for _, s := range settings {
		keys = append(keys, s.key)
	}
	for _, o := range options {
		keys = append(keys, o.key)
	}
	return keys
}
