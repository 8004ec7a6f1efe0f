package uibase

import (
	"net/http"
	"slices"
	"strings"
)

// Headers configures the security headers of every response.
type Headers struct {
	// The fields are Spark's settings of the same names. An empty XXSSProtection means "0".
	AllowFramingFrom        string
	XXSSProtection          string
	ContentSecurityPolicy   bool
	StrictTransportSecurity string
}

// Set sets the headers of the response to r.
func (o Headers) Set(w http.ResponseWriter, r *http.Request) {
	head := w.Header()
	if o.StrictTransportSecurity != "" && r.TLS != nil { // RFC 6797, section 7.2, forbids it over plain HTTP
		head.Set("Strict-Transport-Security", o.StrictTransportSecurity)
	}
	head.Set("Cache-Control", "no-cache, no-store, must-revalidate")
	if o.XXSSProtection != "" {
		head.Set("X-XSS-Protection", o.XXSSProtection)
	} else {
		head.Set("X-XSS-Protection", "0")
	}
	head.Set("X-Content-Type-Options", "nosniff")
	frames := "'self'"
	if o.AllowFramingFrom != "" {
		head.Set("X-Frame-Options", "ALLOW-FROM "+o.AllowFramingFrom)
		frames += " " + o.AllowFramingFrom
	} else {
		head.Set("X-Frame-Options", "SAMEORIGIN")
	}
	if o.ContentSecurityPolicy {
		head.Set("Content-Security-Policy", "default-src 'self'; script-src 'self'; style-src 'self'; "+
			"img-src 'self' data:; object-src 'none'; base-uri 'self'; form-action 'self'; frame-ancestors "+frames+";")
	}
}

// AllowMethods reports whether the request has one of the methods. If not, it responds with 405.
func AllowMethods(w http.ResponseWriter, r *http.Request, methods ...string) bool {
	if slices.Contains(methods, r.Method) {
		return true
	}
	w.Header().Set("Allow", strings.Join(methods, ", "))
	w.WriteHeader(http.StatusMethodNotAllowed)
	return false
}
