package sparkmsg

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/javaser"
)

// capture is one frame recorded between real Spark processes.
type capture struct {
	file    string // such as master-to-worker-LaunchExecutor-3
	version WireVersion
	frame   frame.Frame
	stream  []byte // the Java stream inside
}

// message returns Spark's name of the message.
func (c capture) message() string {
	part := strings.Split(c.file, "-")
	if part[3] == "ReplyToCheckExistence" || strings.HasPrefix(part[3], "ReplyTo") {
		return part[4]
	}
	return part[3]
}

func captures(t testing.TB) []capture { return readCaptures(t, "spark-", 250) }

// readCaptures reads the recordings of every release and requires at least atLeast of them.
func readCaptures(t testing.TB, prefix string, atLeast int) []capture {
	t.Helper()
	var out []capture
	for dir, version := range map[string]WireVersion{prefix + "3.5.9": WireB, prefix + "4.3.0": WireE,
		prefix + "3.5.9-scala2.13": WireG} {
		files, err := filepath.Glob(filepath.Join("testdata", dir, "*.bin"))
		require.NoError(t, err)
		for _, file := range files {
			raw, err := os.ReadFile(file)
			require.NoError(t, err)
			f, err := frame.NewReader(bytes.NewReader(raw)).Next()
			require.NoError(t, err, file)
			c := capture{
				file: strings.TrimSuffix(filepath.Base(file), ".bin"), version: version, frame: f, stream: f.Body,
			}
			if f.Type != frame.RPCResponse {
				req, err := frame.ParseRequest(f.Body)
				require.NoError(t, err, file)
				c.stream = req.Content
			}
			out = append(out, c)
		}
	}
	require.GreaterOrEqual(t, len(out), atLeast, "recordings found")
	return out
}

func find(t testing.TB, file string, version WireVersion) capture {
	return findIn(t, captures(t), file, version)
}

func findIn(t testing.TB, all []capture, file string, version WireVersion) capture {
	t.Helper()
	for _, c := range all {
		if c.file == file && c.version == version {
			return c
		}
	}
	t.Fatalf("no recording %s for wire version %s", file, version)
	return capture{}
}

func TestEveryCaptureDecodesToItsMessage(t *testing.T) {
	for _, c := range captures(t) {
		d, err := Decode(c.stream)
		require.NoError(t, err, "%s/%s", c.version, c.file)
		assert.Equal(t, c.message(), d.Msg.MessageName(), "%s %s", c.version, c.file)
		assert.True(t, d.WireVersions.Has(c.version), "%s/%s: identified as %s", c.version, c.file, d.WireVersions)
	}
}

// notReproduced lists recordings whose bytes depend on the history of the master's JVM: Scala 2.12 fills
// Enumeration.nmap when a value's name is first used, and serializes it from then on.
var notReproduced = map[string]bool{"B/master-to-driver-ExecutorUpdated-10": true}

func TestEncodeMatchesRecordedMaster(t *testing.T) {
	count := 0
	for _, c := range captures(t) {
		name := c.version.String() + "/" + c.file
		if !strings.HasPrefix(c.file, "master-to-") || notReproduced[name] {
			continue
		}
		d, err := Decode(c.stream)
		require.NoError(t, err, name)
		got, err := Encode(d.Msg, c.version)
		require.NoError(t, err, name)
		if !bytes.Equal(got, c.stream) {
			t.Errorf("%s: %d bytes, real %d, first difference at %d",
				name, len(got), len(c.stream), firstDifference(got, c.stream))
		}
		count++
	}
	assert.GreaterOrEqual(t, count, 120, "recordings compared")
}

// Workers, drivers and clients may use other collection classes than Encode does, but the decoded values must be equal.
func TestRecordingsSurviveRoundTrip(t *testing.T) {
	same := 0
	for _, c := range captures(t) {
		d, err := Decode(c.stream)
		require.NoError(t, err)
		got, err := Encode(d.Msg, c.version)
		require.NoError(t, err, "%s/%s", c.version, c.file)
		again, err := Decode(got)
		require.NoError(t, err, "%s/%s", c.version, c.file)
		assert.Equal(t, d.Msg, again.Msg, "%s/%s: changed in a round trip", c.version, c.file)
		assert.True(t, again.WireVersions.Has(c.version),
			"%s/%s: identified as %s after a round trip", c.version, c.file, again.WireVersions)
		if bytes.Equal(got, c.stream) {
			same++
		}
	}
	assert.GreaterOrEqual(t, same, 230, "only %d recordings were reproduced exactly", same)
}

func firstDifference(a, b []byte) int {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return i
		}
	}
	return min(len(a), len(b))
}

func TestCatalogueMatchesCaptures(t *testing.T) {
	all := loadCatalogues()
	absent := make(map[string]bool)
	for _, c := range captures(t) {
		g, err := javaser.Decode(c.stream, limits, nil)
		require.NoError(t, err)
		for _, class := range g.Classes {
			known := all.of[c.version].classes[class.Name]
			if known == nil {
				absent[class.Name] = true
				continue
			}
			assert.True(t, known.Equal(class),
				"%s/%s: descriptor of %s differs from the catalogue", c.version, c.file, class.Name)
		}
	}
	for name := range absent { // these only occur in payloads
		assert.NotRegexp(t, `^org\.apache\.spark\.`, name, "%s is not in any catalogue", name)
	}
}

func TestWireVersionsAreIdentified(t *testing.T) {
	scala213 := SetOf(WireC, WireD, WireE, WireF, WireG)
	for _, tt := range []struct {
		file    string
		version WireVersion
		want    WireVersionSet
	}{
		{"worker-to-master-CheckExistence", WireB, SetOf(WireA, WireB)},
		{"worker-to-master-CheckExistence", WireE, scala213},
		{"worker-to-master-RegisterWorker", WireB, SetOf(WireB)},
		{"worker-to-master-RegisterWorker", WireE, SetOf(WireD, WireE)},
		{"worker-to-master-RegisterWorker", WireG, SetOf(WireG)},
		{"worker-to-master-Heartbeat", WireB, SetOf(WireB)},
		{"worker-to-master-Heartbeat", WireE, SetOf(WireD, WireE)},
		{"driver-to-master-RegisterApplication", WireB, SetOf(WireB)},
		{"driver-to-master-RegisterApplication", WireE, SetOf(WireE)},
		{"driver-to-master-RegisterApplication", WireG, SetOf(WireG)},
		{"client-to-master-RequestSubmitDriver", WireB, SetOf(WireA, WireB)},
		{"client-to-master-RequestKillDriver", WireE, scala213},
		{"master-to-worker-ReplyToCheckExistence-Boolean", WireE, AllWireVersions},
	} {
		d, err := Decode(find(t, tt.file, tt.version).stream)
		require.NoError(t, err)
		assert.Equal(t, tt.want, d.WireVersions, "%s of %s", tt.file, tt.version)
	}
}
