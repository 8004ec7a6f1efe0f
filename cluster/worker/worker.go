package worker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/config"
	"raftmaster/cluster/internal/eventloop"
	"raftmaster/cluster/security"
	"raftmaster/cluster/security/redact"
	"raftmaster/cluster/worker/launcher"
	"raftmaster/cluster/worker/runner"
	"raftmaster/transport/hosts"
	"raftmaster/transport/limit"
	"raftmaster/transport/spark/sparkmsg"
	"raftmaster/transport/spark/sparkrpc"
	"raftmaster/transport/web/workerui"
)

const (
	// reconnectDelay is the value of CoreConfig.ReconnectDelay.
	reconnectDelay = 20 * time.Second
	// lookupTimeout is how long Spark's processes take by default to give up on a new connection. An executor or driver
	// exits if the worker closes it, so one that stalls before its first message must have that long.
	lookupTimeout  = 2 * time.Minute
	uiCloseTimeout = 2 * time.Second
)

// Connection limits. They keep remote peers from using up the file descriptors that executors need.
const (
	// maxConns limits the connections to the web UI, and those from other machines to the RPC port.
	maxConns = 1024
	// Each port may use at most 1/portShare of RLIMIT_NOFILE.
	portShare = 8
	// One remote address may use at most 1/hostShare of the RPC port's connections.
	hostShare = 8
	// maxLocalConns limits RPC connections from this machine. Every executor and driver holds one and exits if it
	// closes.
	maxLocalConns = 16384
)

// Config configures a Worker. Settings, Home, Environ and Log are required.
type Config struct {
	Settings *config.Worker
	Home     *launcher.Home
	// Environ returns the environment that executors and drivers inherit; see sparkenv.Load. Run calls it once.
	Environ func(context.Context) ([]string, error)
	Log     hclog.Logger
	// Version is the raftmaster version.
	Version string
	// LogFiles returns the worker's own log files for the web UI. It may be nil.
	LogFiles func() map[string]string
	// RetryShort and RetryLong are the delays between registration attempts. If RetryShort is 0, Spark's random delays
	// of 5 to 15 s and 30 to 90 s are used.
	RetryShort, RetryLong time.Duration
	// Up, if not nil, is called on its own goroutine once the worker has killed any orphans, serves its ports and
	// starts to register. ctx is canceled when shutdown begins, and Run waits for Up to return.
	Up func(ctx context.Context, w *Worker)
}

// Worker runs a Core together with its RPC port, web UI and processes.
type Worker struct {
	cfg         Config
	log         hclog.Logger
	redactor    *redact.Redactor
	wireVersion sparkmsg.WireVersion
	id          string
	self        sparkmsg.Address
	listener    net.Listener
	ui          *workerui.Server
	uiURL       string
	creds       *security.Credentials
	runner      *runner.Runner
	rpc         *sparkrpc.Endpoint
	procs       *processes
	shuffle     *shuffleService // nil unless it was started
	loop        *eventloop.Loop
	core        *Core                  // belongs to the loop once started is set
	started     atomic.Bool            // the loop has been started
	statusLine  atomic.Pointer[string] // see StatusLine
	wg          sync.WaitGroup
}

// New binds the ports and opens the work directory. The caller must then call either Run or Close.
func New(cfg Config) (_ *Worker, err error) {
	if cfg.Settings == nil || cfg.Home == nil || cfg.Environ == nil || cfg.Log == nil {
		return nil, errors.New("worker: Settings, Home, Environ and Log are required")
	}
	w := &Worker{cfg: cfg, log: cfg.Log, redactor: cfg.Settings.Redactor(), loop: eventloop.New()}
	defer func() {
		if err != nil {
			err = errors.Join(err, w.Close())
		}
	}()
	w.wireVersion, err = cfg.Home.WireVersion()
	if err != nil {
		return nil, err
	}
	s := cfg.Settings
	w.creds, err = security.NewForWorker(s, security.Options{Log: w.log.Named("security")})
	if err != nil {
		return nil, err
	}
	w.listener, err = listenRPC(s, w.log)
	if err != nil {
		return nil, err
	}
	port := w.listener.Addr().(*net.TCPAddr).Port
	w.warnIfPortMoved("RPC", s.Port, port)
	w.self = sparkmsg.Address{Host: s.Host, Port: int32(port)}
	w.id = s.WorkerID(time.Now(), port)
	if err := w.openWorkDir(); err != nil {
		return nil, fmt.Errorf("open work directory %s: %w; set --work-dir or SPARK_WORKER_DIR", s.WorkDir, err)
	}

	conns := max(limit.OpenFiles(w.log, maxConns*portShare)/portShare, hostShare)
	if err := w.bindUI(conns); err != nil {
		return nil, err
	}
	w.procs, err = w.newProcesses()
	if err != nil {
		return nil, err
	}
	w.rpc = sparkrpc.New(sparkrpc.Config{
		Auth:   w.creds.SparkAuth(),
		Self:   w.self,
		Exists: func(name string) bool { return name == endpointWorker },
		Log:    w.log.Named("rpc"),
		Limits: rpcLimits(s, conns),
	}, rpcHandler{w})
	return w, nil
}

