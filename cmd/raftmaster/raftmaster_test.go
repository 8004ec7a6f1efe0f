package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"raftmaster/cluster/config"
	"raftmaster/cluster/testing/harness"
	"raftmaster/cluster/testing/raftleak"
	"raftmaster/cluster/testing/testenv"
	"raftmaster/cluster/worker"
)

func TestMain(m *testing.M) {
	if os.Getenv(runMainEnv) == "1" {
		main()
	}
	testenv.Clear()
	goleak.VerifyTestMain(m, raftleak.Ignore()...)
}

func mustContain(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		assert.Contains(t, text, part)
	}
}

// fakeProgram is a program with fake masters and workers. cancel simulates a signal.
type fakeProgram struct {
	program
	log    harness.Log
	cancel context.CancelFunc
	mu     sync.Mutex
	ran    []config.Config
	worked []worker.Config
	// exported holds the variables that the program has set in its own environment.
	exported []string
	// working replaces the default worker, which runs until the signal.
	working func(ctx context.Context, number int) error
}

// newFakeProgram returns a program whose masters call started and then run until the signal.
func newFakeProgram(env map[string]string, started func(b *fakeProgram, running int)) *fakeProgram {
	ctx, cancel := context.WithCancel(context.Background())
	b := &fakeProgram{cancel: cancel}
	b.program = program{
		stderr:    &b.log,
		lookupEnv: func(k string) (string, bool) { v, ok := env[k]; return v, ok },
		setenv:    func(k, v string) error { b.exported = append(b.exported, k+"="+v); return nil },
		environ: func() (out []string) {
			for k, v := range env {
				out = append(out, k+"="+v)
			}
			return out
		},
		work: func(ctx context.Context, cfg worker.Config) error {
			b.mu.Lock()
			b.worked = append(b.worked, cfg)
			n := len(b.worked)
			b.mu.Unlock()
			if b.working != nil {
				return b.working(ctx, n)
			}
			<-ctx.Done()
			return nil
		},
		signals: func(hclog.Logger, func()) (context.Context, context.CancelFunc) { return ctx, cancel },
		run: func(ctx context.Context, cfg config.Config, _ hclog.Logger, _ string) error {
			b.mu.Lock()
			b.ran = append(b.ran, cfg)
			n := len(b.ran)
			b.mu.Unlock()
			started(b, n)
			<-ctx.Done()
			return nil
		},
	}
	return b
}

func (b *fakeProgram) main(args ...string) (int, string) {
	var out bytes.Buffer
	b.stderr = &b.log // an earlier run has left its queue there, which this one would not flush
	return b.program.main(args, &out), out.String()
}

func stopAtOnce(b *fakeProgram, _ int) { b.cancel() }

func TestServer(t *testing.T) {
	b := newFakeProgram(map[string]string{"SPARK_MASTER_PORT": "7177"}, stopAtOnce)
	dir := t.TempDir()
	code, _ := b.main("server", "--cluster", "spark://a:7177,b:7177", "-h", "0.0.0.0", "--advertise-host", "b",
		"--webui-port", "9090", "--data-dir", dir, "--failover-timeout", "1s")
	require.Equal(t, exitOK, code, b.log.String())
	require.Len(t, b.ran, 1, b.log.String())
	c := b.ran[0]
	assert.Equal(t, "0.0.0.0", c.Host)
	assert.Equal(t, 7177, c.Port)
	assert.Equal(t, "spark://b:7177", c.MasterURL())
	assert.Equal(t, 9090, c.WebUIPort)
	assert.Equal(t, dir, c.DataDir)
	assert.Equal(t, time.Second, c.FailoverTimeout)
	mustContain(t, b.log.String(), "Starting Spark master at spark://b:7177", "Running raftmaster version",
		"Started daemon with process name: ", "shutdown complete")
}

// The flags accept Spark's spellings.
func TestSparkSpellings(t *testing.T) {
	for _, args := range [][]string{{"-h", "box", "-p", "7070"}, {"--host", "box", "--port", "7070"},
		{"-i", "box", "-p", "7070"}, {"--ip", "box", "--port=7070"}} {
		b := newFakeProgram(map[string]string{"RAFTMASTER_DATA_DIR": t.TempDir()}, stopAtOnce)
		code, _ := b.main(append([]string{"server"}, args...)...)
		require.Equal(t, exitOK, code, "%q: %s", args, b.log.String())
		assert.Equal(t, "spark://box:7070", b.ran[0].MasterURL(), "%q", args)
	}
	b := newFakeProgram(nil, stopAtOnce)
	code, out := b.main("server", "--help")
	assert.Equal(t, exitOK, code, "help")
	assert.Contains(t, out, "--cluster")
	assert.Contains(t, out, "-h, --host")
}

