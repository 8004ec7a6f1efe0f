package webauth

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"net/netip"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/transport/internal/uibase"
	"raftmaster/transport/wait"
)

// failureDelay precedes the refusal of an invalid credential. It slows a client that retries in a loop. What prevents
// guessing is the length of a token.
const failureDelay = 250 * time.Millisecond

// Authenticated reports whether the caller has presented a valid credential or client certificate.
func Authenticated(r *http.Request) bool { return CredentialsOf(r).Token != nil || hasCertificate(r) }

func hasCertificate(r *http.Request) bool { return r.TLS != nil && len(r.TLS.VerifiedChains) > 0 }

// CallerName returns the name of the caller's credential, else cert:NAME for its client certificate, else "anonymous".
func CallerName(r *http.Request) string {
	if token := CredentialsOf(r).Token; token != nil {
		return token.Name
	}
	if hasCertificate(r) {
		return fmt.Sprintf("cert:%.128s", certificateName(r.TLS.PeerCertificates[0]))
	}
	return "anonymous"
}

func certificateName(c *x509.Certificate) string {
	switch {
	case c.Subject.CommonName != "":
		return c.Subject.CommonName
	case len(c.DNSNames) > 0:
		return c.DNSNames[0]
	case len(c.URIs) > 0:
		return c.URIs[0].String()
	}
	return c.SerialNumber.Text(16)
}

// Refuse must precede every response with status 401 or 403. It logs the refusal. If the credential was invalid, which
// Identify has logged already, it delays the response instead. That holds nothing but a connection that Identify has
// marked as anonymous.
func (a *Authenticator) Refuse(r *http.Request, reason string) {
	if CredentialsOf(r).invalid {
		wait.Sleep(r.Context(), failureDelay)
		return
	}
	a.auditLog(r, "refused").Info("request refused", "reason", fmt.Sprintf("%.200s", reason))
}

// auditLog returns the logger for one line about a request. Except for operators, each kind of line is throttled by
// caller and address.
func (a *Authenticator) auditLog(r *http.Request, kind string) hclog.Logger {
	log := a.log
	if token := CredentialsOf(r).Token; token == nil || !token.Operate {
		log = a.throttle.Logger(log, kind+" "+clientKey(uibase.RemoteIP(r))+" "+CallerName(r))
	}
	request := fmt.Sprintf("%.16s %.200s", r.Method, r.URL.EscapedPath())
	return log.With("caller", CallerName(r), "remote", r.RemoteAddr, "request", request)
}

// clientKey identifies a client by its IPv4 address or its IPv6 /64, since one host usually controls a whole /64.
func clientKey(ip string) string {
	addr, err := netip.ParseAddr(ip)
	if err != nil {
		return ip
	}
	addr = addr.Unmap()
	if addr.Is6() {
		return netip.PrefixFrom(addr, 64).Masked().String()
	}
	return addr.String()
}
