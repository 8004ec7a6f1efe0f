package app

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/config"
	"raftmaster/transport/hosts"
	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/sparkauth"
	"raftmaster/transport/spark/sparkmsg"
)

// Config describes an application. Masters, Release and Host are required; other fields have defaults.
type Config struct {
	// Masters lists the masters, each as host:port or as a URL such as "spark://h1:7077,h2:7077".
	Masters []string
	// Release is the Spark release of the executors, such as "3.5.9".
	Release string
	// Host is the address to listen on and advertise. Masters and executors must be able to reach it.
	Host string

	Name string // shown by the master; default "raftmaster-app"
	User string // shown by the master, and SPARK_USER of the executors; default "raftmaster"
	// UIURL is the application's web UI, if any. raftmaster reads the release from UIURL/api/v1/version.
	UIURL string

	CoresPerExecutor int32 // default 1; -1 takes all free cores of a worker
	MemoryMB         int32 // per executor, in MiB; default 512
	MaxCores         int32 // spark.cores.max; 0 means no limit
	// InitialExecutors limits the executors before the first RequestExecutors. Nil means no limit.
	InitialExecutors *int32
	// JavaOpts are added to the executors' Java options.
	JavaOpts []string
	// Environment is added to the executors' environment.
	Environment []sparkmsg.EnvVar
	// Properties are sent to executors. They must not make executors fetch files, which this driver does not serve.
	Properties []sparkmsg.Property

	// Auth secures the connections to masters and from executors, which need the matching settings in JavaOpts.
	Auth sparkauth.Config

	// OnExecutorEnded, if set, is called when an executor has ended. It must not block or call the App.
	OnExecutorEnded func()
	Timers          Timers
	Log             hclog.Logger
	// Dial opens connections to masters. Nil means resolve.Default.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Timers holds the timeouts of an App. The defaults are Spark's, where it has one.
type Timers struct {
	RegisterEvery time.Duration // between registration attempts; default 20 s
	RegisterTries int           // number of registration attempts; default 3
	Ask           time.Duration // for one request to a master or executor; default 120 s
	AskRetry      time.Duration // before a failed request is repeated; default 500 ms
	// ExitWait is how long to wait for the exit status of a disconnected executor
	// (spark.standalone.executorRemoveDelayOnDisconnection); default 5 s.
	ExitWait time.Duration
	// Heartbeat is how long an executor may send no heartbeat (spark.network.timeout); default 120 s.
	Heartbeat time.Duration
	// Stop bounds Stop; default 30 s.
	Stop time.Duration
}

func (c *Config) validate() error {
	if c.Host == "" || strings.ContainsAny(c.Host, " /@\t\n") {
		return fmt.Errorf("invalid host %q", c.Host)
	}
	if c.CoresPerExecutor < -1 || c.MemoryMB < 0 || c.MaxCores < 0 {
		return errors.New("cores and memory must not be negative")
	}
	for _, p := range c.Properties {
		if p.Key == hostProperty || p.Key == portProperty {
			return fmt.Errorf("property %s is reserved", p.Key)
		}
	}
	return nil
}

func (c *Config) setDefaults() {
	// Executors need an IPv6 address in brackets, both in the driver URL and in spark.driver.host.
	c.Host = hosts.Bracketed(c.Host)
	if c.Name == "" {
		c.Name = "raftmaster-app"
	}
	if c.User == "" {
		c.User = "raftmaster"
	}
	if c.CoresPerExecutor == 0 {
		c.CoresPerExecutor = 1
	}
	if c.MemoryMB == 0 {
		c.MemoryMB = 512
	}
	if c.Log == nil {
		c.Log = hclog.NewNullLogger()
	}
	c.Timers.setDefaults()
}

func (t *Timers) setDefaults() {
	if t.RegisterEvery == 0 {
		t.RegisterEvery = 20 * time.Second
	}
	if t.RegisterTries == 0 {
		t.RegisterTries = 3
	}
	if t.Ask == 0 {
		t.Ask = 120 * time.Second
	}
	if t.AskRetry == 0 {
		t.AskRetry = 500 * time.Millisecond
	}
	if t.ExitWait == 0 {
		t.ExitWait = 5 * time.Second
	}
	if t.Heartbeat == 0 {
		t.Heartbeat = 120 * time.Second
	}
	if t.Stop == 0 {
		t.Stop = 30 * time.Second
	}
}

func parseMasters(list []string) (masters []frame.Address, err error) {
	for _, entry := range list {
		parsed, err := config.ParseCluster(entry)
		if err != nil {
			return nil, fmt.Errorf("parse masters: %w", err)
		}
		for _, a := range parsed {
			if addr := a.RPC(); !slices.Contains(masters, addr) {
				masters = append(masters, addr)
			}
		}
	}
	if len(masters) == 0 {
		return nil, errors.New("no masters configured")
	}
	return masters, nil
}
