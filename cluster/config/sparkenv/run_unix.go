//go:build unix

package sparkenv

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"raftmaster/cluster/internal/script"
)

const (
	// timeout limits the run time of conf/spark-env.sh.
	timeout = 30 * time.Second
	// maxBytes exceeds the environment that the kernel can pass to a process.
	maxBytes = 8 << 20
)

// program does what bin/spark-class does before it starts the JVM. It execs env where spark-class execs java, so that
// bash leaves the same variables. $1 is spark-env.sh, whose syntax is checked first because bash would continue after a
// syntax error, with variables missing. $2 is bin/load-spark-env.sh, or empty without a Spark installation.
const program = `if [ -n "$1" ]; then "$BASH" -n "$1" || exit 101; fi
raftmaster_limits="$(umask; ulimit -a)"
if [ -n "$2" ]; then . "$2"; else set -a; SPARK_ENV_LOADED=1 SPARK_CONF_DIR="${1%/*}"; . "$1"; fi
[ "$raftmaster_limits" = "$(umask; ulimit -a)" ] ||
  echo "ulimit and umask have no effect in this file: set them in the service or shell that starts raftmaster" >&2
exec env -0 >&3 3>&-`

func (s scripts) run(ctx context.Context, base []string) (env, warnings []string, err error) {
	path := getenv(base, "PATH")
	if path == "" {
		path = "/usr/bin:/bin"
	}
	bash, err := script.LookPath("bash", path)
	if err != nil {
		return nil, nil, fmt.Errorf("%s needs bash: %w", s.name(), err)
	}
	shell := &script.Script{
		Argv:    []string{bash, "-c", program, "bash", s.sparkEnv, s.loader},
		Env:     append([]string{}, base...), // with nil, bash would inherit the environment of this process
		Timeout: timeout, MaxOutput: maxBytes,
	}
	text, err := runWithPipe(ctx, shell)
	if err != nil {
		return nil, nil, fmt.Errorf("run %s: %w", s.name(), err)
	}
	entries, complete := strings.CutSuffix(text, "\x00")
	if !complete {
		err := fmt.Errorf("%s exited the shell before the environment was complete", s.name())
		return nil, nil, shell.WithStderr(err)
	}
	for line := range strings.Lines(shell.Stderr()) {
		warnings = append(warnings, s.name()+": "+strings.TrimSpace(line))
	}
	return strings.Split(entries, "\x00"), warnings, nil
}

// runWithPipe runs shell and returns what it wrote to descriptor 3. That is a pipe, because secrets must stay off the
// disk. A background process that the script started may keep the pipe open, so its end is shown by a marker, which is
// written when the shell has exited.
func runWithPipe(ctx context.Context, shell *script.Script) (string, error) {
	reader, writer, err := os.Pipe()
	if err != nil {
		return "", err
	}
	marker := rand.Text() + "\x00"
	var text string
	var reading errgroup.Group
	reading.Go(func() (err error) {
		defer reader.Close() // unblocks the writers if there is too much text
		text, err = readUntil(io.LimitReader(reader, maxBytes), marker)
		return err
	})

	shell.Files = []*os.File{writer}
	_, runErr := shell.Run(ctx)
	_, markerErr := io.WriteString(writer, marker)
	if err := errors.Join(runErr, markerErr, writer.Close(), reading.Wait()); err != nil {
		return "", err
	}
	return text, nil
}

// readUntil returns the text before marker, which ends with a NUL byte.
func readUntil(r io.Reader, marker string) (string, error) {
	var text strings.Builder
	entries := bufio.NewReader(r)
	for {
		entry, err := entries.ReadString(0)
		if err != nil {
			return "", fmt.Errorf("read at most %d bytes of environment: %w", maxBytes, err)
		}
		entry, last := strings.CutSuffix(entry, marker)
		text.WriteString(entry)
		if last {
			return text.String(), nil
		}
	}
}
