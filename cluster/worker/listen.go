package worker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"raftmaster/cluster/config"
	"raftmaster/cluster/security"
	"raftmaster/cluster/worker/runner"
	"raftmaster/transport/hosts"
	"raftmaster/transport/web/httpserver"
)

// Check returns the error with which New would fail on the credentials or the address. It creates no files, and a
// running worker does not disturb it.
func Check(s *config.Worker, log hclog.Logger) error {
	if _, err := security.NewForWorker(s, security.Options{Log: hclog.NewNullLogger()}); err != nil {
		return err
	}
	ln, err := listenReachably(s, 0, 0, log)
	if err != nil {
		return err
	}
	return ln.Close()
}

// listenRPC binds the configured port. If any port will do, it prefers that of an earlier worker with unreported exits,
// because the masters accept them from no other.
func listenRPC(s *config.Worker, log hclog.Logger) (net.Listener, error) {
	if s.Port == 0 {
		for _, port := range runner.PortsWithExits(s.WorkDir, s.Host) {
			ln, err := listenReachably(s, port, 0, log)
			if err == nil {
				return ln, nil
			}
			log.Info("cannot take the port of a worker with unreported exits, it may be running", "error", err)
		}
	}
	return listenReachably(s, s.Port, s.PortMaxRetries, log)
}

// listenReachably is listen, and checks that the masters can connect to the port.
func listenReachably(s *config.Worker, port, retries int, log hclog.Logger) (net.Listener, error) {
	ln, err := listen(s.BindHost, port, retries)
	if err != nil {
		return nil, fmt.Errorf("bind RPC port: %w", err)
	}
	warning, err := checkReachable(ln.Addr(), s, net.DefaultResolver.LookupNetIP)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("worker would be unreachable: %w", err), ln.Close())
	}
	if warning != "" {
		log.Warn("worker may be unreachable", "reason", warning)
	}
	return ln, nil
}

// listen binds the RPC port. Port 0 selects any free port. If the port is in use, the following ones are tried, as in
// Spark's Utils.startServiceOnPort.
func listen(host string, port, retries int) (net.Listener, error) {
	ln, offset, err := httpserver.ListenFrom(context.Background(), host, port, retries)
	if err != nil {
		return nil, fmt.Errorf("%w (%s)", err, listenHint(err, port, offset))
	}
	return ln, nil
}

// checkReachable rejects a host name that resolves to loopback if a master is on another machine. For an explicit
// loopback address it only returns a warning, because the port may be forwarded.
func checkReachable(bound net.Addr, s *config.Worker, lookup hosts.Lookup) (warning string, err error) {
	if !hosts.OnLoopback(bound) {
		return "", nil
	}
	var masters []string
	for _, m := range s.Masters {
		masters = append(masters, m.Host)
	}
	remote := hosts.FirstRemoteHost(context.Background(), lookup, masters)
	const help = "set --host to an address that other machines can reach"
	switch {
	case remote == "":
		return "", nil
	case hosts.Loopback(s.Host):
		return fmt.Sprintf("host %s is a loopback address, but master %s is on another machine: %s",
			s.Host, remote, help), nil
	}
	return "", fmt.Errorf("%s resolves to %s (see /etc/hosts), but master %s is on another machine: %s",
		s.Host, bound.(*net.TCPAddr).IP, remote, help)
}

// listenHint suggests a fix for a listen error that occurred after offset retries.
func listenHint(err error, port, offset int) string {
	var dns *net.DNSError
	switch {
	case errors.As(err, &dns):
		return "cannot resolve the worker's host: correct --host or SPARK_LOCAL_HOSTNAME"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return "the host is not an address of this machine: correct --host or SPARK_LOCAL_IP"
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Sprintf("tried port %d and the next %d (spark.port.maxRetries): choose another --port", port, offset)
	case errors.Is(err, os.ErrPermission):
		return "ports below 1024 are privileged: choose another --port"
	}
	return "choose another address with --host and --port"
}
