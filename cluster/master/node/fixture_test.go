package node

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/raftstore"
	"raftmaster/fsm"
)

// fixtureDir holds a data directory of each format as NAME.tar.gz, described by NAME.json.
const fixtureDir = "testdata/data-dirs"

type fixture struct {
	Format          int
	ProtocolVersion fsm.ProtocolVersion
	Digest          string
	Totals          fsm.Totals
	Commands        map[string]int // the number of log entries by command type
}

// Every fixture must load, both offline and in a running master, and together they must contain every command. After
// adding a command or a format, add a fixture:
//
//	go test ./cluster/master/node -run TestDataDirectoryFixtures -make-fixture NAME
func TestDataDirectoryFixtures(t *testing.T) {
	if *makeFixture != "" {
		writeFixture(t, *makeFixture)
	}
	t.Parallel()
	files, err := filepath.Glob(fixtureDir + "/*.json")
	require.NoError(t, err)
	commands, hasCurrentFormat := make(map[string]int), false
	for _, file := range files {
		var want fixture
		raw, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(raw, &want), "decode %s", file)
		maps.Copy(commands, want.Commands)
		hasCurrentFormat = hasCurrentFormat || want.Format == raftstore.DataFormat
		t.Run(filepath.Base(file), func(t *testing.T) {
			dir := unpack(t, strings.TrimSuffix(file, ".json")+".tar.gz")
			loadOffline(t, dir, want)
			loadOnline(t, dir, want)
		})
	}
	assert.True(t, hasCurrentFormat, "no fixture has format %d", raftstore.DataFormat)
	for n := range 256 {
		// The name of an unassigned type contains its number in parentheses.
		if name := fsm.CommandType(n).String(); !strings.Contains(name, "(") && commands[name] == 0 {
			t.Errorf("no fixture contains the command %s", name)
		}
	}
}

func loadOffline(t *testing.T, dir string, want fixture) {
	t.Helper()
	assert.Equal(t, want.Commands, countCommands(t, dir), "commands in the log")
	report, err := Recover(t.Context(), RecoverOptions{DataDir: dir, DryRun: true, Logger: hclog.NewNullLogger()})
	require.NoError(t, err)
	assert.Equal(t, want.Digest, report.Digest, "offline: digest")
}

func loadOnline(t *testing.T, dir string, want fixture) {
	t.Helper()
	c := newCluster(t, 1)
	m := c.members[0]
	m.dir = dir
	m.start()
	v := c.leader().node.View()
	assert.Equal(t, want.Digest, v.Digest().String(), "online")
	assert.Equal(t, want.Totals, v.Totals())
	c.propose()
	c.finalize()
	c.awaitVersion(fsm.CurrentProtocolVersion)
}

// countCommands decodes the log of a stopped master and counts its commands by type.
func countCommands(t *testing.T, dir string) map[string]int {
	t.Helper()
	out := make(map[string]int)
	err := DumpLog(dir, 0, 0, hclog.NewNullLogger(), func(e LogEntry) error {
		if e.Problem != "" {
			return errors.New(e.Problem)
		}
		if e.Command != "" {
			out[e.Command]++
		}
		return nil
	})
	require.NoError(t, err)
	return out
}

// unpack extracts a fixture into a temporary directory.
func unpack(t *testing.T, path string) string {
	t.Helper()
	raw, err := os.ReadFile(path)
	require.NoError(t, err)
	z, err := gzip.NewReader(bytes.NewReader(raw))
	require.NoError(t, err)
	dir, r := t.TempDir(), tar.NewReader(z)
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		require.NoError(t, err)
		require.True(t, filepath.IsLocal(h.Name), "%q is outside the directory", h.Name)
		if h.Typeflag == tar.TypeDir {
			continue
		}
		data, err := io.ReadAll(r)
		require.NoError(t, err)
		file := filepath.Join(dir, h.Name)
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
		require.NoError(t, os.WriteFile(file, data, 0o600))
	}
}
