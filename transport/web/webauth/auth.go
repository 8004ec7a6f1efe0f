package webauth

import (
	"context"
	"crypto/sha256"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/limit"
	"raftmaster/transport/web/httpserver"
)

// WWW-Authenticate values. Basic is offered only where a browser's password prompt can help.
const (
	BearerChallenge = `Bearer realm="raftmaster"`
	BasicChallenge  = `Basic realm="raftmaster: any user, the admin token as password", charset="UTF-8"`
	WorkerChallenge = `Basic realm="raftmaster: any user, the worker's token as password", charset="UTF-8"`
)

// Tokens looks up the tokens that callers present. The tokens may change while the process runs.
type Tokens interface {
	// Find returns the identity of a token. Its running time must not depend on the tokens.
	Find(given string) (Token, bool)
	// Named returns the token with a name.
	Named(name string) (Token, bool)
	// ReadsNeedToken reports whether reading requires a token too. The result never changes.
	ReadsNeedToken() bool
}

// Token is the identity behind a credential.
type Token struct {
	// Name appears in events and logs.
	Name string
	// Operate allows changes. Without it the token can only read.
	Operate bool
	// JWS marks a caller that passed JWSFilter. It may always make the changes that Spark's UIs offer, as in Spark. For
	// the others it needs Operate, which it has only if there is no token file to name the operators.
	JWS bool
	// Sum is the digest of a token from the token file. It signs cookies, so it is as secret as the token.
	Sum [sha256.Size]byte `json:"-"`
}

// Config lists the credentials that a port accepts. With the zero value, every caller may read.
type Config struct {
	// Tokens is nil without a token file.
	Tokens Tokens
	// CookiePath returns the path of the sign-in cookie. If it is nil, no cookie is accepted.
	CookiePath func(*http.Request) string
	// JWSKey, if not empty, enables JWSFilter. Reading then requires a credential.
	JWSKey []byte
	// PageKeys, if not nil, returns the keys that verify page tokens for Audience, which is HOST:PORT of this worker.
	PageKeys func() [][]byte
	Audience string
}

// Enabled reports whether a person can present any credential.
func (c Config) Enabled() bool { return c.Tokens != nil || len(c.JWSKey) > 0 }

// Authenticator applies a Config to requests. It is safe for concurrent use.
type Authenticator struct {
	Config
	// OnInvalid, if not nil, is called for every request with an invalid credential.
	OnInvalid func()

	log      hclog.Logger
	now      func() time.Time
	throttle limit.Throttle // of the log lines that outsiders and readers cause
}

// New returns an Authenticator that reads the time from now.
func New(cfg Config, log hclog.Logger, now func() time.Time) *Authenticator {
	return &Authenticator{Config: cfg, log: log, now: now, throttle: limit.Throttle{Now: now}}
}

// Credentials describe the valid credential of a request. Token is nil if it has none.
type Credentials struct {
	Token *Token
	// Bearer is false for a token that came as the password of Basic authentication. A browser attaches that password
	// to every request by itself, so it does not prove that the user intended the request.
	Bearer bool
	// CSRF is set only for a sign-in cookie. It is the token that the caller's forms must carry, on any master.
	CSRF string
	// invalid is set if the request has a credential, but no valid one.
	invalid bool
}

type credentialsKey struct{}

// CredentialsOf returns the credentials that Identify found.
func CredentialsOf(r *http.Request) Credentials {
	c, _ := r.Context().Value(credentialsKey{}).(Credentials)
	return c
}

// WithCredentials returns a request for which CredentialsOf returns c.
func WithCredentials(r *http.Request, c Credentials) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), credentialsKey{}, c))
}

// presentedToken returns the bearer token, or else the Basic password under any user name.
func presentedToken(r *http.Request) (secret string, bearer bool) {
	// Scheme names are case-insensitive (RFC 9110, section 11.1).
	if scheme, value, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return strings.TrimSpace(value), true
	}
	_, secret, _ = r.BasicAuth()
	return secret, false
}

// Identify returns the request with its Credentials attached. A valid credential is always accepted, whatever else has
// come from its address.
func (a *Authenticator) Identify(w http.ResponseWriter, r *http.Request) *http.Request {
	if !a.Enabled() {
		return r
	}
	if c := a.find(r); c.Token != nil {
		return WithCredentials(r, c)
	}
	if !Authenticated(r) {
		httpserver.MarkAnonymous(r)
	}
	secret, _ := presentedToken(r)
	cookie := a.presentedCookie(r)
	if secret == "" && cookie == "" && r.Header.Get(pageTokenHeader) == "" {
		return r
	}
	if cookie != "" {
		a.SignOut(w, r) // the token was probably replaced, and open pages would repeat the cookie
	}
	return a.reportInvalid(r)
}

