package synthetic

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/transport/web/httpserver"
)

// ServeRelease serves a Spark release on ln until stop is called, which closes ln. Our master reads the release from a
// worker's web page and from a driver's REST API.
func ServeRelease(ln net.Listener, release string, log hclog.Logger) (stop func()) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `<html><body><span class="version">%s</span></body></html>`, release)
	})
	mux.HandleFunc("GET /api/v1/version", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"spark":%q}`, release)
	})
	server := &http.Server{Handler: httpserver.LimitBodies(mux), ReadHeaderTimeout: 10 * time.Second}
	server.SetKeepAlivesEnabled(false) // an idle connection per peer would double the open files
	served := make(chan error)
	go func() { served <- server.Serve(ln) }()
	return func() {
		_ = server.Close() // Serve reports any failure that matters
		if err := <-served; !errors.Is(err, http.ErrServerClosed) {
			log.Warn("web server failed", "error", err)
		}
	}
}
