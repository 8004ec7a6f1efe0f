package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master/drills"
	"raftmaster/cluster/security/redact"
	"raftmaster/cluster/worker"
	"raftmaster/cmd/internal/cli"
	"raftmaster/cmd/internal/sdnotify"
)

// Exit codes. A forced exit after a second signal n uses 128+n.
const (
	exitOK = 0
	// exitFailed means that a restart may help. Like Spark's, a worker uses it for every failure.
	exitFailed = 1
	// exitConfig (EX_CONFIG in sysexits.h) means that a restart cannot help. It differs from 2, which Go uses after a
	// panic or SIGABRT, because systemd must restart the master in that case.
	exitConfig = 78
)

// Spark's main classes are aliases of the commands, so that ps and pgrep -f show what scripts look for.
const (
	masterClass = "org.apache.spark.deploy.master.Master"
	workerClass = "org.apache.spark.deploy.worker.Worker"
)

// program holds the dependencies of the commands, which tests replace.
type program struct {
	// run runs a master, and work a worker, until ctx is canceled.
	run       func(ctx context.Context, cfg config.Config, log hclog.Logger, version string) error
	work      func(ctx context.Context, cfg worker.Config) error
	notifier  *sdnotify.Notifier // nil unless running under systemd
	environ   func() []string
	lookupEnv func(string) (string, bool)
	setenv    func(name, value string) error
	stderr    io.Writer
	// signals is signalContext.
	signals func(log hclog.Logger, beforeExit func()) (context.Context, context.CancelFunc)
}

func main() {
	if len(os.Args) > 1 && os.Args[1] == drills.PauseHelper {
		os.Exit(drills.RunPauseHelper(os.Args[2:]))
	}
	if len(os.Args) > 1 && (os.Args[1] == "server" || os.Args[1] == masterClass) {
		syscall.Umask(0o077) // The state holds the secrets of applications, and Raft does not set file modes.
	}
	notifier, err := sdnotify.New()
	if err != nil {
		fmt.Fprintf(os.Stderr, "raftmaster: %v\n", err)
		os.Exit(exitConfig)
	}
	p := &program{
		work: serveWorker, notifier: notifier, environ: sdnotify.ChildEnviron, lookupEnv: os.LookupEnv,
		setenv: os.Setenv, stderr: os.Stderr,
	}
	p.run = p.serveMaster
	p.signals = p.signalContext
	if underShim() {
		p.adaptToDaemonScript()
	}
	os.Exit(p.main(os.Args[1:], os.Stdout))
}

// main runs the command line and returns the exit code.
func (p *program) main(args []string, stdout io.Writer) int {
	defer p.flushLog()
	root := p.rootCommand()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(p.stderr)
	cmd, err := root.ExecuteC()
	if err == nil {
		return exitOK
	}
	if _, logged := errors.AsType[*loggedError](err); !logged {
		fmt.Fprintf(redact.Default.Writer(p.stderr), "raftmaster: %v\n", err)
	}
	if cmd.Name() == "worker" {
		return exitFailed
	}
	return exitCode(err)
}

func (p *program) rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:           "raftmaster",
		Short:         "Highly available master for Apache Spark Standalone, replicated by Raft",
		SilenceUsage:  true,
		SilenceErrors: true,
		Version:       versionString(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cmd.Help(); err != nil {
				return err
			}
			return &usageError{errors.New("missing command: use server, worker, install, dev or version")}
		},
	}
	cli.PlainSwitches(root)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return &usageError{flagError(cmd, err)} })
	root.AddCommand(p.serverCommand(), p.installCommand(), p.devCommand(), versionCommand())
	for _, c := range root.Commands() {
		c.Args = noArguments
	}
	root.AddCommand(p.workerCommand())
	return root
}

func noArguments(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return &usageError{fmt.Errorf("%s takes no arguments, got %q", cmd.Name(), args)}
	}
	return nil
}

// flagError improves an error from flag parsing. A bare -h most likely asks for help, so it prints that too.
func flagError(cmd *cobra.Command, err error) error {
	missing, ok := errors.AsType[*pflag.ValueRequiredError](err)
	if !ok || missing.GetSpecifiedName() != "h" {
		return cli.PlainFlagError(err)
	}
	if err := cmd.Help(); err != nil {
		return err
	}
	return fmt.Errorf("-h is --host, as in Spark, and needs a value; for help use %s --help", cmd.CommandPath())
}

// defineFlags adds the flags of a daemon to cmd. It returns a function that collects those that were given; for the
// others, the environment and the properties file can supply a value.
func defineFlags(cmd *cobra.Command, flags []config.Flag) (given func() config.Flags) {
	fs := cmd.Flags()
	fs.Bool("help", false, "help for "+cmd.Name()) // without -h, which is --host in Spark
	ip := fs.StringP("ip", "i", "", "alias of --host")
	for _, f := range flags {
		switch value := f.Default.(type) {
		case int:
			fs.IntP(f.Name, f.Short, value, f.Help)
		case bool:
			fs.BoolP(f.Name, f.Short, value, f.Help)
		case time.Duration:
			fs.DurationP(f.Name, f.Short, value, f.Help)
		case string:
			fs.StringP(f.Name, f.Short, value, f.Help)
		}
	}
	return func() config.Flags {
		values := config.Flags{}
		if fs.Changed("ip") {
			values["host"] = *ip
		}
		for _, f := range flags {
			if fs.Changed(f.Name) {
				values[f.Name] = fs.Lookup(f.Name).Value.String()
			}
		}
		return values
	}
}

// logStart logs the first lines of every Spark daemon, and the spark-env.sh that has been run, if any.
func logStart(log hclog.Logger, envScript string) {
	host, err := os.Hostname()
	if err != nil {
		host = "localhost"
	}
	log.Info(fmt.Sprintf("Started daemon with process name: %d@%s", os.Getpid(), host))
	log.Info("Running raftmaster version " + versionString())
	if envScript != "" {
		log.Info("loaded the environment", "file", envScript)
	}
}
