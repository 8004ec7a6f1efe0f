package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/config"
	"raftmaster/cluster/config/sparkenv"
	"raftmaster/cluster/master"
	"raftmaster/cluster/security/redact"
	"raftmaster/cluster/worker"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/hosts"
	"raftmaster/transport/resolve"
)

// checkStart checks the daemons as a start through Spark's scripts would once the settings are written. It prints
// warnings, and returns what to tell the operator about the master's settings.
func (p *program) checkStart(ctx context.Context, home string, o installOptions) (advice string, err error) {
	environ, _, err := sparkenv.Load(ctx, home, append(p.environ(), "SPARK_ENV_LOADED="))
	if err != nil {
		return "", fmt.Errorf("the daemons would not start on this machine: %w", err)
	}
	for name, value := range o.settings {
		environ = append(environ, name+"="+value)
	}
	log := hclog.New(&hclog.LoggerOptions{Output: redact.Default.Writer(p.stderr), DisableTime: true})
	var masterErr, workerErr error
	if o.worker {
		workerErr = checkWorker(ctx, environ, log)
	}
	if o.worker && listsOnlyOthers(ctx, environ) {
		return "This machine is not in the list of masters, so only its worker was checked.\n", workerErr
	}
	cfg, err := p.checkMaster(ctx, environ, o.settings, log)
	advice, hasRun, dirErr := p.checkDataDir(cfg, sparkOwner(ctx, home, log))
	if err == nil {
		advice += masterAdvice(cfg, hasRun)
	} else {
		masterErr = fmt.Errorf("the master would not start on this machine: %w\n  %s", err, settingsHint(err))
		// The data directory does not matter on a worker's machine that shares the masters' settings. A master behind
		// NAT has no listed address either, but its two hosts differ.
		if cfg.Host == cfg.AdvertiseHost && listsOnlyOthers(ctx, environ) {
			return "", masterErr
		}
	}
	return advice, errors.Join(masterErr, dirErr, workerErr)
}

// listsOnlyOthers reports whether there is a list of masters, and this machine is not in it.
func listsOnlyOthers(ctx context.Context, environ []string) bool {
	list, _ := config.LookupIn(environ)(config.EnvCluster)
	masters, err := config.ParseCluster(list)
	if err != nil {
		return false
	}
	return !slices.ContainsFunc(masters, func(a config.Address) bool {
		ips, _ := resolve.Default.Lookup(ctx, a.Host) // An unknown name is not this machine's.
		return slices.ContainsFunc(ips, hosts.Local)
	})
}

func checkWorker(ctx context.Context, environ []string, log hclog.Logger) error {
	flags := config.Flags{config.ArgMasters: "spark://master.invalid:7077"} // an argument of sbin/start-worker.sh
	if list, _ := config.LookupIn(environ)(config.EnvCluster); list != "" {
		flags[config.ArgMasters] = list
	}
	cfg, _, err := workerConfig(ctx, environ, flags)
	if err == nil {
		err = worker.Check(cfg.Settings, log)
	}
	if err != nil {
		return fmt.Errorf("the worker would not start on this machine: %w", err)
	}
	return nil
}

func (p *program) checkMaster(
	ctx context.Context, environ []string, settings map[string]string, log hclog.Logger,
) (config.Config, error) {
	flags := config.Flags{}
	if host, _ := config.LookupIn(environ)("SPARK_MASTER_HOST"); host == "" { // the default of sbin/start-master.sh
		if name, err := exec.CommandContext(ctx, "hostname", "-f").Output(); err == nil {
			flags["host"] = strings.TrimSpace(string(name))
		}
	}
	loaded := *p
	loaded.environ = func() []string { return environ }
	cfg, _, err := loaded.masterConfig(flags)
	if err != nil {
		return cfg, err
	}
	effective := map[string]string{
		config.EnvCluster:   cfg.ClusterURL(),
		config.EnvForward:   strconv.FormatBool(cfg.Forward),
		config.EnvTokenFile: cfg.AdminTokenFile,
	}
	for name, value := range settings {
		if effective[name] != value {
			return cfg, fmt.Errorf("a -Dspark.raftmaster option overrides %s with %s: remove it", name, effective[name])
		}
	}
	return cfg, master.Check(ctx, cfg, log)
}

// settingsHint translates the flags in a master's error for an operator who uses Spark's scripts.
func settingsHint(err error) string {
	switch {
	case errors.Is(err, master.ErrStranded):
		return "With Spark's scripts, it is simplest to give the name this machine's real address in /etc/hosts."
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return "Spark's scripts take --host from SPARK_MASTER_HOST. Each master needs its own: remove it from a " +
			"spark-env.sh that several share, so that hostname -f applies."
	}
	return "In conf/spark-env.sh, SPARK_MASTER_HOST sets --host (default: hostname -f), SPARK_MASTER_WEBUI_PORT " +
		"--webui-port, RAFTMASTER_ADVERTISE_HOST --advertise-host, and RAFTMASTER_DATA_DIR --data-dir."
}

const listAdvice = `%s:
  in conf/spark-defaults.conf:  spark.master %s
  on each worker:               sbin/start-worker.sh %s
sbin/start-all.sh starts only the master of its own machine.
`

// masterAdvice returns lines about the next steps for a master with these settings.
func masterAdvice(cfg config.Config, hasRun bool) string {
	if len(cfg.Cluster) == 1 {
		return "The master is alone. For several, add --cluster spark://a:7077,b:7077,c:7077.\n"
	}
	var advice string
	heading := "To survive the loss of any master, list all of them"
	if len(cfg.Cluster) == 2 {
		advice = fmt.Sprintf("Warning: %s.\nList three in --cluster before the first start, or afterwards %s\n",
			adminapi.TwoMasters, adminapi.TwoMastersAdvice)
		heading = "List all masters"
	} else if cfg.Forward {
		advice = "The address of one master, such as the old one, works whichever leads, as long as that master runs.\n"
	}
	if hasRun {
		advice += "This master already belongs to a cluster. A longer list adds no member; raftctl peers add does.\n"
		heading = "List all masters"
	}
	advice += fmt.Sprintf(listAdvice, heading, cfg.ClusterURL(), adminapi.ShellQuote(cfg.ClusterURL()))
	if cfg.AdminTokenFile == "" && !cfg.Security.UIFilter {
		advice += "To administer the cluster from any machine, write a token (openssl rand -hex 32) to a private " +
			"file on each master, and add --token-file.\n"
	}
	return advice
}
