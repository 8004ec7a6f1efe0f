package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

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
place of Spark's master. bin/spark-class is replaced; Spark's script is kept beside it and runs all other classes.
Running daemons are not affected. Run the command again after an upgrade of Spark, or to add or remove --worker.

--cluster and --token-file are written to conf/spark-env.sh, and stay there until --undo. --cluster also turns on
forwarding, so that the address of one master works whichever leads. Workers do not read the token file.

The command checks the settings, credentials, addresses and data directory as a start on this machine would. With
--cluster or --token-file, it changes nothing if a check fails; otherwise it warns. With or without them, it refuses if
this account's default data directory is inside Spark's installation and holds no state yet.`

// installOptions holds the flags of install.
type installOptions struct {
	dir          string
	worker, undo bool
	// settings holds the variables to write to spark-env.sh.
	settings map[string]string
}

func (p *program) installCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "install",
		Short:   "Make Spark's own scripts run raftmaster",
		Long:    installHelp,
		Example: "  raftmaster install --cluster spark://a:7077,b:7077,c:7077 --token-file ~/token",
	}
	var o installOptions
	flags := cmd.Flags()
	flags.StringVar(&o.dir, "spark-home", "", "Spark installation (default: SPARK_HOME)")
	flags.String("cluster", "", "all masters: spark://HOST:PORT,HOST:PORT,...")
	flags.String("token-file", "", "the masters' admin token, at this path on each of them")
	flags.BoolVar(&o.worker, "worker", false, "also run raftmaster worker in place of Spark's worker")
	flags.BoolVar(&o.undo, "undo", false, "restore Spark's script, and remove the settings")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if !flags.Changed("spark-home") {
			o.dir, _ = p.lookupEnv("SPARK_HOME")
		}
		if o.dir == "" {
			return &usageError{errors.New("no Spark installation given: use --spark-home DIR")}
		}
		var err error
		o.settings, err = settingsOf(flags)
		if err != nil {
			return &usageError{err}
		}
		err = p.runInstall(cmd, o)
		if _, explained := errors.AsType[*usageError](err); !explained && errors.Is(err, fs.ErrPermission) {
			return fmt.Errorf("%w; run this as the owner of %s", err, o.dir)
		}
		return err
	}
	return cmd
}

// settingsOf returns the variables that the flags of install stand for.
func settingsOf(flags *pflag.FlagSet) (map[string]string, error) {
	settings := map[string]string{}
	if f := flags.Lookup("cluster"); f.Changed {
		masters, err := config.ParseCluster(f.Value.String())
		if err != nil {
			return nil, err
		}
		settings[config.EnvCluster] = config.SparkURL(masters...)
		settings[config.EnvForward] = "true"
	}
	if f := flags.Lookup("token-file"); f.Changed {
		path, err := filepath.Abs(f.Value.String())
		if err != nil {
			return nil, fmt.Errorf("resolve --token-file: %w", err)
		}
		settings[config.EnvTokenFile] = path
	}
	return settings, nil
}

func (p *program) runInstall(cmd *cobra.Command, o installOptions) error {
	script, err := openSparkClass(o.dir, cmd.OutOrStdout())
	if err != nil {
		return err
	}
	env, err := openEnvFile(sparkenv.Location(o.dir, p.environ()), cmd.OutOrStdout())
	if err != nil {
		return err
	}
	if !o.undo {
		return p.install(cmd.Context(), script, env, o)
	}
	// The script comes first: raftmaster must not start without its list.
	if err := script.undo(); err != nil {
		return err
	}
	return env.undo()
}

func (p *program) install(ctx context.Context, target *sparkClass, env *envFile, o installOptions) error {
	home, err := launcher.OpenHome(o.dir)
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
	script, err := shim{Program: self, Release: home.Release, Worker: o.worker}.render()
	if err != nil {
		return err
	}
	advice, startErr := p.checkStart(ctx, home.Dir, o)
	// A start would not notice errInsideSpark, so a warning is not enough.
	strict := len(o.settings) > 0 || errors.Is(startErr, errInsideSpark)
	if strict && startErr != nil {
		return &usageError{fmt.Errorf("%w\nNothing was changed", startErr)}
	}
	if len(o.settings) > 0 {
		if err := env.set(o.settings); err != nil {
			return err
		}
	}
	if err := target.install(script); err != nil {
		return err
	}
	daemons := "master"
	if o.worker {
		daemons = "master and worker"
	}
	fmt.Fprintf(target.out, "Spark %s now runs %s as its %s.\n", home.Release, self, daemons)
	if !o.worker && target.replacesWorker() {
		fmt.Fprintln(target.out, "The next worker to start is Spark's own. To keep raftmaster's, add --worker.")
	}
	if private := privateAncestor(self); private != "" {
		fmt.Fprintf(p.stderr, "Warning: %s is closed to other users. If Spark runs as one, move raftmaster to "+
			"/usr/local/bin and install again.\n", private)
	}
	if startErr != nil { // The machine may be building an image, or run only one kind of daemon.
		fmt.Fprintf(redact.Default.Writer(p.stderr), "Warning: %v\n", startErr)
	}
	fmt.Fprint(target.out, advice)
	fmt.Fprintln(target.out, "jps will not list raftmaster: in scripts, use pgrep -f with the name of Spark's class.")
	fmt.Fprintln(target.out, "Running daemons are unchanged; "+config.TakeOverHint)
	fmt.Fprintln(target.out, "So does the restart of a raftmaster that has kept no state, unless you follow "+
		"docs/operations/membership.md#give-a-master-a-data-directory")
	fmt.Fprintln(target.out, "Next: if neither applies, start with sbin/start-master.sh.")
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

// underShim reports whether Spark's scripts have started this process.
func underShim() bool { return os.Args[0] == daemonName }

// adaptToDaemonScript prepares a process that the shim has started for sbin/spark-daemon.sh.
func (p *program) adaptToDaemonScript() {
	// On SIGQUIT, which jstack sends, a JVM prints its threads and continues. The log's queue would drop a large dump.
	handleSignals(func(os.Signal) {
		_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 2) // There is no other place to report a failure.
	}, syscall.SIGQUIT)
	// The script reads the name with ps -o comm, which on macOS shows os.Args[0] already.
	if runtime.GOOS == "linux" {
		if err := os.WriteFile("/proc/self/comm", []byte(daemonName), 0); err != nil {
			fmt.Fprintf(p.stderr, "raftmaster: spark-daemon.sh will not find this process: %v\n", err)
		}
	}
	// The script's stop does not wait for the exit. A restart relies on the time that a JVM takes to start.
	run := p.run
	p.run = func(ctx context.Context, cfg config.Config, log hclog.Logger, version string) error {
		sparkHome, _ := p.lookupEnv("SPARK_HOME")
		cfg.DataRoots.Account = sparkOwner(ctx, sparkHome, log) // sudo changes the default data directory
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
