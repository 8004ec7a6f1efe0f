package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"raftmaster/cluster/config"
	"raftmaster/cluster/master"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
)

// devHost keeps a development cluster unreachable from other machines.
const devHost = "127.0.0.1"

func devAddress(port int) string { return net.JoinHostPort(devHost, strconv.Itoa(port)) }
func devURL(port int) string     { return "http://" + devAddress(port) }

// The offsets are relative to the base port. With the default base port, the first web UI is on Spark's default port.
const (
	devWebUIOffset = config.DefaultWebUIPort - config.DefaultPort
	devRESTOffset  = 1100
	maxDevMasters  = 9
	maxDevWorkers  = 64
)

// minDrillMasters is the smallest cluster that tolerates a failure.
const minDrillMasters = 3

type devOptions struct {
	masters, workers, basePort int
	dataDir, logLevel          string
	logJSON, drills            bool
	cores                      int
	memory                     string
	propertiesFile             string
	workersSet                 bool // --workers was given
}

func (p *program) devCommand() *cobra.Command {
	var o devOptions
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a local cluster in one process",
		Long: `Run masters and workers in one process, on loopback. Workers start real executors and need SPARK_HOME.

Cluster ports start at --base-port, web UIs at base+1003 (8080 by default; masters first, then workers) and REST
gateways at base+1100.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			for _, name := range []string{"data-dir", "worker-memory", "log-level", "properties-file"} {
				if f := cmd.Flags().Lookup(name); f.Changed && strings.TrimSpace(f.Value.String()) == "" {
					return &usageError{&config.EmptyFlagError{Flag: name}}
				}
			}
			o.workersSet = cmd.Flags().Changed("workers")
			return p.runDev(o)
		},
	}
	fs := cmd.Flags()
	fs.IntVar(&o.masters, "masters", 3, "number of masters")
	fs.IntVar(&o.workers, "workers", 2, "number of workers, if SPARK_HOME is set")
	fs.IntVar(&o.basePort, "base-port", config.DefaultPort, "cluster port of the first master")
	fs.StringVar(&o.dataDir, "data-dir", "", "keep the state here (default: temporary)")
	fs.StringVar(&o.propertiesFile, "properties-file", "",
		"workers' properties and Spark's security settings (default: spark-defaults.conf)")
	fs.IntVar(&o.cores, "worker-cores", 2, "cores per worker")
	fs.StringVar(&o.memory, "worker-memory", "2g", "memory per worker")
	fs.StringVar(&o.logLevel, "log-level", "warn", "trace, debug, info, warn or error")
	fs.BoolVar(&o.drills, "enable-drills", true, "allow raftctl drill to inject faults")
	fs.BoolVar(&o.logJSON, "log-json", false, "log JSON lines")
	return cmd
}

func (o devOptions) check() error {
	switch {
	case o.masters < 1 || o.masters > maxDevMasters:
		return fmt.Errorf("--masters must be from 1 to %d", maxDevMasters)
	case o.workers < 0 || o.workers > maxDevWorkers:
		return fmt.Errorf("--workers must be from 0 to %d", maxDevWorkers)
	case o.basePort < 1024 || o.basePort+devRESTOffset+o.masters > 65535:
		return fmt.Errorf("--base-port must be from 1024 to %d", 65535-devRESTOffset-o.masters)
	case o.cores < 1:
		return errors.New("--worker-cores must be at least 1")
	}
	return nil
}

// withPropertiesFile adds --properties-file to flags, if it was given.
func (o devOptions) withPropertiesFile(flags config.Flags) config.Flags {
	if o.propertiesFile != "" {
		flags[config.FlagPropertiesFile] = o.propertiesFile
	}
	return flags
}

// configs returns one configuration per master. It reads only Spark's security settings from the environment and the
// properties file, because variables such as SPARK_MASTER_PORT cannot apply to all masters.
func (o devOptions) configs(dir string, lookupEnv func(string) (string, bool)) ([]config.Config, error) {
	security, warnings, err := config.LoadSecurity(config.Source{
		Flags: o.withPropertiesFile(config.Flags{}), LookupEnv: lookupEnv,
	})
	if err != nil {
		return nil, err
	}
	var list []string
	for i := range o.masters {
		list = append(list, devAddress(o.basePort+i))
	}
	var out []config.Config
	for i := range o.masters {
		port := o.basePort + i
		cfg, err := config.Load(config.Source{
			Flags: config.Flags{
				"cluster":    "spark://" + strings.Join(list, ","),
				"host":       devHost,
				"port":       strconv.Itoa(port),
				"webui-port": strconv.Itoa(port + devWebUIOffset),
				"rest-port":  strconv.Itoa(port + devRESTOffset),
				"data-dir":   filepath.Join(dir, "master"+strconv.Itoa(i+1)),
				"log-level":  o.logLevel,
				"log-json":   strconv.FormatBool(o.logJSON),
			},
			LookupEnv: func(string) (string, bool) { return "", false },
		})
		if err != nil {
			return nil, err
		}
		cfg.DataRoots = config.DataRoots{} // the state of a real master at this address is not for a trial
		cfg.Security = security
		cfg.Warnings = warnings
		cfg.WebUIHost = devHost
		cfg.PortMaxRetries = 0 // the printed ports must be the actual ones
		cfg.EnableDrills = o.drills
		cfg.DrillsInProcess = true
		out = append(out, cfg)
	}
	return out, nil
}

func (p *program) runDev(o devOptions) (err error) {
	if err := o.check(); err != nil {
		return &usageError{err}
	}
	dir, cleanup, err := o.directory()
	if err != nil {
		return err
	}
	defer func() {
		if cerr := cleanup(); cerr != nil {
			fmt.Fprintf(p.stderr, "raftmaster: %v\n", cerr)
			if err == nil {
				err = &loggedError{cerr}
			}
		}
	}()
	cfgs, err := o.configs(dir, p.lookupEnv)
	if err != nil {
		return &usageError{err}
	}
	log := p.logger("raftmaster", o.logLevel, o.logJSON, cfgs[0].Redactor())
	ctx, stop := p.signals(log, func() {
		if err := cleanup(); err != nil {
			log.Warn("failed to remove temporary directory", "error", err)
		}
	})
	defer stop()

	err = p.runCluster(ctx, o, cfgs, dir, log)
	if errors.Is(err, syscall.EADDRINUSE) {
		ports := func(offset int) string {
			return fmt.Sprintf("%d to %d", o.basePort+offset, o.basePort+offset+o.masters-1)
		}
		fmt.Fprintf(p.stderr,
			"raftmaster: a port is in use: the cluster needs %s, %s and %s; choose another --base-port\n",
			ports(0), ports(devWebUIOffset), ports(devRESTOffset))
	}
	return err
}

// runCluster runs until ctx is canceled or a master fails. It then stops the workers, and the masters one at a time, so
// that each can transfer leadership to a remaining one.
func (p *program) runCluster(
	ctx context.Context, o devOptions, cfgs []config.Config, dir string, log hclog.Logger,
) error {
	group, gctx := errgroup.WithContext(ctx)
	stops := make([]func(), 0, len(cfgs))
	for i, cfg := range cfgs {
		mlog := log.Named("master" + strconv.Itoa(i+1))
		mctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
		done := make(chan struct{})
		stops = append(stops, func() { cancel(); <-done })
		group.Go(func() error {
			defer close(done)
			logMasterStart(mlog, cfg, "")
			err := p.superviseDev(mctx, cfg, mlog)
			if mctx.Err() != nil {
				// Shutdown errors are already logged, and expected: the last master cannot transfer leadership.
				return nil
			}
			return err
		})
	}
	group.Go(func() error {
		var workers sync.WaitGroup
		// Workers start after the election, because a failed registration is retried only after several seconds.
		if waitForMasters(gctx, cfgs, log) {
			started := p.startWorkers(gctx, &workers, o, cfgs, dir, log)
			p.printDev(o, cfgs, dir, started)
		}
		<-gctx.Done()
		workers.Wait()
		for _, stop := range stops {
			stop()
		}
		return nil
	})
	return group.Wait()
}

const devRestartDelay = 500 * time.Millisecond

// superviseDev runs a master and restarts it whenever a drill kills it.
func (p *program) superviseDev(ctx context.Context, cfg config.Config, log hclog.Logger) error {
	for {
		err := p.supervise(ctx, cfg, log)
		if !errors.Is(err, master.ErrDrill) || ctx.Err() != nil {
			return err
		}
		if !wait.Sleep(ctx, devRestartDelay) {
			return nil
		}
		log.Warn("restarting master after a drill") // the default level of dev hides Info
	}
}

// directory returns the data directory and a function that cleans it up.
func (o devOptions) directory() (string, func() error, error) {
	if o.dataDir != "" {
		return o.dataDir, func() error { return nil }, os.MkdirAll(o.dataDir, 0o700)
	}
	dir, err := os.MkdirTemp("", "raftmaster-dev-")
	return dir, func() error { return removeTree(dir) }, err
}

// removeTree removes dir. It retries because the masters may still be writing during a forced exit.
func removeTree(dir string) error {
	var err error
	for range 10 {
		err = os.RemoveAll(dir)
		if err == nil {
			return nil
		}
		time.Sleep(10 * time.Millisecond)
	}
	return err
}

// printDev prints the addresses of a cluster that has started, and the commands to try next.
func (p *program) printDev(o devOptions, cfgs []config.Config, dir string, workers int) {
	var b strings.Builder
	fmt.Fprintf(&b, "\nDevelopment cluster with %d masters; state in %s\n", len(cfgs), dir)
	fmt.Fprintf(&b, "  master URL   %s\n", cfgs[0].ClusterURL())
	var endpoints, gateways []string
	for i, c := range cfgs {
		url, gateway := devURL(c.WebUIPort), devAddress(c.RESTPort)
		endpoints = append(endpoints, url)
		gateways = append(gateways, gateway)
		fmt.Fprintf(&b, "  master %d     %s  %s/  REST http://%s\n", i+1, c.Advertise(), url, gateway)
	}
	home, _ := p.lookupEnv("SPARK_HOME")
	fmt.Fprintf(&b, "  workers      %s\n", o.describeWorkers(home, workers))

	b.WriteString("\nCtrl-C stops it. Next, in another terminal:\n")
	fmt.Fprintf(&b, "  export RAFTCTL_ENDPOINTS=%s\n", strings.Join(endpoints, ","))
	raftctl := adminapi.ShellQuote(raftctlCommand())
	fmt.Fprintf(&b, "  %s status\n", raftctl)
	if o.drills && o.masters >= minDrillMasters {
		fmt.Fprintf(&b, "  %s drill kill-leader\n", raftctl)
	}
	if workers > 0 {
		submit := adminapi.ShellQuote(filepath.Join(home, "bin", "spark-submit"))
		fmt.Fprintf(&b, "  %s --master %s JOB.py\n", submit, cfgs[0].ClusterURL())
		fmt.Fprintf(&b, "  %s --deploy-mode cluster --conf spark.master.rest.enabled=true --master spark://%s ...\n",
			submit, strings.Join(gateways, ","))
	} else {
		b.WriteString("For simulated workers and an application, which run nothing, keep this running:\n")
		fmt.Fprintf(&b, "  %s load --masters %s --workers 3 --apps 1 --phases apps,hold --duration 24h\n",
			raftctl, cfgs[0].MasterURL())
	}
	fmt.Fprint(p.stderr, b.String())
}

// raftctlCommand returns bin/raftctl if this program was started as bin/raftmaster, and that file exists.
func raftctlCommand() string {
	dir, _ := filepath.Split(os.Args[0])
	if _, err := os.Stat(dir + "raftctl"); err != nil {
		return "raftctl"
	}
	return dir + "raftctl"
}
