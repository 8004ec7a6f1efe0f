package security

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/config"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/hosts"
	"raftmaster/transport/limit"
)

const defaultPollInterval = 2 * time.Second

// Options are the dependencies of Credentials. Only Log is required.
type Options struct {
	Log hclog.Logger
	// Event is called after each successful or failed reload.
	Event func(detail string)
	// Now returns the current time. Nil means time.Now.
	Now func() time.Time
	// PollInterval is the interval between checks of the files. Zero means two seconds.
	PollInterval time.Duration
}

// Credentials holds the certificates and tokens of one master or worker. It is safe for concurrent use.
type Credentials struct {
	cfg    config.Config
	opts   Options
	worker bool // cfg has only the settings of NewForWorker

	peerCA *reloadable[[]*x509.Certificate] // nil without --web-tls-peer-ca

	tokens             *tokenFile            // nil without a token file
	cluster, web, rest *reloadable[material] // nil without TLS on that port
	rpc                *reloadable[material] // nil without spark.ssl.rpc.enabled
	certificates       []certificate         // those of cluster, web, rest and rpc that are set
	sources            []source              // the tokens and the certificates

	hourly, daily limit.Throttle // for reminders in the log
}

// certificate is a certificate with its use: "cluster", "web", "rest" or "rpc".
type certificate struct {
	use string
	*reloadable[material]
}

// New loads all files that the configuration names. Its error identifies the faulty file.
func New(cfg config.Config, opts Options) (*Credentials, error) {
	return newCredentials(cfg, opts, false)
}

func newCredentials(cfg config.Config, opts Options, worker bool) (*Credentials, error) {
	if opts.Event == nil {
		opts.Event = func(string) {}
	}
	if opts.Now == nil {
		opts.Now = time.Now
	}
	if opts.PollInterval == 0 {
		opts.PollInterval = defaultPollInterval
	}
	cr := &Credentials{
		cfg: cfg, opts: opts, worker: worker,
		hourly: limit.Throttle{Interval: time.Hour, Now: opts.Now},
		daily:  limit.Throttle{Interval: 24 * time.Hour, Now: opts.Now},
	}
	add := func(use string, r *reloadable[material]) *reloadable[material] {
		cr.certificates = append(cr.certificates, certificate{use, r})
		cr.sources = append(cr.sources, r)
		return r
	}
	if cfg.AdminTokenFile != "" {
		cr.tokens = newTokenFile(cfg.AdminTokenFile, worker)
		cr.sources = append(cr.sources, cr.tokens)
	}
	if cfg.ClusterTLS.On() {
		cr.cluster = add("cluster", clusterCertificate(cfg.ClusterTLS, cfg.Advertise(), opts.Now))
	}
	if cfg.WebTLS.On() {
		prepare := prepareServerCert(hosts.Bare(cfg.PublicHost))
		cr.web = add("web", newCertificate("web UI certificate", cfg.WebTLS, opts.Now, prepare))
	} else if s := cfg.Security.WebSSL; s.Enabled {
		cr.web = add("web", newSSLServer("web UI certificate", s, hosts.Bare(cfg.PublicHost), opts.Now))
	}
	if cfg.PeerCA != "" {
		cr.peerCA = newPeerCA(cfg.PeerCA)
		cr.sources = append(cr.sources, cr.peerCA)
	}
	if cfg.RESTTLS.On() {
		prepare := prepareRESTCert(hosts.Bare(cfg.AdvertiseHost), cfg.REST.OpenStatus)
		cr.rest = add("rest", newCertificate("REST certificate", cfg.RESTTLS, opts.Now, prepare))
	}
	if s := cfg.Security.RPCSSL; s.Enabled {
		cr.rpc = add("rpc", newRPCCertificate(s, opts.Now))
	}
	for _, s := range cr.sources {
		if err := s.load(); err != nil {
			return nil, err
		}
	}
	if cr.tokens != nil {
		cr.tokens.readsNeedToken = cr.readsNeedTokenAtStart()
	}
	return cr, nil
}

// Check validates the certificate and token files of a configuration.
func Check(cfg config.Config) error {
	_, err := New(cfg, Options{Log: hclog.NewNullLogger()})
	return err
}

// Web returns the TLS configuration of the web UI, or nil for plain HTTP.
func (cr *Credentials) Web() *tls.Config { return serverConfig(cr.web) }

// REST returns the TLS configuration of the REST gateway, or nil for plain HTTP.
func (cr *Credentials) REST() *tls.Config { return serverConfig(cr.rest) }

// SetPorts records the ports that the web UI and the REST gateway actually listen on; rest is 0 if the gateway is off.
// It must be called before the Credentials are used by other goroutines.
func (cr *Credentials) SetPorts(web, rest int) { cr.cfg.WebUIPort, cr.cfg.RESTPort = web, rest }

