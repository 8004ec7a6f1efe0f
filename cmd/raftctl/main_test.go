package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"raftmaster/cluster/testing/eventually"
	"raftmaster/cluster/testing/raftleak"
	"raftmaster/cluster/testing/testenv"
	"raftmaster/cmd/raftctl/internal/ctl"
)

// The tests of this package run whole command lines. Most use fake masters behind the real HTTP handlers
// (fake_test.go); the rest use real in-process masters (cluster_test.go).

func TestMain(m *testing.M) {
	// The tests mostly wait for elections, so run more of them at once than a small machine has cores. An explicit
	// -parallel is parsed later and takes precedence.
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	testenv.Clear()
	goleak.VerifyTestMain(m, raftleak.Ignore()...)
}

// deadEndpoint refuses connections.
const deadEndpoint = "http://127.0.0.1:1"

// shell runs raftctl with fixed global flags and environment. Its methods return modified copies.
type shell struct {
	t     *testing.T
	flags []string
	env   map[string]string
	term  ctl.Terminal
}

// at returns a shell without a terminal that passes the endpoints, if any.
func at(t *testing.T, endpoints ...string) shell {
	if len(endpoints) == 0 {
		return shell{t: t}
	}
	return shell{t: t}.with("--endpoints", strings.Join(endpoints, ","))
}

// with adds arguments that are not split at spaces.
func (s shell) with(flags ...string) shell {
	s.flags = slices.Concat(s.flags, flags)
	return s
}

func (s shell) setenv(key, value string) shell {
	env := map[string]string{key: value}
	maps.Copy(env, s.env)
	s.env = env
	return s
}

// typing simulates a terminal on which the user types input.
func (s shell) typing(input string) shell {
	s.term = ctl.Terminal{In: strings.NewReader(input), InTTY: true, ErrTTY: true}
	return s
}

// exec runs a command with a long default timeout, so that a loaded machine does not fail it.
func (s shell) exec(ctx context.Context, stdout, stderr io.Writer, line string) ctl.ExitCode {
	s.term.Out, s.term.Err, s.term.Getenv = stdout, stderr, func(key string) string { return s.env[key] }
	s.term.In = cmp.Or[io.Reader](s.term.In, strings.NewReader(""))
	return run(ctx, s.term, slices.Concat([]string{"--timeout", "60s"}, s.flags, strings.Fields(line)))
}

// run runs the command line formed by the words, split at spaces.
func (s shell) run(words ...string) result {
	var stdout, stderr strings.Builder
	line := strings.Join(words, " ")
	code := s.exec(s.t.Context(), &stdout, &stderr, line)
	r := result{s.t, line, code, stdout.String(), stderr.String()}
	assert.NotRegexp(s.t, note, r.stdout, "a note on the standard output of %s", line)
	return r
}

// note matches the lines that belong on standard error. Every command that a test runs is checked for them.
var note = regexp.MustCompile(`(?m)^((next|Next|undo|note|WARNING|Source):|answered by |waiting for |no \w+( match)?$)`)

type result struct {
	t              *testing.T
	line           string
	code           ctl.ExitCode
	stdout, stderr string
}

func (r result) String() string {
	return fmt.Sprintf("raftctl %.200s: exit code %d\nstdout: %s\nstderr: %s", r.line, r.code, r.stdout, r.stderr)
}

var spaces = regexp.MustCompile(` +`)

// contains searches both output streams, with runs of spaces collapsed.
func (r result) contains(text string) bool {
	return strings.Contains(spaces.ReplaceAllString(r.stdout+r.stderr, " "), text)
}

// check returns an error unless the command had the exit code and printed all texts.
func (r result) check(code ctl.ExitCode, texts ...string) error {
	missing := slices.DeleteFunc(slices.Clone(texts), r.contains)
	if r.code != code || len(missing) > 0 {
		return fmt.Errorf("want exit code %d and the missing texts %q\n%v", code, missing, r)
	}
	return nil
}

func (r result) expect(code ctl.ExitCode, texts ...string) result {
	r.t.Helper()
	assert.NoError(r.t, r.check(code, texts...))
	return r
}

func (r result) ok(texts ...string) result {
	r.t.Helper()
	return r.expect(ctl.ExitOK, texts...)
}

func (r result) lacks(texts ...string) {
	r.t.Helper()
	if i := slices.IndexFunc(texts, r.contains); i >= 0 {
		r.t.Errorf("unexpected %q\n%v", texts[i], r)
	}
}

// decode parses standard output as a single JSON value.
func decode[T any](r result) (v T) {
	r.t.Helper()
	require.NoError(r.t, json.Unmarshal([]byte(r.stdout), &v), "%v", r)
	return v
}

// background is a command that runs until it is interrupted.
type background struct {
	t      *testing.T
	lines  *bufio.Scanner
	stderr strings.Builder // may be read after stop
	// stop interrupts the command and returns its exit code and the unread output.
	stop func() (ctl.ExitCode, string)
}

func (s shell) start(line string) *background {
	ctx, cancel := context.WithTimeout(s.t.Context(), eventually.Timeout)
	r, w := io.Pipe()
	b := &background{t: s.t, lines: bufio.NewScanner(r)}
	done := make(chan ctl.ExitCode, 1)
	go func() {
		defer w.Close()
		done <- s.exec(ctx, w, &b.stderr, line)
	}()
	b.stop = sync.OnceValues(func() (ctl.ExitCode, string) {
		cancel()
		rest := ""
		for b.lines.Scan() {
			rest += b.lines.Text()
		}
		return <-done, rest
	})
	s.t.Cleanup(func() { b.stop() })
	return b
}

// next decodes the next line of output.
func next[T any](b *background) (v T) {
	b.t.Helper()
	if !b.lines.Scan() { // stderr is complete only after the command has stopped
		b.t.Fatalf("the command stopped: %s", b.stderr.String())
	}
	require.NoError(b.t, json.Unmarshal(b.lines.Bytes(), &v), b.lines.Text())
	return v
}

// writeFile creates a file with mode 0600 in a new directory.
func writeFile(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(data)
}

func checkPrivate(t *testing.T, path string) {
	t.Helper()
	info, err := os.Stat(path)
	require.NoError(t, err)
	assert.EqualValues(t, 0o600, info.Mode().Perm(), "mode of %s", path)
}