// reportInvalid counts and logs an invalid credential, and notes it in the returned request for Refuse.
func (a *Authenticator) reportInvalid(r *http.Request) *http.Request {
	if a.OnInvalid != nil {
		a.OnInvalid()
	}
	a.auditLog(r, "invalid").Warn("invalid token")
	return WithCredentials(r, Credentials{invalid: true})
}

// find returns the valid credential in the request's header, or else that in its sign-in cookie.
func (a *Authenticator) find(r *http.Request) Credentials {
	secret, bearer := presentedToken(r)
	if token, ok := a.findInHeader(r, secret); ok {
		return Credentials{Token: &token, Bearer: bearer}
	}
	if cookie := a.presentedCookie(r); cookie != "" {
		if token, ok := a.verifyCookie(cookie); ok {
			return Credentials{Token: &token, CSRF: token.sign("csrf")}
		}
	}
	return Credentials{}
}

func (a *Authenticator) findInHeader(r *http.Request, secret string) (Token, bool) {
	if a.Tokens != nil {
		if token, ok := a.Tokens.Find(secret); ok {
			return token, true
		}
	}
	if subject, err := CheckJWS(a.JWSKey, r, a.now()); err == nil {
		return *a.Adopt(JWSToken(subject)), true
	}
	if a.PageKeys != nil && a.hasPageToken(r, secret) {
		return Token{Name: "master"}, true
	}
	return Token{}, false
}

// hasPageToken reports whether the request has a page token for this worker, in its own header or as the secret.
func (a *Authenticator) hasPageToken(r *http.Request, secret string) bool {
	valid := func(key []byte, token string) bool {
		c, ok := verify(key, token, a.now())
		return ok && c.Issuer == pageIssuer && slices.Contains(c.Audience, a.Audience)
	}
	if valid(a.JWSKey, secret) {
		return true
	}
	return slices.ContainsFunc(a.PageKeys(), func(key []byte) bool { return valid(key, r.Header.Get(pageTokenHeader)) })
}

// Adopt returns the rights on this port of a caller that has been authenticated, possibly by another master. It returns
// nil for nil, and if this port would not accept the caller's credential.
func (a *Authenticator) Adopt(caller *Token) *Token {
	switch {
	case caller == nil:
		return nil
	case caller.JWS && len(a.JWSKey) > 0:
		return &Token{Name: caller.Name, Operate: a.Tokens == nil, JWS: true}
	case !caller.JWS && a.Tokens != nil:
		if token, ok := a.Tokens.Named(caller.Name); ok {
			return &token
		}
	}
	return nil
}

// Current checks the request's credential again, because it may have been revoked or expired since the request began.
func (a *Authenticator) Current(r *http.Request) (Token, bool) {
	if CredentialsOf(r).Token == nil {
		return Token{}, false
	}
	token := a.find(r).Token
	if token == nil {
		return Token{}, false
	}
	return *token, true
}

// Public reports whether callers without credentials may read at this moment.
func (a *Authenticator) Public() bool {
	needsCredential := len(a.JWSKey) > 0 || a.Tokens != nil && a.Tokens.ReadsNeedToken()
	return !needsCredential
}

// MayRead reports whether the caller may read at this moment.
func (a *Authenticator) MayRead(r *http.Request) bool {
	if a.Public() {
		return true
	}
	_, valid := a.Current(r)
	return valid
}

// PageRefusal returns the error for a caller that may not read a page. With a token file its status is 401, so that a
// browser prompts for a token. Otherwise it is the response of Spark's JWSFilter.
func (a *Authenticator) PageRefusal(r *http.Request) *adminapi.Error {
	e := &adminapi.Error{Code: adminapi.CodeUnauthorized, HTTPStatus: http.StatusUnauthorized,
		Message: "enter the token as the password, with any user name"}
	if _, err := CheckJWS(a.JWSKey, r, a.now()); err != nil && a.Tokens == nil {
		e.HTTPStatus = http.StatusForbidden
		e.Message = err.Error()
	}
	return e
}
