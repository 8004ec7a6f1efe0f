package httpserver

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"strconv"
)

// securePortOffset is the distance of Spark's HTTPS port from its HTTP port (ui/JettyUtils.scala).
const securePortOffset = 400

// UIAddress is the place where a web UI listens.
type UIAddress struct {
	// Host is the address to bind, or "" for all. Port is the first port to try, or 0 for any free one. If it is in
	// use, the next MaxRetries ports are tried (spark.port.maxRetries).
	Host             string
	Port, MaxRetries int
	// SecondPort serves the UI on a second port and leaves a redirect on Port (spark.ssl.standalone.enabled). The first
	// one to try is SecurePort or, if that is nil, 400 above Port.
	SecondPort bool
	SecurePort *int
}

// ListenUI binds the ports of a web UI. redirect is nil without SecondPort; it belongs in Config.Redirect.
func ListenUI(ctx context.Context, service string, a UIAddress) (ln, redirect net.Listener, err error) {
	first, err := Listen(ctx, service, a.Host, a.Port, a.MaxRetries)
	if err != nil {
		return nil, nil, err
	}
	if !a.SecondPort {
		return first, nil, nil
	}
	port := 0
	if a.SecurePort != nil {
		port = *a.SecurePort
	} else if a.Port != 0 {
		port = portAfter(a.Port, securePortOffset)
	}
	second, err := Listen(ctx, service+" (HTTPS)", a.Host, port, a.MaxRetries)
	if err != nil {
		return nil, nil, errors.Join(err, first.Close())
	}
	return second, first, nil
}

// redirectTo responds to every request with 302 and the same path on an HTTPS port of the requested host.
func redirectTo(port int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		host := r.Host
		if host == "" { // HTTP/1.0
			host = r.Context().Value(http.LocalAddrContextKey).(net.Addr).String()
		}
		to := url.URL{Scheme: "https", Host: host, Path: r.URL.Path, RawPath: r.URL.RawPath, RawQuery: r.URL.RawQuery}
		to.Host = net.JoinHostPort(to.Hostname(), strconv.Itoa(port))
		w.Header().Set("Location", to.String())
		w.WriteHeader(http.StatusFound)
	}
}
