package launcher_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/worker/launcher"
	"raftmaster/cluster/worker/launcher/launchertest"
)

// TestRecordedAnswersOfSpark replays the output of Spark's command builder for random commands. The flag
// -record-launcher of cluster/testing/realspark records it.
func TestRecordedAnswersOfSpark(t *testing.T) {
	files, err := filepath.Glob("testdata/spark-*.json")
	require.NoError(t, err)
	require.Len(t, files, 2)
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		var recordings []launchertest.Recording
		require.NoError(t, json.Unmarshal(text, &recordings))
		pairs := 0
		for _, r := range recordings {
			pairs += len(r.Pairs)
			replay(t, r)
		}
		assert.GreaterOrEqual(t, pairs, 100, "cases in %s", file)
	}
}

func replay(t *testing.T, r launchertest.Recording) {
	t.Helper()
	root, dir, jdk := t.TempDir(), t.TempDir(), t.TempDir()
	require.NoError(t, launchertest.MakeJava(jdk))
	require.NoError(t, launchertest.MakeRoot(root, filepath.Join(jdk, "bin", "java")))
	require.NoError(t, r.MakeHome(dir))
	home, err := launcher.OpenHome(dir)
	require.NoError(t, err)
	r, err = launchertest.Place(r, root, dir, jdk)
	require.NoError(t, err)
	scratch := t.TempDir()
	for i, p := range r.Pairs {
		assert.Empty(t, launchertest.Difference(p.Answer, p.Case.Ask(home, launchertest.Entries(r.Env), scratch)),
			"%s, case %d\n%+v", r.Release, i, p.Case)
	}
}
