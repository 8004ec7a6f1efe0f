package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/config"
	"raftmaster/cluster/config/sparkenv"
	"raftmaster/cluster/master"
	"raftmaster/cluster/master/node"
	"raftmaster/cluster/master/raftstore"
	"raftmaster/cluster/security"
	"raftmaster/fsm"
)

// Permanent errors exit with 78 and possibly temporary ones with 1. Each is printed once.
func TestExitCodeOfAFailedMaster(t *testing.T) {
	listen := func(err error) error {
		return fmt.Errorf("cannot listen: %w", &net.OpError{Op: "listen", Net: "tcp", Err: err})
	}
	storage := func(errno syscall.Errno) error {
		return fmt.Errorf("%w: %w", raftstore.ErrStorage, &os.PathError{Op: "mkdir", Path: "/x", Err: errno})
	}
	for name, tc := range map[string]struct {
		err  error
		want int
	}{
		"corrupt":          {fmt.Errorf("%w: raft.db", raftstore.ErrDamaged), exitConfig},
		"foreign":          {fmt.Errorf("%w: raft.db", raftstore.ErrForeign), exitConfig},
		"other cluster":    {fmt.Errorf("%w: x", raftstore.ErrOtherCluster), exitConfig},
		"unreachable":      {fmt.Errorf("%w: x", master.ErrStranded), exitConfig},
		"newer protocol":   {fmt.Errorf("restore: %w", &fsm.ProtocolVersionError{Needed: 3, Known: 2}), exitConfig},
		"unknown command":  {fmt.Errorf("%w 9: %w", node.ErrBadEntry, fsm.ErrMalformed), exitConfig},
		"no permission":    {storage(syscall.EACCES), exitConfig},
		"not a directory":  {storage(syscall.ENOTDIR), exitConfig},
		"no such host":     {listen(&net.DNSError{Err: "no such host", Name: "x", IsNotFound: true}), exitFailed},
		"DNS failure":      {listen(&net.DNSError{Err: "misbehaving", Name: "x", IsTemporary: true}), exitFailed},
		"not assignable":   {listen(os.NewSyscallError("bind", syscall.EADDRNOTAVAIL)), exitFailed},
		"no address yet":   {&usageError{config.ErrNoAddress}, exitFailed},
		"clock not set":    {&usageError{fmt.Errorf("certificate: %w", security.ErrNotValidNow)}, exitFailed},
		"script waits":     {&usageError{fmt.Errorf("spark-env.sh: %w", sparkenv.ErrTimeout)}, exitFailed},
		"wrong address":    {fmt.Errorf("%w: %w", node.ErrWrongAddress, syscall.ECONNREFUSED), exitConfig},
		"new name unknown": {fmt.Errorf("%w: %w", node.ErrWrongAddress, &net.DNSError{Name: "x"}), exitFailed},
		"port in use":      {listen(os.NewSyscallError("bind", syscall.EADDRINUSE)), exitFailed},
		"directory in use": {fmt.Errorf("%w: x", raftstore.ErrInUse), exitFailed},
		"read-only":        {storage(syscall.EROFS), exitFailed},
		"disk full":        {storage(syscall.ENOSPC), exitFailed},
		"other":            {errors.New("unclassified"), exitFailed},
	} {
		b := newFakeProgram(nil, stopAtOnce)
		b.run = func(context.Context, config.Config, hclog.Logger, string) error { return tc.err }
		code, _ := b.main("server", "--host", "h", "--data-dir", t.TempDir())
		assert.Equal(t, tc.want, code, "%s: exit code", name)
		assert.Equal(t, 1, strings.Count(b.log.String(), tc.err.Error()),
			"%s: reports of the error in:\n%s", name, b.log.String())
	}
}

// The same holds for a real process with real causes.
func TestProcessExitCodes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file, token, missing := filepath.Join(dir, "file"), filepath.Join(dir, "token"), filepath.Join(dir, "missing")
	writeFile(t, file, "x")
	writeFile(t, token, "\n")
	writeFile(t, filepath.Join(dir, "foreign", "raft.db"), strings.Repeat("no log ", 10000))
	for _, tc := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"--token-file", missing}, exitConfig, missing},
		{[]string{"--token-file", token}, exitConfig, token},
		{[]string{"--web-tls-cert", file, "--web-tls-key", file}, exitConfig, file},
		{[]string{"--cluster-tls-cert", file}, exitConfig, "--cluster-tls-key"},
		{[]string{"--data-dir", file}, exitConfig, file},
		{[]string{"--data-dir", filepath.Join(file, "x")}, exitConfig, "--data-dir"},
		{[]string{"--data-dir", filepath.Join(dir, "foreign")}, exitConfig, "raft.db"},
		{[]string{"--host", "0.0.0.0", "--cluster", "192.0.2.1:1"}, exitConfig, "--advertise-host"},
		{[]string{"--host", "no-such-host.invalid"}, exitFailed, "--host"},
		{[]string{"--host", "192.0.2.1"}, exitFailed, "192.0.2.1"},
	} {
		p := startProcess(t, append(serverArgs(freePorts(t, 2), t.TempDir()), tc.args...)...)
		code, log := p.exitCode(t), p.log.String()
		reports := failureLine.FindAllString(log, -1)
		assert.Equal(t, tc.code, code, "%q:\n%s", tc.args, log)
		require.Len(t, reports, 1, "%q:\n%s", tc.args, log)
		assert.Contains(t, reports[0], tc.want, "%q:\n%s", tc.args, log)
	}
}