// rpcLimits returns the limits of the RPC port, which accepts conns connections from other machines.
func rpcLimits(s *config.Worker, conns int) sparkrpc.Limits {
	return sparkrpc.Limits{
		MaxTrustedFrame: s.MessageMaxBytes, GiveUp: 5 * time.Second, FirstFrame: max(s.AskTimeout, lookupTimeout),
		MaxConns: conns, MaxConnsPerHost: conns / hostShare, MaxOwnConns: maxLocalConns,
	}
}

func (w *Worker) openWorkDir() (err error) {
	dir := w.cfg.Settings.WorkDir
	w.runner, err = runner.New(dir, w.log.Named("runner"))
	if err != nil {
		return err
	}
	return runner.CheckWritable(dir)
}

// bindUI creates the web UI, with a limit of conns connections.
func (w *Worker) bindUI(conns int) (err error) {
	s := w.cfg.Settings
	auth := w.creds.WebAuth()
	auth.Audience = hosts.Bare(s.Host)
	w.ui, err = workerui.NewServer(workerui.Options{
		Address: w.creds.WebAddress(), TLS: w.creds.Web(), Auth: auth, MaxConns: conns,
		Mask:    w.creds.LogMask(w.redactor),
		WorkDir: s.WorkDir, LogFiles: w.cfg.LogFiles, CompressedLogLengths: s.UI.CompressedLogLengths,
		ReverseProxy: s.UI.ReverseProxy, ReverseProxyURL: s.UI.ReverseProxyURL, MetricsPaths: s.UI.MetricsPaths,
		ProxyBase: s.UI.ProxyBase, ProxyRedirectURI: s.UI.ProxyRedirectURI,
		AllowFramingFrom: s.UI.AllowFramingFrom, XXSSProtection: s.UI.XXSSProtection,
		StrictTransportSecurity: s.UI.StrictTransportSecurity,
		ContentSecurityPolicy:   s.UI.ContentSecurityPolicy, Version: w.cfg.Version, Log: w.log.Named("web"),
	}, w)
	if err != nil {
		return fmt.Errorf("bind web UI: %w", err)
	}
	w.warnIfPortMoved("web UI", s.WebUIPort, w.ui.FirstPort())
	w.creds.SetPorts(w.ui.Port(), 0)
	scheme := "http://"
	if w.creds.Web() != nil {
		scheme = "https://"
	}
	w.uiURL = scheme + net.JoinHostPort(hosts.Bare(s.PublicHost), strconv.Itoa(w.ui.Port()))
	return nil
}

// warnIfPortMoved helps an operator who has opened a firewall for the configured port only.
func (w *Worker) warnIfPortMoved(service string, configured, bound int) {
	if configured != 0 && configured != bound {
		w.log.Warn("configured port is in use, using the next free one",
			"service", service, "configured", configured, "bound", bound)
	}
}

