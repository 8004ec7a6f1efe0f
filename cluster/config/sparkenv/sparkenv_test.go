package sparkenv

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestLoad uses a minimal replacement for bin/load-spark-env.sh.
func TestLoad(t *testing.T) {
	home := t.TempDir()
	base := []string{"PATH=" + os.Getenv("PATH"), "SPARK_HOME=/another", "KEPT=a\nb", "not a variable"}
	if _, _, err := Load(context.Background(), home, base); err == nil ||
		!strings.Contains(err.Error(), "load-spark-env.sh") {
		t.Errorf("without the script: %v", err)
	}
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
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755),
			os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	write("bin/load-spark-env.sh", loader)
	write("conf/spark-env.sh",
		"echo out\necho err >&2\nSPARK_WORKER_CORES=7\nMULTI='x\ny=z'\n(sleep 3 >/dev/null 2>&1 &)\n")
	env, _, err := Load(context.Background(), home, base)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"SPARK_HOME": home, "SPARK_WORKER_CORES": "7",
		"SPARK_SCALA_VERSION": "2.13", "SPARK_CONF_DIR": home + "/conf",
		"SPARK_ENV_LOADED": "1", "KEPT": "a\nb", "MULTI": "x\ny=z"} {
		if got := getenv(env, name); got != want {
			t.Errorf("%s=%q, want %q", name, got, want)
		}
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
		if err == nil || !strings.Contains(err.Error(), want) ||
			!strings.Contains(err.Error(), home+"/conf/spark-env.sh") {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
	write("conf/spark-env.sh", "sleep 600")
	ctx, cancel := context.WithCancelCause(context.Background())
	cancel(io.ErrClosedPipe)
	if _, _, err := Load(ctx, home, base); !errors.Is(err, io.ErrClosedPipe) {
		t.Error(err)
	}
	if _, _, err := Load(context.Background(), home, []string{"PATH=/nowhere"}); err == nil ||
		!strings.Contains(err.Error(), "needs bash") {
		t.Error(err)
	}
}

// The environment is larger than a pipe's buffer, and a background process keeps the pipe open.
func TestLoadDoesNotWaitForBackgroundProcesses(t *testing.T) {
	dir := t.TempDir()
	large := strings.Repeat("x", 100<<10)
	text := "sleep 3600 >/dev/null 2>&1 &\nBACKGROUND=$!\nLARGE=" + large
	if err := os.WriteFile(filepath.Join(dir, "spark-env.sh"), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	env, _, err := Load(t.Context(), "", []string{"SPARK_CONF_DIR=" + dir})
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(getenv(env, "BACKGROUND"))
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Errorf("the background process is gone: %v", err)
	}
	if got := getenv(env, "LARGE"); got != large {
		t.Errorf("LARGE has %d bytes, want %d", len(got), len(large))
	}
}
