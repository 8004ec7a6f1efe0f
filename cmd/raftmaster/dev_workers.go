package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/config"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
)

const (
	// Workers wait up to devLeaderWait for the first leader, because a failed registration is retried only after
	// several seconds.
	devLeaderWait = 10 * time.Second
	devLeaderPoll = 20 * time.Millisecond
)

// runWorkers runs the workers of a development cluster, or logs why it cannot.
func (p *program) runWorkers(
	ctx context.Context, o devOptions, cfgs []config.Config, dir string, log hclog.Logger,
) {
	if o.workers == 0 {
		return
	}
	masters := cfgs[0].ClusterURL()
	if home, _ := p.lookupEnv("SPARK_HOME"); home == "" {
		if o.workersSet { // otherwise the hint from printDev suffices
			log.Warn("no workers started: SPARK_HOME is not set", "hint", "set it to a Spark installation")
		}
		return
	}
	environ := devEnvironment(p.environ())
	if opts, ok := p.lookupEnv("SPARK_MASTER_OPTS"); ok { // the workers need the masters' security settings
		environ = append(environ, "SPARK_WORKER_OPTS="+opts)
	}
	waitForLeader(ctx, cfgs)
	var wg sync.WaitGroup
	defer wg.Wait()
	for i := 1; i <= o.workers; i++ {
		name := "worker" + strconv.Itoa(i)
		flags := o.workerFlags(masters, filepath.Join(dir, name), i)
		cfg, warnings, err := workerConfig(ctx, environ, flags)
		if err != nil {
			log.Warn("no workers started", "error", err)
			break
		}
		cfg.Settings.WebUIHost = devHost
		cfg.Log = log.Named(name)
		for _, w := range warnings {
			cfg.Log.Warn(string(w))
		}
		wg.Go(func() {
			if err := p.work(ctx, cfg); err != nil {
				// A restart would hide the problem from the developer.
				cfg.Log.Error("worker failed and will not be restarted", "error", err)
			}
		})
	}
}

// workerUI returns the web UI port of a worker, counting from 1. These ports follow those of the masters.
func (o devOptions) workerUI(number int) int {
	return o.basePort + devWebUIOffset + o.masters + number - 1
}

func (o devOptions) workerFlags(masters, workDir string, number int) config.Flags {
	return o.withPropertiesFile(config.Flags{
		config.ArgMasters: masters,
		"host":            devHost,
		"port":            "0",
		"webui-port":      strconv.Itoa(o.workerUI(number)),
		"cores":           strconv.Itoa(o.cores),
		"memory":          o.memory,
		"work-dir":        workDir,
		"log-level":       o.logLevel,
		"log-json":        strconv.FormatBool(o.logJSON),
	})
}

// devEnvironment removes the variables that are meant for a machine's only worker.
func devEnvironment(environ []string) []string {
	return slices.DeleteFunc(environ, func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return strings.HasPrefix(name, "SPARK_WORKER_") || name == "SPARK_PUBLIC_DNS" || name == "SPARK_LOCAL_IP"
	})
}

// waitForLeader returns when a master is the leader, or after devLeaderWait.
func waitForLeader(ctx context.Context, cfgs []config.Config) {
	ctx, cancel := context.WithTimeout(ctx, devLeaderWait)
	defer cancel()
	// With spark.ssl.standalone.enabled, the masters redirect to HTTPS. They run in this process and need no check.
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	client := &http.Client{Transport: transport, Timeout: time.Second}
	leads := func(cfg config.Config) bool {
		_, err := adminapi.ReadPage(ctx, client.Do, devURL(cfg.WebUIPort), "/leader", 0)
		return err == nil
	}
	wait.Until(ctx, devLeaderWait, devLeaderPoll, func() bool { return slices.ContainsFunc(cfgs, leads) })
}

// workersHint returns the lines of printDev that describe the workers.
func (o devOptions) workersHint(p *program, masters string) string {
	home, _ := p.lookupEnv("SPARK_HOME")
	switch {
	case o.workers == 0:
		return "  workers      none\n"
	case home == "":
		return "  workers      none: set SPARK_HOME to a Spark installation\n"
	}
	first, last := o.workerUI(1), o.workerUI(o.workers)
	pages := devURL(first) + "/"
	if last != first {
		pages += " to " + strconv.Itoa(last)
	}
	return fmt.Sprintf("  workers      %d using %s, web UIs at %s\n  run a job    %s --master %s ...\n",
		o.workers, home, pages, sparkSubmit(p), masters)
}

// sparkSubmit returns the path of spark-submit, or just its name if SPARK_HOME is not set.
func sparkSubmit(p *program) string {
	if home, _ := p.lookupEnv("SPARK_HOME"); home != "" {
		return filepath.Join(home, "bin", "spark-submit")
	}
	return "spark-submit"
}
