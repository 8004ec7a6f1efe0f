package javaser_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/javaser"
)

// capturedStreams returns every Java stream in the recordings of real Spark processes, by file name.
func capturedStreams(t testing.TB) map[string][]byte {
	t.Helper()
	out := make(map[string][]byte)
	for _, glob := range []string{"testdata/executor-*/*.bin", "../sparkmsg/testdata/spark-*/*.bin"} {
		files, err := filepath.Glob(glob)
		require.NoError(t, err)
		for _, file := range files {
			raw, err := os.ReadFile(file)
			require.NoError(t, err)
			f, err := frame.NewReader(bytes.NewReader(raw)).Next()
			require.NoError(t, err, file)
			if f.Type == frame.RPCFailure {
				continue
			}
			body := f.Body
			if f.Type != frame.RPCResponse {
				req, err := frame.ParseRequest(body)
				require.NoError(t, err, file)
				body = req.Content
			}
			if bytes.HasPrefix(body, []byte{0xAC, 0xED}) {
				out[file] = body
			}
		}
	}
	require.GreaterOrEqual(t, len(out), 300, "recorded streams found")
	return out
}

func TestEveryCapturedStreamReencodesToItself(t *testing.T) {
	for file, stream := range capturedStreams(t) {
		g, err := javaser.Decode(stream, javaser.Limits{}, nil)
		require.NoError(t, err, file)
		back, err := javaser.Encode(g.Root, javaser.Limits{})
		require.NoError(t, err, file)
		assert.Equal(t, stream, back,
			"%s: re-encoding changed the stream (%d bytes, now %d)", file, len(stream), len(back))
	}
}

func TestKnownDescriptorsAreSharedBetweenStreams(t *testing.T) {
	known := javaser.NewRegistry()
	for file, stream := range capturedStreams(t) {
		g, err := javaser.Decode(stream, javaser.Limits{}, nil)
		require.NoError(t, err)
		for _, c := range g.Classes {
			internAll(known, c)
		}
		again, err := javaser.Decode(stream, javaser.Limits{}, known)
		require.NoError(t, err, file)
		for i, c := range again.Classes {
			assert.True(t, c.Equal(g.Classes[i]), "%s: descriptor %s changed", file, c.Name)
			assert.Same(t, known.Intern(c), c, "%s: descriptor %s was not taken from the registry", file, c.Name)
		}
		back, err := javaser.Encode(again.Root, javaser.Limits{})
		require.NoError(t, err, file)
		assert.Equal(t, stream, back, file)
	}
}

func internAll(r *javaser.Registry, c *javaser.Class) *javaser.Class {
	if c == nil {
		return nil
	}
	super := internAll(r, c.Super)
	return r.Intern(javaser.NewClass(c.Name, c.SUID, c.Flags, c.Fields, super))
}