// Usage errors exit with 78 and print the reason. A failed master exits with 1.
func TestExitCodes(t *testing.T) {
	for _, args := range [][]string{
		{}, {"serve"}, {"server", "extra"}, {"server", "--bogus"}, {"server", "--port", "x"},
		{"server", "--cluster", "spark://10.0.0.1:1,10.0.0.2:1", "--host", "10.0.0.3", "--port", "1"},
		{"server", "--properties-file", "/no/such/file"}, {"dev", "--masters", "0"}, {"dev", "--workers", "-1"},
		{"dev", "--base-port", "80"}, {"dev", "--masters", "10"}, {"dev", "--worker-cores", "0"},
	} {
		b := newFakeProgram(nil, stopAtOnce)
		code, _ := b.main(args...)
		assert.NotEqual(t, exitOK, code, "exit code of %q", args)
		assert.Empty(t, b.ran, "masters run by %q", args)
		assert.Contains(t, b.log.String(), "raftmaster: ", "%q", args)
		if len(args) > 0 && args[0] != "serve" {
			assert.Equal(t, exitConfig, code, "%q: %s", args, b.log.String())
		}
	}
	b := newFakeProgram(map[string]string{"SPARK_MASTER_OPTS": "-Dspark.authenticate=true"}, stopAtOnce)
	code, _ := b.main("server")
	assert.Equal(t, exitConfig, code)
	assert.Contains(t, b.log.String(), "spark.authenticate")
	b = newFakeProgram(nil, stopAtOnce)
	b.run = func(context.Context, config.Config, hclog.Logger, string) error { return errors.New("port is busy") }
	code, _ = b.main("server", "--host", "h", "--data-dir", t.TempDir())
	assert.Equal(t, exitFailed, code, b.log.String())
	assert.Contains(t, b.log.String(), "port is busy")
	b = newFakeProgram(nil, stopAtOnce)
	b.run = func(context.Context, config.Config, hclog.Logger, string) error { return nil }
	code, _ = b.main("server", "--host", "h", "--data-dir", t.TempDir())
	assert.Equal(t, exitFailed, code, "master that stops without a signal: exit code")
	code, out := newFakeProgram(nil, stopAtOnce).main("version")
	assert.Equal(t, exitOK, code, "version")
	assert.Regexp(t, `^raftmaster `, out)
}

func TestDev(t *testing.T) {
	b := newFakeProgram(map[string]string{"SPARK_MASTER_PORT": "1", "PATH": "/nonexistent"},
		func(b *fakeProgram, n int) {
			if n == 3 {
				b.cancel()
			}
		})
	code, _ := b.main("dev", "--workers", "2", "--base-port", "17077")
	require.Equal(t, exitOK, code, b.log.String())
	seen := map[string]bool{}
	for _, c := range b.ran {
		assert.Equal(t, "spark://127.0.0.1:17077,127.0.0.1:17078,127.0.0.1:17079", c.ClusterURL())
		assert.Equal(t, "127.0.0.1", c.WebUIHost)
		require.True(t, c.EnableDrills, "drills are disabled")
		seen[c.MasterURL()+" "+c.DataDir] = true
		_, err := os.Stat(filepath.Dir(c.DataDir))
		assert.ErrorIs(t, err, os.ErrNotExist, "%s was not removed", c.DataDir)
	}
	assert.Len(t, seen, 3, "masters share an address or a directory")
	require.NotContains(t, b.log.String(), "Development cluster", "no master has become the leader")
}

func TestDevSummary(t *testing.T) {
	b := newFakeProgram(map[string]string{"SPARK_HOME": "/spark"}, nil)
	o := devOptions{masters: 3, workers: 2, basePort: 17077, logLevel: "warn", drills: true}
	cfgs, err := o.configs(t.TempDir(), b.lookupEnv)
	require.NoError(t, err)
	b.printDev(o, cfgs, "/state", o.workers)
	mustContain(t, b.log.String(), "REST http://127.0.0.1:18177", "raftctl drill kill-leader",
		"RAFTCTL_ENDPOINTS=http://127.0.0.1:18080,http://127.0.0.1:18081,http://127.0.0.1:18082\n",
		"--master spark://127.0.0.1:18177,127.0.0.1:18178,127.0.0.1:18179")
	require.NotContains(t, b.log.String(), "raftctl load", "simulated workers beside real ones")

	b.printDev(o, cfgs, "/state", 0)
	mustContain(t, b.log.String(), "raftctl load --masters spark://127.0.0.1:17077 ")
}

func TestDevStopsWhenAMasterFails(t *testing.T) {
	b := newFakeProgram(nil, func(*fakeProgram, int) {})
	inner := b.run
	b.run = func(ctx context.Context, cfg config.Config, log hclog.Logger, v string) error {
		if cfg.Port == 17078 {
			return errors.New("port 17078 is busy")
		}
		return inner(ctx, cfg, log, v)
	}
	code, _ := b.main("dev", "--workers", "0", "--base-port", "17077")
	assert.Equal(t, exitFailed, code, b.log.String())
	assert.Contains(t, b.log.String(), "port 17078 is busy")
}

// Ports never move, because the summary prints the configured ones. The error suggests --base-port instead.
func TestDevPortInUse(t *testing.T) {
	b := newFakeProgram(nil, func(*fakeProgram, int) {})
	inner := b.run
	b.run = func(ctx context.Context, cfg config.Config, log hclog.Logger, v string) error {
		assert.Zero(t, cfg.PortMaxRetries, "PortMaxRetries")
		if cfg.WebUIPort == 18081 {
			return fmt.Errorf("MasterUI: %w", syscall.EADDRINUSE)
		}
		return inner(ctx, cfg, log, v)
	}
	code, _ := b.main("dev", "--workers", "0", "--base-port", "17077")
	assert.Equal(t, exitFailed, code, b.log.String())
	assert.Contains(t, b.log.String(), "18080 to 18082")
	assert.Contains(t, b.log.String(), "--base-port")
}
