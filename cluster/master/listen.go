package master

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/config"
	"raftmaster/cluster/security"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/hosts"
	"raftmaster/transport/resolve"
	"raftmaster/transport/web/httpserver"
)

// ErrStranded means that --host resolves to a loopback address, where masters on other machines cannot connect.
var ErrStranded = errors.New("master is unreachable from other machines")

// listeners holds the ports of a master.
type listeners struct {
	cluster  net.Listener
	web      net.Listener
	redirect net.Listener // from HTTP to HTTPS; nil without TLS
	rest     net.Listener // nil if the gateway is disabled
}

// listen binds all ports, or none.
func listen(ctx context.Context, cfg config.Config, creds *security.Credentials, log hclog.Logger) (listeners, error) {
	var l listeners
	var err error
	l.web, l.redirect, err = httpserver.ListenUI(ctx, "MasterUI", creds.WebAddress())
	if err != nil {
		return listeners{}, explainFixedPort(cfg, err)
	}
	l.cluster, err = listenCluster(ctx, cfg, log)
	if err != nil {
		return listeners{}, errors.Join(err, l.close())
	}
	if cfg.RESTEnabled {
		l.rest, err = httpserver.Listen(ctx, "REST server", cfg.RESTHost, cfg.RESTPort, cfg.PortMaxRetries)
		if err != nil {
			return listeners{}, errors.Join(explainFixedPort(cfg, err), l.close())
		}
	}
	return l, nil
}

// explainFixedPort adds the next step to the error for an HTTP port that is in use, if no other was tried on purpose.
func explainFixedPort(cfg config.Config, err error) error {
	if !cfg.KeepsPorts() || !errors.Is(err, syscall.EADDRINUSE) {
		return err
	}
	return fmt.Errorf("%w; a secured master takes no other port, because clients would send their credentials to "+
		"the process on this one; stop that process, choose another port with --webui-port or --rest-port, "+
		"or bind the web UI to one address with SPARK_LOCAL_IP", err)
}

func (l listeners) bound() []net.Listener {
	all := []net.Listener{l.web, l.redirect, l.cluster, l.rest}
	return slices.DeleteFunc(all, func(ln net.Listener) bool { return ln == nil })
}

func (l listeners) addresses() []string {
	var addresses []string
	for _, ln := range l.bound() {
		addresses = append(addresses, ln.Addr().String())
	}
	return addresses
}

// close closes listeners that have not been served yet.
func (l listeners) close() error {
	var errs []error
	for _, ln := range l.bound() {
		errs = append(errs, ln.Close())
	}
	return errors.Join(errs...)
}

// portOf returns the port of a TCP listener, or 0 for nil.
func portOf(ln net.Listener) int {
	if ln == nil {
		return 0
	}
	return ln.Addr().(*net.TCPAddr).Port
}

// listenCluster binds the cluster port. Unlike the HTTP ports it never tries another number, because the port is part
// of the cluster list.
func listenCluster(ctx context.Context, cfg config.Config, log hclog.Logger) (net.Listener, error) {
	ln := cfg.Listener
	if ln == nil {
		var err error
		ln, err = resolve.Default.Listen(ctx, cfg.BindAddress())
		if err != nil {
			return nil, fmt.Errorf("listen on cluster port %s: %w; %s; if this master has state, pass its directory "+
				"in --data-dir before you change the address, or it can start empty and kill the running jobs",
				cfg.BindAddress(), err, listenHint(err))
		}
	}
	warning, err := checkReachable(ctx, cfg, ln.Addr(), net.DefaultResolver.LookupNetIP)
	if err != nil {
		return nil, errors.Join(err, ln.Close())
	}
	if warning != "" {
		log.Warn(warning)
	}
	return ln, nil
}

// checkReachable detects a master that listens on loopback while others are on different machines, which would keep the
// cluster from ever forming. It fails if a host name unexpectedly resolves to loopback and another master is known to
// be remote. It only warns if none is known to be remote, or if loopback was requested explicitly, since the port may
// be forwarded.
func checkReachable(
	ctx context.Context, cfg config.Config, bound net.Addr, lookup hosts.Lookup,
) (warning string, err error) {
	if !hosts.OnLoopback(bound) {
		return "", nil
	}
	var others []string
	for _, a := range cfg.Cluster {
		if a != cfg.Advertise() {
			others = append(others, a.Host)
		}
	}
	fix := "pass --host 0.0.0.0 --advertise-host " + adminapi.ShellQuote(cfg.AdvertiseHost)
	remote := hosts.FirstRemoteHost(ctx, lookup, others)
	if hosts.Loopback(cfg.Host) {
		if remote == "" {
			return "", nil
		}
		return fmt.Sprintf("--host %s is a loopback address, but master %s is on another machine; "+
			"unless %s is forwarded to this port, %s", cfg.Host, remote, cfg.Advertise(), fix), nil
	}
	cause := fmt.Sprintf("%s resolves to %s on this machine (see /etc/hosts)", cfg.Host, bound.(*net.TCPAddr).IP)
	if remote != "" {
		return "", fmt.Errorf("%w: %s, but master %s is on another machine; %s", ErrStranded, cause, remote, fix)
	}
	return cause + ", so other machines cannot reach this master; if they need to, " + fix, nil
}

// listenHint returns the next step after a failed listen.
func listenHint(err error) string {
	var dns *net.DNSError
	switch {
	case errors.As(err, &dns):
		return "--host cannot be resolved on this machine; to publish a different name, use --advertise-host"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return "--host is not an address of this machine; use one that is, or 0.0.0.0 with --advertise-host"
	case errors.Is(err, syscall.EADDRINUSE):
		return "stop the process that uses it, or choose another address with --host and --port and list it " +
			"in --cluster"
	case errors.Is(err, os.ErrPermission):
		return "ports below 1024 are privileged; choose another with --port and list it in --cluster"
	}
	return "choose another address with --host and --port and list it in --cluster"
}
