package webauth

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"strconv"
	"strings"
	"time"

	"raftmaster/transport/adminapi"
)

// A sign-in cookie is EXPIRY.MAC.NAME, with the expiry in Unix seconds and the name of a token. The key of the MAC is
// the token's digest, so every master that has the token can verify the cookie, and none that has lost it (ADR 0047).

const (
	// SignInCookie is the name of the cookie.
	SignInCookie   = "raftmaster_sign_in"
	signInLifetime = 12 * time.Hour
)

func (t Token) sign(text string) string {
	mac := hmac.New(sha256.New, t.Sum[:])
	mac.Write([]byte("raftmaster console " + text))
	return hex.EncodeToString(mac.Sum(nil))
}

func (t Token) cookie(expiry string) string {
	return expiry + "." + t.sign("sign-in "+expiry+" "+t.Name) + "." + t.Name
}

// presentedCookie returns the value of the request's sign-in cookie, unless it has expired.
func (a *Authenticator) presentedCookie(r *http.Request) string {
	cookie, err := r.Cookie(SignInCookie)
	if err != nil || a.CookiePath == nil || a.Tokens == nil {
		return ""
	}
	expiry, _, _ := strings.Cut(cookie.Value, ".")
	if seconds, err := strconv.ParseInt(expiry, 10, 64); err != nil || seconds <= a.now().Unix() {
		return ""
	}
	return cookie.Value
}

func (a *Authenticator) verifyCookie(value string) (Token, bool) {
	expiry, rest, _ := strings.Cut(value, ".")
	_, name, _ := strings.Cut(rest, ".")
	token, ok := a.Tokens.Named(name)
	return token, hmac.Equal([]byte(value), []byte(token.cookie(expiry))) && ok
}

// SignIn checks a token and sets a sign-in cookie. It calls Refuse itself.
func (a *Authenticator) SignIn(w http.ResponseWriter, r *http.Request, secret string) error {
	token, ok := a.Tokens.Find(secret)
	if !ok {
		const reason = "this token is not in the master's token file"
		a.Refuse(a.reportInvalid(r), reason)
		return &adminapi.Error{Code: adminapi.CodeUnauthorized, HTTPStatus: http.StatusUnauthorized, Message: reason}
	}
	a.auditLog(WithCredentials(r, Credentials{Token: &token}), "sign-in").Info("signed in")
	expiry := strconv.FormatInt(a.now().Add(signInLifetime).Unix(), 10)
	setCookie(w, r, token.cookie(expiry), a.CookiePath(r), int(signInLifetime.Seconds()))
	return nil
}

// SignOut removes the cookie that SignIn has set.
func (a *Authenticator) SignOut(w http.ResponseWriter, r *http.Request) {
	setCookie(w, r, "", a.CookiePath(r), -1)
}

func setCookie(w http.ResponseWriter, r *http.Request, value, path string, maxAge int) {
	// Origin has the browser's scheme, even behind a proxy that terminates TLS and adds no header.
	overHTTPS := r.TLS != nil || strings.HasPrefix(r.Header.Get("Origin"), "https:") ||
		r.Header.Get("X-Forwarded-Proto") == "https"
	http.SetCookie(w, &http.Cookie{
		Name: SignInCookie, Value: value, Path: path, MaxAge: maxAge,
		HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: overHTTPS,
	})
}
