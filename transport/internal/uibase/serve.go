package uibase

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/hashicorp/go-hclog"
)

// Serve handles one request: it sets the security headers, rejects TRACE and calls route. If route panics, Serve logs
// the panic and calls failed, so that the client still gets a response.
func Serve(w http.ResponseWriter, r *http.Request, headers Headers, log hclog.Logger, route, failed http.HandlerFunc) {
	defer func() {
		v := recover()
		if v == nil {
			return
		}
		if err, ok := v.(error); ok && errors.Is(err, http.ErrAbortHandler) {
			panic(v)
		}
		log.Error("HTTP handler failed", "method", r.Method, "path", r.URL.Path, "error", fmt.Sprint(v))
		failed(w, r)
	}()
	headers.Set(w, r)
	if r.Method == http.MethodTrace {
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	route(w, r)
}

// Redirect responds with 301, as Spark 4 does, and keeps the query.
func Redirect(w http.ResponseWriter, r *http.Request, to string) {
	if r.URL.RawQuery != "" {
		to += "?" + r.URL.RawQuery
	}
	w.Header().Set("Location", to)
	w.WriteHeader(http.StatusMovedPermanently)
}