// failureLine matches the report of a fatal error, before or after logging has started.
var failureLine = regexp.MustCompile(`(?m)(^raftmaster: |master failed: ).*(\n  .*)*`)

func TestEmptyFlagsAreRefused(t *testing.T) {
	for _, name := range []string{"cluster", "data-dir", "host", "advertise-host", "token-file",
		"properties-file", "log-level"} {
		b := newFakeProgram(nil, stopAtOnce)
		code, _ := b.main("server", "--"+name, "")
		want := (&config.EmptyFlagError{Flag: name}).Error()
		assert.Equal(t, exitConfig, code, "--%s", name)
		assert.Empty(t, b.ran, "--%s", name)
		assert.Contains(t, b.log.String(), want, "--%s", name)
	}
	b := newFakeProgram(nil, stopAtOnce)
	code, _ := b.main("dev", "--workers", "0", "--data-dir=")
	assert.Equal(t, exitConfig, code, "dev")
	assert.Contains(t, b.log.String(), "--data-dir")
}

func TestFlagErrorsArePlain(t *testing.T) {
	for arg, want := range map[string]string{
		"--port=x": "a whole number", "--failover-timeout=5": "a time with a unit", "--log-json=maybe": "true or false",
	} {
		b := newFakeProgram(nil, stopAtOnce)
		code, _ := b.main("server", arg)
		log := b.log.String()
		assert.Equal(t, exitConfig, code, arg)
		assert.Contains(t, log, "must be "+want, arg)
		assert.NotContains(t, log, "strconv", arg)
		assert.NotContains(t, log, "time:", arg)
	}
}

// Two signals in quick succession count as one. A later signal cleans up and exits immediately.
func TestSignals(t *testing.T) {
	var did []string
	now := time.Now()
	s := &stopper{
		log: hclog.NewNullLogger(), now: func() time.Time { return now },
		cancel:     func() { did = append(did, "cancel") },
		beforeExit: func() { did = append(did, "clean") },
		exit:       func(code int) { did = append(did, "exit "+strconv.Itoa(code)) },
	}
	s.signal(syscall.SIGTERM)
	now = now.Add(signalDebounce - time.Millisecond)
	s.signal(syscall.SIGTERM)
	require.Equal(t, "cancel", strings.Join(did, ","))
	now = now.Add(time.Millisecond)
	s.signal(syscall.SIGINT)
	assert.Equal(t, "cancel,clean,exit 130", strings.Join(did, ","))
}

func TestDevCleansUpBeforeForcedExit(t *testing.T) {
	var beforeExit func()
	b := newFakeProgram(nil, func(b *fakeProgram, _ int) {
		dir := filepath.Dir(b.ran[0].DataDir)
		assert.DirExists(t, dir)
		beforeExit()
		assert.NoDirExists(t, dir)
		b.cancel()
	})
	inner := b.signals
	b.signals = func(log hclog.Logger, h func()) (context.Context, context.CancelFunc) {
		beforeExit = h
		return inner(log, h)
	}
	code, _ := b.main("dev", "--masters", "1", "--workers", "0", "--base-port", "17077")
	assert.Equal(t, exitOK, code, b.log.String())
}

// A data directory of another cluster is detected after the start, and also exits with 78.
func TestProcessOnAnotherClustersData(t *testing.T) {
	t.Parallel()
	ports, dir := freePorts(t, 4), t.TempDir()
	startLeader(t, ports, dir).terminate(t, syscall.SIGTERM)
	p := startProcess(t,
		append(serverArgs(ports[2:], dir), "--cluster", "127.0.0.1:"+ports[2]+",127.0.0.1:"+ports[1])...)
	assert.Equal(t, exitConfig, p.exitCode(t), "exit code")
	assert.Contains(t, p.log.String(), raftstore.ErrOtherCluster.Error())
}
