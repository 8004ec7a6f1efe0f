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

	// UntrustedOrigin is for a UI whose origin also serves untrusted scripts. They could read a page in a frame or in
	// another window, so the origin may not frame its own pages, and their windows are separated from others.
	UntrustedOrigin bool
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
	if o.UntrustedOrigin {
		head.Set("Cross-Origin-Opener-Policy", "same-origin")
	}
	frameOptions, ancestors := o.framing()
	head.Set("X-Frame-Options", frameOptions)
	policy := "frame-ancestors " + ancestors + ";"
	switch {
	case o.ContentSecurityPolicy:
		head.Set("Content-Security-Policy", "default-src 'self'; script-src 'self'; style-src 'self'; "+
			"img-src 'self' data:; object-src 'none'; base-uri 'self'; form-action 'self'; "+policy)
	case o.UntrustedOrigin:
		head.Set("Content-Security-Policy", policy)
	}
}

// framing returns the values of X-Frame-Options and of the directive frame-ancestors, which overrides that header.
func (o Headers) framing() (frameOptions, ancestors string) {
	switch {
	case o.UntrustedOrigin && o.AllowFramingFrom != "":
		return "DENY", o.AllowFramingFrom
	case o.UntrustedOrigin:
		return "DENY", "'none'"
	case o.AllowFramingFrom != "":
		return "ALLOW-FROM " + o.AllowFramingFrom, "'self' " + o.AllowFramingFrom
	}
	return "SAMEORIGIN", "'self'"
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
