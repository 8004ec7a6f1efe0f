package packaging

import (
	"bytes"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"raftmaster/cluster/testing/capability"
)

var full = flag.Bool("full", false, "also run the tests that build release binaries and packages")

func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
	return string(out)
}

func slow(t *testing.T) {
	t.Helper()
	if !*full {
		t.Skip("LEFT OUT without -full: this test builds release binaries")
	}
	if runtime.GOOS != "linux" {
		t.Skip("LEFT OUT: packages are made on Linux")
	}
}

// settings returns the values of each key in a unit's [Service] section.
func settings(t *testing.T, unit string) map[string][]string {
	t.Helper()
	raw, err := os.ReadFile(unit)
	if err != nil {
		t.Fatal(err)
	}
	out, section := make(map[string][]string), ""
	for line := range strings.Lines(string(raw)) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "[") {
			section = line
		}
		if key, value, ok := strings.Cut(line, "="); ok && section == "[Service]" && !strings.HasPrefix(line, "#") {
			out[key] = append(out[key], value)
		}
	}
	return out
}

func TestUnits(t *testing.T) {
	for unit, want := range map[string]map[string]string{
		"systemd/raftmaster.service": {"Type": "notify", "NotifyAccess": "main", "WatchdogSec": "60",
			"Restart": "on-failure", "RestartPreventExitStatus": "78",
			"NoNewPrivileges": "yes", "ProtectSystem": "strict", "StateDirectory": "raftmaster", "KillMode": "mixed",
			"ExecStart": "/usr/bin/raftmaster server $RAFTMASTER_OPTS"},
		"systemd/raftmaster-worker.service": {"Type": "notify", "NotifyAccess": "main", "WatchdogSec": "60",
			"Restart": "on-failure", "KillMode": "mixed",
			"NoNewPrivileges": "yes", "OOMPolicy": "continue",
			"ExecStart": "/usr/bin/raftmaster worker $RAFTMASTER_OPTS"},
	} {
		got := settings(t, unit)
		// A transient failure can last for hours.
		if !strings.Contains(read(t, unit), "\nStartLimitIntervalSec=0\n") {
			t.Errorf("%s: restarts are rate-limited", unit)
		}
		for key, value := range want {
			if !slices.Equal(got[key], []string{value}) {
				t.Errorf("%s: %s=%q, want %q", unit, key, got[key], value)
			}
		}
	}
	// JVMs generate code, and jobs share /tmp and use devices.
	for _, key := range []string{"MemoryDenyWriteExecute", "PrivateTmp", "PrivateDevices",
		"SystemCallFilter", "ProtectHome"} {
		if got := settings(t, "systemd/raftmaster-worker.service")[key]; got != nil {
			t.Errorf("the worker's unit has %s=%q, which jobs would inherit", key, got)
		}
	}
}

// systemd accepts the units and rates their exposure below a threshold.
func TestUnitsForSystemd(t *testing.T) {
	capability.NeedProgram(t, "systemd-analyze")
	dir := t.TempDir()
	for unit, exposure := range map[string]string{"raftmaster.service": "20", "raftmaster-worker.service": "80"} {
		raw, err := os.ReadFile("systemd/" + unit)
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, unit)
		// The program is not installed here.
		if err := os.WriteFile(path, bytes.ReplaceAll(raw, []byte("/usr/bin/raftmaster"), []byte("/bin/true")),
			0o644); err != nil {
			t.Fatal(err)
		}
		if out := output(t, "systemd-analyze", "verify", "--man=no", path); out != "" {
			t.Errorf("systemd-analyze verify %s:\n%s", unit, out)
		}
		out := output(t, "systemd-analyze", "security", "--offline=true", "--threshold="+exposure, path)
		lines := strings.Split(strings.TrimSpace(out), "\n")
		t.Log(lines[len(lines)-1])
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(raw)
}

type service struct {
	Image, Hostname string
	Environment     map[string]string
	Ports, Volumes  []string
	ReadOnly        bool     `yaml:"read_only"`
	CapDrop         []string `yaml:"cap_drop"`
	Build           struct{ Context, Dockerfile string }
}

// The compose file defines three masters with the same cluster list.
func TestComposeFile(t *testing.T) {
	var file struct {
		Services map[string]service
		Volumes  map[string]any
	}
	if err := yaml.Unmarshal([]byte(read(t, "compose.yaml")), &file); err != nil {
		t.Fatal(err)
	}
	ports := make(map[string]bool)
	for _, name := range []string{"m1", "m2", "m3"} {
		s := file.Services[name]
		if s.Hostname != name || s.Environment["SPARK_MASTER_HOST"] != name ||
			!slices.Contains(s.Volumes, name+":/data") || !s.ReadOnly ||
			!slices.Equal(s.CapDrop, []string{"ALL"}) {
			t.Errorf("%s: %+v", name, s)
		}
		if _, ok := file.Volumes[name]; !ok {
			t.Errorf("no volume %s", name)
		}
		if !strings.Contains(s.Environment["RAFTMASTER_CLUSTER"], name+":7077") ||
			strings.Count(s.Environment["RAFTMASTER_CLUSTER"], ":7077") != 3 {
			t.Errorf("%s: list %q", name, s.Environment["RAFTMASTER_CLUSTER"])
		}
		for _, p := range s.Ports {
			if ports[p] || !strings.HasPrefix(p, "127.0.0.1:") {
				t.Errorf("%s: port %s is taken twice, or open to all", name, p)
			}
			ports[p] = true
		}
	}
	for name, s := range file.Services {
		if _, err := os.Stat(filepath.Join(s.Build.Context, s.Build.Dockerfile)); err != nil && s.Build.Context != "" {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestContainerfile(t *testing.T) {
	text := read(t, "Containerfile")
	if _, final, ok := strings.Cut(text, "\nFROM scratch\n"); !ok {
		t.Error("the image is not made from scratch")
	} else {
		for _, want := range []string{"USER 65532:65532", "VOLUME /data", `"/usr/bin/raftctl", "health", "--live"`,
			"RAFTMASTER_DATA_DIR=/data", `ENTRYPOINT ["/usr/bin/raftmaster"]`} {
			if !strings.Contains(final, want) {
				t.Errorf("the image lacks %s", want)
			}
		}
		if strings.Contains(final, " /tmp\n") {
			t.Error("/tmp is the target of a COPY, which leaves it writable for root alone: copy its parent")
		}
	}
	mod := read(t, "../../go.mod")
	_, rest, _ := strings.Cut(mod, "\ngo ")
	if need := strings.Join(strings.Split(strings.Fields(rest)[0], ".")[:2], "."); !strings.Contains(text,
		"golang:"+need+"\n") {
		t.Errorf("go.mod wants Go %s", need)
	}
}