// LogStatus logs the notes and the certificates in use. An open port is the operator's choice, and so no warning.
func (cr *Credentials) LogStatus() {
	for _, note := range cr.Notes() {
		cr.opts.Log.Info("security notice", "detail", note)
	}
	for _, c := range cr.certificates {
		cr.opts.Log.Info("TLS enabled", "use", c.use, "expires", formatTime(c.get().notAfter))
		if err := c.get().mismatch; err != nil {
			cr.opts.Log.Warn("certificate does not cover the advertised host", "use", c.use, "error", err)
		}
	}
}

// Run reloads changed files and logs reminders until ctx is done.
func (cr *Credentials) Run(ctx context.Context) {
	if len(cr.sources) == 0 {
		return
	}
	tick := time.Tick(cr.opts.PollInterval)
	for {
		cr.reload()
		cr.remind()
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
	}
}

func (cr *Credentials) reload() {
	for _, s := range cr.sources {
		if !s.poll() {
			continue
		}
		if err := s.err(); err != nil {
			cr.opts.Log.Error("reload failed, keeping previous version", "name", s.name(), "error", err)
			cr.opts.Event(reloadAlarm(s, err).Text)
		} else {
			cr.opts.Log.Info("reloaded", "name", s.name())
			cr.opts.Event(s.name() + " reloaded; new connections use it")
			if note := cr.readsNote(); note != "" {
				cr.opts.Log.Warn("security notice", "detail", note)
			}
		}
	}
}

// remind logs expiring certificates daily, and hourly from the last day on.
func (cr *Credentials) remind() {
	now := cr.opts.Now()
	for _, c := range cr.certificates {
		m := c.get()
		if !now.After(m.alarmTime()) {
			continue
		}
		left := m.notAfter.Sub(now)
		throttle := &cr.daily
		if left < 24*time.Hour {
			throttle = &cr.hourly
		}
		if _, due := throttle.Allow(c.use); !due {
			continue
		}
		if left <= 0 {
			cr.opts.Log.Error("certificate has expired", "file", c.files[0].path, "expires", formatTime(m.notAfter))
		} else {
			cr.opts.Log.Warn("certificate expires soon", "file", c.files[0].path, "expires", formatTime(m.notAfter))
		}
	}
	if cr.cluster != nil && cr.cfg.ClusterTLS.Optional {
		if _, due := cr.hourly.Allow("optional"); due {
			cr.opts.Log.Warn("accepting masters without certificates; set --cluster-tls-mode=required once all have one")
		}
	}
}

func reloadAlarm(s source, err error) adminapi.Alarm {
	return adminapi.Alarm{
		Code: adminapi.AlarmReloadFailed,
		Text: fmt.Sprintf("reload of the %s failed, keeping the previous version: %v", s.name(), err),
	}
}

// Alarms returns the alarms about failed reloads and expiring certificates.
func (cr *Credentials) Alarms() []adminapi.Alarm {
	var out []adminapi.Alarm
	for _, s := range cr.sources {
		if err := s.err(); err != nil {
			out = append(out, reloadAlarm(s, err))
		}
	}
	now := cr.opts.Now()
	for _, c := range cr.certificates {
		m := c.get()
		if !now.After(m.alarmTime()) {
			continue
		}
		code, verb := adminapi.AlarmCertificateExpiring, "expires"
		if !now.Before(m.notAfter) {
			code, verb = adminapi.AlarmCertificateExpired, "expired"
		}
		out = append(out, adminapi.Alarm{Code: code, Text: fmt.Sprintf(
			"the %s (%s) %s on %s (%s); replace the file, no restart is needed", c.description, c.files[0].path, verb,
			formatTime(m.notAfter), humanize.RelTime(m.notAfter, now, "ago", "from now"))})
	}
	return out
}

// ExpiryMillis returns when the first certificate expires, or 0 if there is none.
func (cr *Credentials) ExpiryMillis() (first int64) {
	for _, c := range cr.certificates {
		if expiry := c.get().notAfter.UnixMilli(); first == 0 || expiry < first {
			first = expiry
		}
	}
	return first
}

// Notes describes the ports that are open without authentication, and certificates that do not cover their host.
func (cr *Credentials) Notes() []string {
	exposures := cr.cfg.Exposures
	if cr.worker {
		exposures = cr.cfg.WorkerExposures
	}
	out := exposures(cr.tokens != nil && cr.tokens.ReadsNeedToken())
	if note := cr.readsNote(); note != "" {
		out = append(out, note)
	}
	for _, c := range cr.certificates {
		if err := c.get().mismatch; err != nil {
			out = append(out, fmt.Sprintf("the %s does not cover the advertised host: %v", c.description, err))
		}
	}
	return out
}
