package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"raftmaster/cluster/config"
	"raftmaster/cluster/config/sparkenv"
	"raftmaster/cluster/master"
	"raftmaster/cluster/security"
	"raftmaster/cluster/worker/launcher"
	"raftmaster/transport/wait"
	"raftmaster/transport/web/httpserver"
)

const serverHelp = `Run one master.

--cluster is the list that workers and applications also use. Without it, the master forms a cluster of one.
It then keeps its state only with --data-dir or Spark's recovery settings.

As in Spark, the web UI listens on all interfaces unless SPARK_LOCAL_IP names one.

Flags override the environment and conf/spark-env.sh, which override the properties file. The main variables are
SPARK_MASTER_HOST, SPARK_MASTER_PORT, SPARK_MASTER_WEBUI_PORT, SPARK_MASTER_OPTS (-Dkey=value), RAFTMASTER_CLUSTER,
RAFTMASTER_DATA_DIR, RAFTMASTER_SNAPSHOT_DIR and RAFTMASTER_TOKEN_FILE.`

func (p *program) serverCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "server",
		Aliases: []string{masterClass},
		Short:   "Run one master",
		Long:    serverHelp,
		Example: "  raftmaster server --cluster spark://a:7077,b:7077,c:7077 --host 0.0.0.0",
	}
	given := defineFlags(cmd, config.MasterFlags())
	cmd.RunE = func(*cobra.Command, []string) error { return p.runServer(given()) }
	return cmd
}

// runServer loads the configuration and runs the master until it receives a signal.
func (p *program) runServer(flags config.Flags) error {
	cfg, envScript, err := p.masterConfig(flags)
	if err != nil {
		return &usageError{err}
	}
	log := p.logger(masterLogger, cfg.LogLevel, cfg.LogJSON, cfg.Redactor())
	if cfg.Ephemeral {
		bindFreePort(&cfg, log)
	}
	ctx, stop := p.signals(log, func() {})
	defer stop()
	logMasterStart(log, cfg, envScript)
	return p.supervise(ctx, cfg, log)
}

// logMasterStart logs the lines that operators know from the start of Spark's master. Batch scripts take the rest of
// the line that contains spark:// as the URL, so no other line of a start may contain it.
func logMasterStart(log hclog.Logger, cfg config.Config, envScript string) {
	logStart(log, envScript)
	log.Info("Starting Spark master at " + cfg.MasterURL())
	if cfg.Ephemeral {
		log.Info("starting empty and keeping no state after exit, so a restart kills the running jobs; to keep state, "+
			"set --data-dir", "see", "docs/operations/membership.md#give-a-master-a-data-directory")
	} else {
		log.Info("Persisting recovery state to directory: " + cfg.DataDir)
	}
}

// portWait is how long a master waits for its port before it takes another. A restart does not wait for the previous
// master to exit, and relies on the time that a JVM takes to start.
const portWait = 2 * time.Second

// bindFreePort binds the cluster port of a master that keeps no state. Like Spark's master, it takes a higher port if
// its own is in use, as on a node that batch jobs share.
func bindFreePort(cfg *config.Config, log hclog.Logger) {
	var ln net.Listener
	var err error
	wait.Until(context.Background(), portWait, portWait/20, func() bool {
		ln, err = net.Listen("tcp", cfg.BindAddress())
		return !errors.Is(err, syscall.EADDRINUSE)
	})
	if errors.Is(err, syscall.EADDRINUSE) {
		log.Warn("cluster port is in use, trying higher ones", "port", cfg.Port)
		ln, err = httpserver.Listen(context.Background(), "master", cfg.Host, cfg.Port, cfg.PortMaxRetries)
	}
	if err == nil { // otherwise the master fails in the same way, and reports it with the next step
		cfg.Listener = ln
		cfg.Port = ln.Addr().(*net.TCPAddr).Port
		cfg.Cluster[0].Port = cfg.Port
	}
}

// masterConfig loads and checks a master's settings. envScript is the spark-env.sh that it has run, if any.
func (p *program) masterConfig(flags config.Flags) (cfg config.Config, envScript string, err error) {
	environ, envScript, warnings, err := p.masterEnviron()
	if err != nil {
		return cfg, "", err
	}
	cfg, err = loadAndCheck(config.Source{Flags: flags, LookupEnv: config.LookupIn(environ)})
	if err != nil && envScript != "" {
		err = fmt.Errorf("%w (the settings include those of %s)", err, envScript)
	}
	cfg.Warnings = append(cfg.Warnings, warnings...)
	return cfg, envScript, err
}

// loadAndCheck loads a master's settings and checks the files that they name.
func loadAndCheck(src config.Source) (config.Config, error) {
	cfg, err := config.Load(src)
	if err != nil {
		return cfg, err
	}
	if err := cfg.CheckTokenFile(); err != nil {
		return cfg, err
	}
	return cfg, security.Check(cfg)
}

// masterEnviron returns the environment after spark-env.sh, and the path of that file if it was run. It also exports
// the variables, which the pages, the REST gateway and the redaction of secrets read.
func (p *program) masterEnviron() (environ []string, envScript string, warnings []string, err error) {
	environ = p.environ()
	if home, err := launcher.FindHome("", environ); err == nil { // a master also runs without Spark
		environ = append(environ, "SPARK_HOME="+home.Dir)
	}
	envScript = sparkenv.Path("", environ)
	environ, warnings, err = sparkenv.Load(context.Background(), "", environ)
	if err != nil {
		return nil, "", nil, fmt.Errorf("%w; correct this, or set SPARK_ENV_LOADED=1 to skip the file", err)
	}
	for _, entry := range environ {
		if name, value, _ := strings.Cut(entry, "="); name != "" {
			err = errors.Join(err, p.setenv(name, value))
		}
	}
	return environ, envScript, warnings, err
}

// supervise runs a master and logs how it stopped. Stopping before ctx is canceled is a failure.
func (p *program) supervise(ctx context.Context, cfg config.Config, log hclog.Logger) error {
	err := p.run(ctx, cfg, log, versionString())
	stopRequested := ctx.Err() != nil
	if stopRequested && (err == nil || errors.Is(err, context.Canceled)) {
		log.Info("shutdown complete")
		return nil
	}
	if cfg.DrillsInProcess && errors.Is(err, master.ErrDrill) { // dev restarts it
		log.Warn("master stopped", "reason", err)
		return err
	}
	if err == nil {
		err = errors.New("stopped unexpectedly")
	}
	log.Error("master failed", "error", err)
	return &loggedError{err}
}

// serveMaster runs a master and reports its state to systemd.
func (p *program) serveMaster(ctx context.Context, cfg config.Config, log hclog.Logger, version string) error {
	return master.RunWatched(ctx, cfg, log, version, func(ctx context.Context, s *master.Server) {
		p.notifier.Run(ctx, s, log)
	})
}
