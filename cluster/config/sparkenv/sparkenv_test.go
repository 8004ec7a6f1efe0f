package sparkenv

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestLoad uses a minimal replacement for bin/load-spark-env.sh.
func TestLoad(t *testing.T) {
	home := t.TempDir()
	base := []string{"PATH=" + os.Getenv("PATH"), "SPARK_HOME=/another", "KEPT=a\nb", "not a variable"}
	_, _, err := Load(context.Background(), home, base)
	assert.ErrorContains(t, err, "load-spark-env.sh", "without the script")
	loader := `export SPARK_ENV_LOADED=1
export SPARK_CONF_DIR="${SPARK_CONF_DIR:-"${SPARK_HOME}"/conf}"
set -a
. "$SPARK_CONF_DIR/spark-env.sh"
set +a
export SPARK_SCALA_VERSION=2.13
`
	write := func(name, text string) {
		t.Helper()
		path := filepath.Join(home, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
	}
	write("bin/load-spark-env.sh", loader)
	write("conf/spark-env.sh",
		"echo out\necho err >&2\nSPARK_WORKER_CORES=7\nMULTI='x\ny=z'\n(sleep 3 >/dev/null 2>&1 &)\n")
	env, _, err := Load(context.Background(), home, base)
	require.NoError(t, err)
	for name, want := range map[string]string{"SPARK_HOME": home, "SPARK_WORKER_CORES": "7",
		"SPARK_SCALA_VERSION": "2.13", "SPARK_CONF_DIR": home + "/conf",
		"SPARK_ENV_LOADED": "1", "KEPT": "a\nb", "MULTI": "x\ny=z"} {
		assert.Equal(t, want, getenv(env, name), name)
	}
	for text, want := range map[string]string{
		"echo that went wrong >&2; exit 3":       "exit status 3; stderr: that went wrong",
		"echo bye >&2; exit 0":                   "exited the shell before the environment was complete; stderr: bye",
		"if true; then":                          "syntax error",
		"kill -9 $$":                             "signal: killed",
		"head -c 9000000 /dev/zero | tr '\\0' x": "output exceeds",
	} {
		write("conf/spark-env.sh", text)
		_, _, err := Load(context.Background(), home, base)
		assert.ErrorContains(t, err, want, "%q", text)
		assert.ErrorContains(t, err, home+"/conf/spark-env.sh", "%q", text)
	}
	write("conf/spark-env.sh", "sleep 600")
	ctx, cancel := context.WithCancelCause(context.Background())
	cancel(io.ErrClosedPipe)
	_, _, err = Load(ctx, home, base)
	assert.ErrorIs(t, err, io.ErrClosedPipe)
	_, _, err = Load(context.Background(), home, []string{"PATH=/nowhere"})
	assert.ErrorContains(t, err, "needs bash")
}

// The environment is larger than a pipe's buffer, and a background process keeps the pipe open.
func TestLoadDoesNotWaitForBackgroundProcesses(t *testing.T) {
	dir := t.TempDir()
	large := strings.Repeat("x", 100<<10)
	text := "sleep 3600 >/dev/null 2>&1 &\nBACKGROUND=$!\nLARGE=" + large
	require.NoError(t, os.WriteFile(filepath.Join(dir, "spark-env.sh"), []byte(text), 0o644))
	env, _, err := Load(t.Context(), "", []string{"SPARK_CONF_DIR=" + dir})
	require.NoError(t, err)
	pid, err := strconv.Atoi(getenv(env, "BACKGROUND"))
	require.NoError(t, err)
	assert.NoError(t, syscall.Kill(pid, syscall.SIGKILL), "the background process is gone")
	assert.Equal(t, large, getenv(env, "LARGE"))
}