// Close releases the resources acquired by New. Run calls it before returning.
func (w *Worker) Close() error {
	var errs []error
	if w.listener != nil {
		errs = append(errs, ignoreClosed(w.listener.Close()))
	}
	if w.rpc != nil {
		w.rpc.Close()
	}
	if w.ui != nil {
		ctx, cancel := context.WithTimeout(context.Background(), uiCloseTimeout)
		defer cancel()
		errs = append(errs, ignoreClosed(w.ui.Close(ctx)))
	}
	if w.shuffle != nil {
		w.shuffle.stop()
	}
	if w.runner != nil {
		errs = append(errs, w.runner.Shutdown(runner.DefaultGrace))
		if w.procs != nil {
			errs = append(errs, w.procs.close())
		}
		errs = append(errs, w.runner.Close())
	}
	return errors.Join(errs...)
}

func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// Address returns the address of the RPC port.
func (w *Worker) Address() sparkmsg.Address { return w.self }

// View implements workerui.Backend. Before the worker has started, only its identity is set.
func (w *Worker) View() workerui.View {
	var v workerui.View
	if w.started.Load() {
		var err error
		v, err = eventloop.Call(context.Background(), w.loop, w.core.View)
		if err != nil {
			<-w.loop.Done() // the loop is stopping; afterwards the Core no longer changes
			v = w.core.View()
		}
	}
	v.ID = w.id
	v.URL = "spark://" + w.self.String()
	v.SparkVersion = w.cfg.Home.Release
	if ui := w.cfg.Settings.UI; v.MasterWebURL != "" {
		v.MasterWebURL = config.MasterWebURL(v.MasterWebURL, ui.ReverseProxy, ui.ReverseProxyURL)
	}
	return v
}

// Decommission has the effect of spark.worker.decommission.signal. It is safe to call from any goroutine.
func (w *Worker) Decommission() { w.loop.Post(func() { w.core.DecommissionSignal() }) }

// CheckLoop returns nil if the event loop responds before ctx is done. It is safe to call from any goroutine.
func (w *Worker) CheckLoop(ctx context.Context) error {
	v, err := eventloop.Call(ctx, w.loop, func() workerui.View { return w.core.View() })
	if err != nil {
		return fmt.Errorf("worker event loop is not responding: %w", err)
	}
	master := "not registered with a master"
	if v.Connected {
		master = "registered with " + v.MasterURL
	}
	w.statusLine.Store(new(fmt.Sprintf("%s; %d executors, %d drivers, %d of %d cores used",
		master, len(v.Executors), len(v.Drivers), v.CoresUsed, v.Cores)))
	return nil
}

// StatusLine summarizes the worker's state as of the last successful CheckLoop.
func (w *Worker) StatusLine() string {
	if line := w.statusLine.Load(); line != nil {
		return *line
	}
	return "starting"
}

func (w *Worker) coreConfig(resources []sparkmsg.ResourceInformation) CoreConfig {
	s := w.cfg.Settings
	short, long := w.cfg.RetryShort, w.cfg.RetryLong
	if short <= 0 {
		// Like Spark, draw one random factor for both delays (B-023).
		factor := 0.5 + rand.Float64()
		short = time.Duration(math.Round(10*factor)) * time.Second
		long = time.Duration(math.Round(60*factor)) * time.Second
	}
	c := CoreConfig{
		ID: w.id, Self: w.self, Cores: int32(s.Cores), MemoryMB: int32(s.MemoryMB), WebUIURL: w.uiURL,
		Resources: resources, Heartbeat: s.Timeout / 4, RetryShort: short, RetryLong: max(long, short),
		ShortTries: s.InitialRegistrationRetries, MaxTries: s.MaxRegistrationRetries,
		AskTimeout: s.AskTimeout, ReportTries: s.ExecutorStateSyncMaxAttempts, ReconnectDelay: reconnectDelay,
		PreferConfiguredMaster: s.PreferConfiguredMasterAddress, DecommissionEnabled: s.DecommissionEnabled,
		RetainedExecutors: s.RetainedExecutors, RetainedDrivers: s.RetainedDrivers, Redactor: w.redactor,
		DriverMasterTimeout: s.DriverMasterTimeout, WireVersion: w.wireVersion, SavedExits: w.procs.loadExits(),
	}
	for _, m := range s.Masters {
		c.Masters = append(c.Masters, m.RPC())
	}
	if s.Cleanup.Enabled {
		c.CleanupInterval, c.AppDataTTL = s.Cleanup.Interval, s.Cleanup.AppDataTTL
	}
	return c
}
