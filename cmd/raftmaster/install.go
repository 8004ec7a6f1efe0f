package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"raftmaster/cluster/config"
	"raftmaster/cluster/config/sparkenv"
	"raftmaster/cluster/master/raftstore"
	"raftmaster/cluster/security/redact"
	"raftmaster/cluster/worker/launcher"
	"raftmaster/transport/wait"
)

const (
	// daemonName is the process name under the shim. sbin/spark-daemon.sh recognizes a daemon by "java" in the name,
	// which Linux limits to 15 bytes.
	daemonName = "raftmaster-java"
	// predecessorTimeout is how long a master under the shim waits for its port and data directory.
	predecessorTimeout = 15 * time.Second
)

const installHelp = `Make Spark's own scripts run raftmaster.

Afterwards sbin/start-master.sh, stop-master.sh, spark-daemon.sh and bin/spark-class start and stop raftmaster server in
place of Spark's master. Only bin/spark-class changes; Spark's script is kept beside it and runs all other classes.
Running daemons are not affected. Run the command again after an upgrade of Spark, or to add or remove --worker.

It also runs conf/spark-env.sh, and reports the settings with which a daemon would not start.`

func (p *program) installCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "install",
		Short:   "Make Spark's own scripts run raftmaster",
		Long:    installHelp,
		Example: "  raftmaster install --spark-home /opt/spark --worker",
	}
	dir := cmd.Flags().String("spark-home", "", "Spark installation (default: SPARK_HOME)")
	worker := cmd.Flags().Bool("worker", false, "also run raftmaster worker in place of Spark's worker")
	undo := cmd.Flags().Bool("undo", false, "restore Spark's script")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if !cmd.Flags().Changed("spark-home") {
			*dir, _ = p.lookupEnv("SPARK_HOME")
		}
		if *dir == "" {
			return &usageError{errors.New("no Spark installation given: use --spark-home DIR")}
		}
		err := p.runInstall(cmd, *dir, *worker, *undo)
		if errors.Is(err, fs.ErrPermission) {
			return fmt.Errorf("%w; run this as the owner of %s", err, *dir)
		}
		return err
	}
	return cmd
}

func (p *program) runInstall(cmd *cobra.Command, dir string, worker, undo bool) error {
	script, err := openSparkClass(dir, cmd.OutOrStdout())
	if err != nil {
		return err
	}
	if undo {
		return script.undo()
	}
	return p.install(cmd.Context(), script, dir, worker)
}

func (p *program) install(ctx context.Context, target *sparkClass, dir string, worker bool) error {
	home, err := launcher.OpenHome(dir)
	if err != nil {
		return err
	}
	if _, err := home.WireVersion(); err != nil {
		return err
	}
	self, err := ownPath()
	if err != nil {
		return fmt.Errorf("find the raftmaster program: %w", err)
	}
	script, err := shim{Program: self, Release: home.Release, Worker: worker}.render()
	if err != nil {
		return err
	}
	if err := target.install(script); err != nil {
		return err
	}
	daemons := "master"
	if worker {
		daemons = "master and worker"
	}
	fmt.Fprintf(target.out, "Spark %s now runs %s as its %s.\n", home.Release, self, daemons)
	if !worker && target.replacesWorker() {
		fmt.Fprintln(target.out, "The next worker to start is Spark's own. To keep raftmaster's, add --worker.")
	}
	if private := privateAncestor(self); private != "" {
		fmt.Fprintf(p.stderr, "Warning: %s is closed to other users. If Spark runs as one, move raftmaster to "+
			"/usr/local/bin and install again.\n", private)
	}
	p.checkSettings(ctx, target.out, home, worker)
	fmt.Fprintln(target.out, "Next: start with sbin/start-master.sh. Running daemons are unchanged; "+
		"raftctl migrate moves a running cluster without losing its jobs.")
	return nil
}

// ownPath returns the path by which this program was called. Unlike the file that it may link to, that path usually
// survives an upgrade.
func ownPath() (string, error) {
	if path, err := exec.LookPath(os.Args[0]); err == nil {
		return filepath.Abs(path)
	}
	return os.Executable()
}

// privateAncestor returns the path or one of its parents if that keeps other users from executing it, or else "".
func privateAncestor(path string) string {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if info, err := os.Stat(path); err == nil && info.Mode()&0o001 == 0 {
			return path
		}
	}
	return ""
}

// checkSettings loads the settings as a start through Spark's scripts would, and prints any errors. They are only
// warnings, because the machine may be building an image or run only one kind of daemon.
func (p *program) checkSettings(ctx context.Context, out io.Writer, home *launcher.Home, worker bool) {
	stderr := redact.Default.Writer(p.stderr)
	warn := func(daemon string, err error) {
		fmt.Fprintf(stderr, "Warning: the %s would not start on this machine: %v\n", daemon, err)
	}
	environ, _, err := sparkenv.Load(ctx, home.Dir, p.environ())
	if err != nil {
		warn("daemons", err)
		return
	}
	loaded := *p
	loaded.environ = func() []string { return environ }
	flags := config.Flags{}
	if host, _ := config.LookupIn(environ)("SPARK_MASTER_HOST"); host == "" { // the default of sbin/start-master.sh
		if name, err := exec.CommandContext(ctx, "hostname", "-f").Output(); err == nil {
			flags["host"] = strings.TrimSpace(string(name))
		}
	}
	cfg, _, err := loaded.masterConfig(flags)
	switch {
	case err != nil:
		warn("master", fmt.Errorf("%w\n  In conf/spark-env.sh, RAFTMASTER_CLUSTER sets --cluster, and "+
			"SPARK_MASTER_HOST sets --host (default: hostname -f)", err))
	case len(cfg.Cluster) == 1:
		fmt.Fprintln(out, "The master is alone. For several, set RAFTMASTER_CLUSTER=spark://a:7077,b:7077,c:7077 in "+
			"conf/spark-env.sh.")
	case cfg.AdminTokenFile == "" && !cfg.Security.UIFilter:
		fmt.Fprintln(out, "To administer the cluster from any machine, write a token (openssl rand -hex 32) to a "+
			"private file on each master, and name it as RAFTMASTER_TOKEN_FILE in conf/spark-env.sh.")
	}
	if worker {
		flags := config.Flags{config.ArgMasters: "spark://master:7077"} // an argument of sbin/start-worker.sh
		if _, _, err := workerConfig(ctx, environ, flags); err != nil {
			warn("worker", err)
		}
	}
}

// adaptToDaemonScript prepares a process that the shim has started for sbin/spark-daemon.sh.
func (p *program) adaptToDaemonScript() {
	// The script reads the name with ps -o comm, which on macOS shows os.Args[0] already.
	if runtime.GOOS == "linux" {
		if err := os.WriteFile("/proc/self/comm", []byte(daemonName), 0); err != nil {
			fmt.Fprintf(p.stderr, "raftmaster: spark-daemon.sh will not find this process: %v\n", err)
		}
	}
	// The script's stop does not wait for the exit. A restart relies on the time that a JVM takes to start.
	run := p.run
	p.run = func(ctx context.Context, cfg config.Config, log hclog.Logger, version string) error {
		for deadline := time.Now().Add(predecessorTimeout); ; {
			err := run(ctx, cfg, log, version)
			inUse := errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, raftstore.ErrInUse)
			if !inUse || cfg.Listener != nil || time.Now().After(deadline) { // a failed start has closed the Listener
				return err
			}
			log.Warn("waiting for the previous master to exit", "error", err)
			if !wait.Sleep(ctx, time.Second) {
				return ctx.Err()
			}
		}
	}
}
