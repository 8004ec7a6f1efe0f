package packaging

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"raftmaster/cluster/testing/capability"
	"raftmaster/cluster/testing/tier"
)

func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	require.NoError(t, err, "%s %q\n%s", name, args, out)
	return string(out)
}

func slow(t *testing.T) {
	t.Helper()
	tier.Need(t, tier.Full)
	if runtime.GOOS != "linux" {
		t.Skip("LEFT OUT: packages are made on Linux")
	}
}

// settings returns the values of each key in a unit's [Service] section.
func settings(t *testing.T, unit string) map[string][]string {
	t.Helper()
	raw, err := os.ReadFile(unit)
	require.NoError(t, err)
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
		assert.Contains(t, read(t, unit), "\nStartLimitIntervalSec=0\n", "%s: restarts are rate-limited", unit)
		for key, value := range want {
			assert.Equal(t, []string{value}, got[key], "%s: %s", unit, key)
		}
	}
	// JVMs generate code, and jobs share /tmp and use devices. In systemd 247, ProtectClock implies DeviceAllow.
	for _, key := range []string{"MemoryDenyWriteExecute", "PrivateTmp", "PrivateDevices",
		"SystemCallFilter", "ProtectHome", "ProtectClock", "DeviceAllow", "DevicePolicy"} {
		assert.Nil(t, settings(t, "systemd/raftmaster-worker.service")[key],
			"the worker's unit has %s, which jobs would inherit", key)
	}
}

// systemd accepts the units and rates their exposure below a threshold.
func TestUnitsForSystemd(t *testing.T) {
	capability.NeedProgram(t, "systemd-analyze")
	dir := t.TempDir()
	// This stands for a unit of the machine that draws a warning. Units beside the verified one take precedence.
	require.NoError(t, os.WriteFile(filepath.Join(dir, "network-online.target"), []byte("[Unit]\nUnknown=1\n"), 0o644))
	for unit, exposure := range map[string]string{"raftmaster.service": "20", "raftmaster-worker.service": "80"} {
		raw, err := os.ReadFile("systemd/" + unit)
		require.NoError(t, err)
		path := filepath.Join(dir, unit)
		// The program is not installed here.
		raw = bytes.ReplaceAll(raw, []byte("/usr/bin/raftmaster"), []byte("/bin/true"))
		require.NoError(t, os.WriteFile(path, raw, 0o644))
		warnings := output(t, "systemd-analyze", "verify", "--man=no", "--recursive-errors=no", path)
		assert.Empty(t, warnings, "systemd-analyze verify %s", unit)
		out := output(t, "systemd-analyze", "security", "--offline=true", "--threshold="+exposure, path)
		lines := strings.Split(strings.TrimSpace(out), "\n")
		t.Log(lines[len(lines)-1])
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	raw, err := os.ReadFile(path)
	require.NoError(t, err)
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
	require.NoError(t, yaml.Unmarshal([]byte(read(t, "compose.yaml")), &file))
	ports := make(map[string]bool)
	for _, name := range []string{"m1", "m2", "m3"} {
		s := file.Services[name]
		assert.Equal(t, name, s.Hostname)
		assert.Equal(t, name, s.Environment["SPARK_MASTER_HOST"])
		assert.Contains(t, s.Volumes, name+":/data")
		assert.True(t, s.ReadOnly, "%s is writable", name)
		assert.Equal(t, []string{"ALL"}, s.CapDrop, name)
		assert.Contains(t, file.Volumes, name)
		assert.Contains(t, s.Environment["RAFTMASTER_CLUSTER"], name+":7077", name)
		assert.Equal(t, 3, strings.Count(s.Environment["RAFTMASTER_CLUSTER"], ":7077"), name)
		for _, p := range s.Ports {
			assert.NotContains(t, ports, p, "%s: the port is taken twice", name)
			assert.Regexp(t, `^127\.0\.0\.1:`, p, "%s: the port is open to all", name)
			ports[p] = true
		}
	}
	for name, s := range file.Services {
		if s.Build.Context != "" {
			assert.FileExists(t, filepath.Join(s.Build.Context, s.Build.Dockerfile), name)
		}
	}
}

func TestContainerfile(t *testing.T) {
	text := read(t, "Containerfile")
	_, final, ok := strings.Cut(text, "\nFROM scratch\n")
	require.True(t, ok, "the image is not made from scratch")
	for _, want := range []string{"USER 65532:65532", "VOLUME /data", `"/usr/bin/raftctl", "health", "--live"`,
		"RAFTMASTER_DATA_DIR=/data", `ENTRYPOINT ["/usr/bin/raftmaster"]`} {
		assert.Contains(t, final, want)
	}
	assert.NotContains(t, final, " /tmp\n",
		"/tmp is the target of a COPY, which leaves it writable for root alone: copy its parent")
	mod := read(t, "../../go.mod")
	_, rest, _ := strings.Cut(mod, "\ngo ")
	need := strings.Join(strings.Split(strings.Fields(rest)[0], ".")[:2], ".")
	assert.Contains(t, text, "golang:"+need+"\n", "go.mod wants Go %s", need)
}
