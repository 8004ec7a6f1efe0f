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
	devLeaderWait = 10 * time.Second
	devLeaderPoll = 20 * time.Millisecond
)

// startWorkers starts the workers of a development cluster in wg, or logs why it cannot. It returns their number.
func (p *program) startWorkers(
	ctx context.Context, wg *sync.WaitGroup, o devOptions, cfgs []config.Config, dir string, log hclog.Logger,
) int {
	if o.workers == 0 {
		return 0
	}
	masters := cfgs[0].ClusterURL()
	if home, _ := p.lookupEnv("SPARK_HOME"); home == "" {
		if o.workersSet { // otherwise the hint from printDev suffices
			log.Warn("no workers started: SPARK_HOME is not set", "hint", "set it to a Spark installation")
		}
		return 0
	}
	environ := devEnvironment(p.environ())
	if opts, ok := p.lookupEnv("SPARK_MASTER_OPTS"); ok { // the workers need the masters' security settings
		environ = append(environ, "SPARK_WORKER_OPTS="+opts)
	}
	for i := 1; i <= o.workers; i++ {
		name := "worker" + strconv.Itoa(i)
		flags := o.workerFlags(masters, filepath.Join(dir, name), i)
		cfg, warnings, err := workerConfig(ctx, environ, flags)
		if err != nil {
			log.Warn("no workers started", "error", err)
			return i - 1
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
	return o.workers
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

// waitForMasters waits until one master leads and all are ready, or for devLeaderWait. It returns false if ctx is
// canceled first.
func waitForMasters(ctx context.Context, cfgs []config.Config, log hclog.Logger) bool {
	// With spark.ssl.standalone.enabled, the masters redirect to HTTPS. They run in this process and need no check.
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	client := &http.Client{Transport: transport, Timeout: time.Second}
	countOK := func(path string) (n int) {
		for _, cfg := range cfgs {
			if _, err := adminapi.ReadPage(ctx, client.Do, devURL(cfg.WebUIPort), path, 0); err == nil {
				n++
			}
		}
		return n
	}
	ready := func() bool { return countOK("/leader") > 0 && countOK("/readyz") == len(cfgs) }
	if !wait.Until(ctx, devLeaderWait, devLeaderPoll, ready) && ctx.Err() == nil {
		log.Warn("masters are not ready yet", "hint", "see raftctl status")
	}
	return ctx.Err() == nil
}

// describeWorkers describes the n workers that have started with the Spark installation in home.
func (o devOptions) describeWorkers(home string, n int) string {
	if o.workers > 0 && home == "" {
		return "none: set SPARK_HOME to a Spark installation"
	}
	if n == 0 {
		return "none"
	}
	pages := devURL(o.workerUI(1)) + "/"
	if n > 1 {
		pages += " to " + strconv.Itoa(o.workerUI(n))
	}
	return fmt.Sprintf("%d using %s, web UIs at %s", n, home, pages)
}
