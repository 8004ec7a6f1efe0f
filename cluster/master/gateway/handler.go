package gateway

import (
	"context"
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
	"raftmaster/transport/web/uiproxy"
	"raftmaster/transport/web/webauth"
)

// NewHandler returns the HTTP handler of the gateway, and registers its metrics.
func NewHandler(cfg config.Config, backend *Backend, metrics prometheus.Registerer, log hclog.Logger) http.Handler {
	responses := promauto.With(metrics).NewCounterVec(prometheus.CounterOpts{
		Name: "raftmaster_rest_requests_total",
		Help: "Responses of the REST submission gateway, by call and HTTP status.",
	}, []string{"call", "status"})
	return rest.NewHandler(rest.Options{
		Backend:        backend,
		Log:            log,
		SparkVersion:   cfg.REST.SparkVersion,
		ClusterURL:     cfg.ClusterURL(),
		MaxBodyBytes:   cfg.REST.MaxBodyBytes,
		AllowResource:  cfg.REST.AllowsResource,
		Closed:         cfg.RESTRefusal(),
		Filter:         filter{requireJWS: cfg.Security.RESTFilter, key: []byte(cfg.Security.JWSKey)}.check,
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
	requireJWS bool // spark.master.rest.filters
	key        []byte
}

// check rejects the requests of masters' proxies, and those without a required JWS.
func (f filter) check(w http.ResponseWriter, r *http.Request) error {
	if uiproxy.FromMaster(r) {
		return uiproxy.ErrFromMaster
	}
	if !f.requireJWS {
		return nil
	}
	w.Header().Set("Cache-Control", "no-cache, no-store, must-revalidate")
	subject, err := webauth.CheckJWS(f.key, r, time.Now())
	if subject != "" {
		*r = *r.WithContext(context.WithValue(r.Context(), actorKey{}, "jws:"+subject))
	}
	return err
}

// placeholders lists the environment variables that a submission may refer to (G-65).
type placeholders []string

func (p placeholders) lookup(name string) (string, bool) {
	if !slices.Contains(p, name) {
		return "", false
	}
	return os.LookupEnv(name)
}
