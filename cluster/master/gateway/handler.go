package gateway

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"raftmaster/cluster/config"
	"raftmaster/transport/spark/rest"
	"raftmaster/transport/web/httpserver"
	"raftmaster/transport/web/uiproxy"
	"raftmaster/transport/web/webauth"
)

// NewHandler returns the HTTP handler of the gateway, and registers its metrics. It calls refused when the IP address
// source may not submit or kill, because schedulers ignore the response to a kill.
func NewHandler(
	cfg config.Config, backend *Backend, metrics prometheus.Registerer, log hclog.Logger,
	refused func(source, reason string),
) http.Handler {
	audit := webauth.New(webauth.Config{}, log, time.Now)
	onRefusal := func(r *http.Request, reason string) {
		audit.Refuse(r, reason)
		if r.Method == http.MethodPost {
			source, _, _ := net.SplitHostPort(r.RemoteAddr) // net/http has formatted it.
			refused(source, fmt.Sprintf("%.200s: %s", r.URL.EscapedPath(), reason))
		}
	}
	responses := promauto.With(metrics).NewCounterVec(prometheus.CounterOpts{
		Name: "raftmaster_rest_requests_total",
		Help: "Responses of the REST submission gateway, by call and HTTP status.",
	}, []string{"call", "status"})
	access := filter{
		requireCertificate: cfg.RESTTLS.CA != "",
		requireJWS:         cfg.Security.RESTFilter,
		key:                []byte(cfg.Security.JWSKey),
		maxBodyBytes:       cfg.REST.MaxBodyBytes,
	}
	return rest.NewHandler(rest.Options{
		Backend:        backend,
		Log:            log,
		SparkVersion:   cfg.REST.SparkVersion,
		ClusterURL:     cfg.ClusterURL(),
		MaxBodyBytes:   cfg.REST.MaxBodyBytes,
		AllowResource:  cfg.REST.AllowsResource,
		Closed:         cfg.RESTRefusal(),
		Filter:         access.check,
		OpenStatus:     cfg.REST.OpenStatus,
		OnRefusal:      onRefusal,
		PlaceholderEnv: placeholders(cfg.REST.PlaceholderEnv).lookup,
		Redact:         cfg.Redactor().Text,
		Observe: func(call string, status int) {
			responses.WithLabelValues(call, strconv.Itoa(status)).Inc()
		},
	})
}

// actorKey is the context key of the name of an authenticated client.
type actorKey struct{}

// filter decides which requests reach the gateway.
type filter struct {
	// requireCertificate is --rest-tls-client-ca. With an open status route, the TLS handshake does not insist on one.
	requireCertificate bool
	requireJWS         bool // spark.master.rest.filters
	key                []byte
	maxBodyBytes       int64
}

var errNoCertificate = errors.New("a client certificate is required")

// check authorizes a request, and adds the name of its client to its context.
func (f filter) check(w http.ResponseWriter, r *http.Request) error {
	err := f.authenticate(w, r)
	if err != nil {
		httpserver.MarkAnonymous(r)
		return err
	}
	if webauth.Authenticated(r) {
		*r = *r.WithContext(context.WithValue(r.Context(), actorKey{}, webauth.CallerName(r)))
	}
	// The gateway reads only submissions, within a budget, and one byte more to recognize an oversized one.
	httpserver.AllowBody(r, f.maxBodyBytes+1)
	return nil
}

// authenticate rejects the requests of masters' proxies, and those without a required credential.
func (f filter) authenticate(w http.ResponseWriter, r *http.Request) error {
	if uiproxy.FromMaster(r) {
		return uiproxy.ErrFromMaster
	}
	if f.requireCertificate && !webauth.Authenticated(r) {
		return errNoCertificate
	}
	if !f.requireJWS {
		return nil
	}
	w.Header().Set("Cache-Control", "no-cache, no-store, must-revalidate")
	subject, err := webauth.CheckJWS(f.key, r, time.Now())
	if err != nil {
		return err
	}
	*r = *webauth.WithCredentials(r, webauth.Credentials{Token: webauth.JWSToken(subject)})
	return nil
}

// placeholders lists the environment variables that a submission may refer to (G-65).
type placeholders []string

func (p placeholders) lookup(name string) (string, bool) {
	if !slices.Contains(p, name) {
		return "", false
	}
	return os.LookupEnv(name)
}
