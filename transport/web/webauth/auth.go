package webauth

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"raftmaster/transport/adminapi"
	"raftmaster/transport/internal/uibase"
)

// WWW-Authenticate values. Basic is offered only where a browser's password prompt can help.
const (
	BearerChallenge = `Bearer realm="raftmaster"`
	BasicChallenge  = `Basic realm="raftmaster: any user, the admin token as password", charset="UTF-8"`
	WorkerChallenge = `Basic realm="raftmaster: any user, the worker's token as password", charset="UTF-8"`
)

// Tokens looks up the tokens that callers present. Its results may change while the process runs.
type Tokens interface {
	// Find returns the identity of a token. Its running time must not depend on the tokens.
	Find(given string) (Token, bool)
	// Named returns the token with a name.
	Named(name string) (Token, bool)
	// ReadsNeedToken reports whether reading requires a token too.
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
	// CookiePath is the path of the sign-in cookie. If it is empty, no cookie is accepted.
	CookiePath string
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

	log     hclog.Logger
	now     func() time.Time
	limiter *authRateLimiter
}

// New returns an Authenticator that reads the time from now.
func New(cfg Config, log hclog.Logger, now func() time.Time) *Authenticator {
	return &Authenticator{Config: cfg, log: log, now: now, limiter: newAuthRateLimiter(now)}
}

// Credentials describe the valid credential of a request. They are zero if it has none.
type Credentials struct {
	Token *Token
	// Bearer is false for a token that came as the password of Basic authentication. A browser attaches that password
	// to every request by itself, so it does not prove that the user intended the request.
	Bearer bool
	// CSRF is set only for a sign-in cookie. It is the token that the caller's forms must carry, on any master.
	CSRF string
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

// Identify returns the request with its Credentials attached. It fails only for an address that has presented too many
// invalid tokens, with an *adminapi.Error of status 429.
func (a *Authenticator) Identify(w http.ResponseWriter, r *http.Request) (*http.Request, error) {
	secret, bearer := presentedToken(r)
	// A cookie can be forged from a guessed token, so it counts as a guess too.
	cookie := a.presentedCookie(r)
	byCookie := secret == "" && cookie != ""
	if byCookie {
		secret = cookie
	}
	presented := secret != "" || r.Header.Get(pageTokenHeader) != ""
	if !presented || !a.Enabled() {
		return r, nil
	}
	client := clientKey(uibase.RemoteIP(r))
	// A JWS cannot be guessed, and expired ones are common, so they are not rate-limited.
	limited := a.Tokens != nil && secret != "" && !LooksLikeJWS(secret)
	if limited && a.limiter.blocked(client) {
		w.Header().Set("Retry-After", strconv.Itoa(int(authInterval.Seconds())))
		return r, &adminapi.Error{Code: adminapi.CodeRateLimited, HTTPStatus: http.StatusTooManyRequests,
			Message: "too many invalid tokens from this address; wait, then retry with a valid one"}
	}
	if token, ok := a.find(r); ok {
		c := Credentials{Token: &token, Bearer: bearer}
		if byCookie {
			c = Credentials{Token: &token, CSRF: token.sign("csrf")}
		}
		return WithCredentials(r, c), nil
	}
	if limited {
		a.limiter.failed(client, secret)
	}
	if byCookie {
		// The token was probably replaced. Open pages would repeat the cookie and use up their address's attempts.
		a.SignOut(w, r)
	}
	if a.OnInvalid != nil {
		a.OnInvalid()
	}
	a.limiter.log.Logger(a.log, client).Warn("invalid token", "remote", r.RemoteAddr, "path", r.URL.Path)
	return r, nil
}

func (a *Authenticator) find(r *http.Request) (Token, bool) {
	secret, _ := presentedToken(r)
	if cookie := a.presentedCookie(r); secret == "" && cookie != "" {
		return a.verifyCookie(cookie)
	}
	if a.Tokens != nil {
		if token, ok := a.Tokens.Find(secret); ok {
			return token, true
		}
	}
	if subject, err := CheckJWS(a.JWSKey, r, a.now()); err == nil {
		name := strings.TrimSuffix(fmt.Sprintf("jws:%.64s", subject), ":")
		return *a.Adopt(&Token{Name: name, JWS: true}), true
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
	return a.find(r)
}

// MayRead reports whether the caller may read at this moment.
func (a *Authenticator) MayRead(r *http.Request) bool {
	needsCredential := len(a.JWSKey) > 0 || a.Tokens != nil && a.Tokens.ReadsNeedToken()
	if !needsCredential {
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
