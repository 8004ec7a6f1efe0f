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
	"strings"
	"sync"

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
	src.LocalHost = sync.OnceValues(src.LocalHost) // each lookup may wait for the name server
	if src.Resolve == nil {
		src.Resolve = lookupHost
	}
	if src.HomeDir == nil {
		src.HomeDir = os.UserHomeDir
	}
	src.Flags = maps.Clone(src.Flags) // the loader removes a flag that is overridden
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
	if err := l.readFile(); err != nil {
		return err
	}
	maps.Copy(l.properties, l.options)
	return nil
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
	path, explicit := l.Flags[FlagPropertiesFile]
	if !explicit {
		path = l.confFile("spark-defaults.conf")
	}
	file, err := l.parseFile(path)
	if !explicit && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	l.file = path
	credentials := credentialKeys()
	for key, value := range file {
		if !strings.HasPrefix(key, "spark.") {
			l.warn("%s: %s has no effect: only spark.* properties are read", path, key)
			continue
		}
		value = strings.TrimSpace(value)
		if slices.Contains(credentials, key) && value != "" && !filepath.IsAbs(value) {
			value = filepath.Join(filepath.Dir(path), value)
		}
		l.properties[key] = value
	}
	return nil
}

// credentialKeys lists the properties that name a credential.
func credentialKeys() []string {
	all := append(new(Config).settings(), new(Worker).tokenFileSetting())
	return keysOf(slices.DeleteFunc(all, func(s setting) bool { return !s.credential }))
}

// firstEnv returns the value of the first of the variables that is set, or "".
func (l *loader) firstEnv(names ...string) string {
	for _, name := range names {
		if value := l.env(name); value != "" {
			return value
		}
	}
	return ""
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
		ui.RedactionRegex = ""
		ui.StringRedactionRegex = ""
	}
}

// warnUnused warns about properties that are listed in noEffect or sharedNoEffect, and about unknown ones with one of
// the prefixes or among the security settings. Other properties belong to programs that share the file.
func (l *loader) warnUnused(known []string, noEffect map[string]string, prefixes ...string) {
	prefixes = append(prefixes, "spark.authenticate.", cryptoPrefix, "spark."+jwsFilter+".")
	for key := range l.properties {
		ours := slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
		switch {
		case noEffect[key] != "":
			l.warn("%s has no effect: %s", key, noEffect[key])
		case sharedNoEffect[key] != "":
			l.warn("%s has no effect: %s", key, sharedNoEffect[key])
		case ours && !slices.Contains(known, key):
			l.warn("%s has no effect: unknown property", key)
		}
	}
}
