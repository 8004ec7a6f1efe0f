package realspark

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
)

// Programs holds the paths of the binaries under test.
type Programs struct {
	Raftmaster, Raftctl string
	dir                 string
}

// RaceMasters makes Binaries build the masters with the race detector. Set it
// before the first use.
var RaceMasters bool

// QuickJVMs restricts all JVMs to the C1 compiler and the serial collector, which halves the CPU time of short-lived
// JVMs. Benchmarks must not set it. Set it before creating the first cluster.
var QuickJVMs bool

// With the default MetaspaceSize, loading Spark's classes causes several full collections. Verifying them takes more
// than a tenth of a short job's CPU time.
const quickJVMs = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:MetaspaceSize=256m " +
	"-XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote"

var built struct {
	once sync.Once
	bin  Programs
	err  error
}

// Binaries builds raftmaster and raftctl from the source tree that this package
// belongs to, once per process. RemoveBinaries deletes them.
func Binaries() (Programs, error) {
	built.once.Do(func() { built.bin, built.err = buildBinaries() })
	return built.bin, built.err
}

// RemoveBinaries deletes the output of Binaries and ControlJar. Call it at the end of TestMain.
func RemoveBinaries() error {
	var errs []error
	for _, dir := range []string{built.bin.dir, jars.dir} {
		if dir != "" {
			errs = append(errs, os.RemoveAll(dir))
		}
	}
	return errors.Join(errs...)
}

func buildBinaries() (Programs, error) {
	dir, err := os.MkdirTemp("", "realspark-bin-")
	if err != nil {
		return Programs{}, err
	}
	bin, err := Build(dir, fmt.Sprint("-race=", RaceMasters))
	if err != nil {
		return Programs{}, errors.Join(err, os.RemoveAll(dir))
	}
	return bin, nil
}

// Build builds raftmaster and raftctl into dir, which must be absolute, with additional flags of "go build".
func Build(dir string, flags ...string) (Programs, error) {
	root, err := ModuleRoot()
	if err != nil {
		return Programs{}, err
	}
	args := append([]string{"build"}, flags...) // -C must come first
	// The paths are relative, because -C may lead to a release whose module has another name.
	args = append(args, "-o", dir+string(filepath.Separator), "./cmd/raftmaster", "./cmd/raftctl")
	cmd := exec.Command("go", args...)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return Programs{}, fmt.Errorf("go build: %w\n%s", err, out)
	}
	return ProgramsIn(dir), nil
}

// ProgramsIn returns the paths of the binaries that Build has written to dir.
func ProgramsIn(dir string) Programs {
	return Programs{Raftmaster: filepath.Join(dir, "raftmaster"), Raftctl: filepath.Join(dir, "raftctl"), dir: dir}
}

func (c *Cluster) programs() (Programs, error) {
	if c.opts.Programs != (Programs{}) {
		return c.opts.Programs, nil
	}
	return Binaries()
}

// ModuleRoot is the directory of go.mod above the working directory.
func ModuleRoot() (string, error) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		return "", fmt.Errorf("find module root: %w", err)
	}
	return strings.TrimSpace(string(out)), nil
}
