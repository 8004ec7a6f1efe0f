package launcher

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"raftmaster/cluster/internal/script"
	"raftmaster/transport/spark/sparkmsg"
)

// Home is a Spark installation.
type Home struct {
	// Dir is the absolute path, the value of SPARK_HOME.
	Dir string
	// Release is the Spark release, such as "3.5.9", and Scala its Scala version, such as "2.12".
	Release, Scala string
}

var (
	coreJar = regexp.MustCompile(`^spark-core_([0-9]+\.[0-9]+)-([0-9]+\.[0-9]+.*)\.jar$`)

	errNoHome = errors.New("no Spark installation found: set SPARK_HOME to an unpacked Spark release " +
		"or to the pyspark package directory")
)

// OpenHome identifies the Spark installation in dir by the name of jars/spark-core_SCALA-RELEASE.jar.
func OpenHome(dir string) (*Home, error) {
	if dir == "" {
		return nil, errNoHome
	}
	abs, err := filepath.Abs(dir)
	if err != nil {
		return nil, fmt.Errorf("SPARK_HOME %s: %w", dir, err)
	}
	jars := filepath.Join(abs, "jars")
	entries, err := os.ReadDir(jars)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return nil, fmt.Errorf("%s is not a Spark installation: %w "+
			"(SPARK_HOME must contain bin and jars; for PySpark, use the package directory)", abs, err)
	case err != nil:
		return nil, fmt.Errorf("read Spark installation %s: %w", abs, err)
	}
	var found []string
	home := &Home{Dir: abs}
	for _, e := range entries {
		if m := coreJar.FindStringSubmatch(e.Name()); m != nil {
			found = append(found, e.Name())
			home.Scala, home.Release = m[1], m[2]
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("%s is not a Spark installation: %s has no spark-core_SCALA-RELEASE.jar", abs, jars)
	}
	if len(found) > 1 {
		return nil, fmt.Errorf("%s contains several Spark releases (%s): keep exactly one",
			jars, strings.Join(found, ", "))
	}
	if home.major() == 0 {
		return nil, fmt.Errorf("%s: invalid release in file name", filepath.Join(jars, found[0]))
	}
	return home, nil
}

// FindHome opens the Spark installation in dir, else in env's SPARK_HOME, else the one that owns the spark-class or
// spark-submit in env's PATH. That may be an unpacked release or PySpark installed by pip.
func FindHome(dir string, env []string) (*Home, error) {
	vars := newEnviron(env)
	if dir == "" {
		dir = vars.get("SPARK_HOME")
	}
	if dir != "" {
		return OpenHome(dir)
	}
	for _, name := range []string{"spark-class", "spark-submit"} {
		program, err := script.LookPath(name, vars.get("PATH"))
		if err != nil {
			continue
		}
		bin := filepath.Dir(program)
		candidates := []string{filepath.Dir(bin)}
		// pip copies the scripts to the bin directory of the Python environment and the package to its lib directory.
		packaged, err := filepath.Glob(filepath.Join(filepath.Dir(bin), "lib", "python3*", "site-packages", "pyspark"))
		if err != nil {
			return nil, fmt.Errorf("find PySpark for %s: %w", program, err)
		}
		for _, c := range append(candidates, packaged...) {
			if h, err := OpenHome(c); err == nil {
				return h, nil
			}
		}
	}
	return nil, errNoHome
}

// WireVersion returns the wire version of the installed release, or an error if the release is not supported.
func (h *Home) WireVersion() (sparkmsg.WireVersion, error) {
	f, ok := sparkmsg.WireVersionForBuild(h.Release, h.Scala)
	if !ok {
		return sparkmsg.WireUnknown, fmt.Errorf("unsupported Spark %s for Scala %s in %s: "+
			"use %s, built for its default Scala version", h.Release, h.Scala, h.Dir, sparkmsg.SupportedReleases())
	}
	return f, nil
}

// confDir returns the configuration directory for a value of SPARK_CONF_DIR.
func (h *Home) confDir(configured string) string {
	if configured != "" {
		return configured
	}
	return h.Dir + "/conf"
}

// major returns the major version, or 0 if the release is invalid.
func (h *Home) major() int {
	major, _ := sparkmsg.MinorRelease(h.Release)
	return major
}

// substitutesProfile reports whether the release knows {{RESOURCE_PROFILE_ID}}, which was added in 3.4.
func (h *Home) substitutesProfile() bool {
	major, minor := sparkmsg.MinorRelease(h.Release)
	return major > 3 || major == 3 && minor >= 4
}
