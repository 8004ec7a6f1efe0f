package webauth

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// secrets maps the names of tokens to their secrets. The token "ops" may operate.
type secrets map[string]string

func (s secrets) Named(name string) (Token, bool) {
	secret, ok := s[name]
	if !ok {
		return Token{}, false
	}
	return Token{Name: name, Operate: name == "ops", Sum: sha256.Sum256([]byte(secret))}, true
}

func (s secrets) Find(given string) (Token, bool) {
	for name, secret := range s {
		if secret == given {
			return s.Named(name)
		}
	}
	return Token{}, false
}

func (secrets) ReadsNeedToken() bool { return true }

const opsSecret = "operate-0123456789"

var tokenFile = secrets{"ops": opsSecret, "a.reader@x": "read-0123456789"}

// masterAt returns the Authenticator of a master whose clock stands at now plus offset.
func masterAt(offset time.Duration, tokens Tokens) *Authenticator {
	path := func(*http.Request) string { return "/spark/" }
	return New(Config{Tokens: tokens, CookiePath: path}, hclog.NewNullLogger(),
		func() time.Time { return now.Add(offset) })
}

func signIn(t testing.TB, r *http.Request, secret string) *http.Cookie {
	t.Helper()
	w := httptest.NewRecorder()
	require.NoError(t, masterAt(0, tokenFile).SignIn(w, r, secret))
	return w.Result().Cookies()[0]
}

func withCookie(a *Authenticator, value string) Credentials {
	r := request("")
	r.Header.Set("Cookie", SignInCookie+"="+value)
	return CredentialsOf(a.Identify(httptest.NewRecorder(), r))
}

func TestSignInCookieAttributes(t *testing.T) {
	c := signIn(t, request(""), opsSecret)
	assert.True(t, c.HttpOnly, "the cookie is not HttpOnly")
	assert.Equal(t, http.SameSiteStrictMode, c.SameSite)
	assert.Equal(t, "/spark/", c.Path)
	assert.Equal(t, 12*3600, c.MaxAge)
	assert.False(t, c.Secure, "Secure over HTTP")
	sum := fmt.Sprintf("%x", sha256.Sum256([]byte(opsSecret)))
	assert.NotContains(t, c.Value, opsSecret, "the cookie reveals the token")
	assert.NotContains(t, c.Value, sum)
	for name, value := range map[string]string{"Origin": "https://proxy", "X-Forwarded-Proto": "https"} {
		r := request("")
		r.Header.Set(name, value)
		assert.True(t, signIn(t, r, opsSecret).Secure, "not Secure with %s: %s", name, value)
	}
	assert.True(t, signIn(t, httptest.NewRequest(http.MethodPost, "https://master/", nil), opsSecret).Secure,
		"not Secure over HTTPS")
}

func TestSignInEndsWithItsTokenOrLifetime(t *testing.T) {
	value := signIn(t, request(""), opsSecret).Value
	worker := masterAt(0, tokenFile)
	worker.CookiePath = nil
	for name, c := range map[string]struct {
		a     *Authenticator
		valid bool
	}{
		"another master":   {masterAt(0, secrets{"ops": opsSecret}), true},
		"almost 12 hours":  {masterAt(12*time.Hour-time.Second, tokenFile), true},
		"12 hours":         {masterAt(12*time.Hour, tokenFile), false},
		"token replaced":   {masterAt(0, secrets{"ops": "another"}), false},
		"token removed":    {masterAt(0, secrets{}), false},
		"no token file":    {masterAt(0, nil), false},
		"port of a worker": {worker, false},
	} {
		got := withCookie(c.a, value)
		assert.Equal(t, c.valid, got.Token != nil, "%s: token %+v", name, got.Token)
		assert.Equal(t, c.valid, got.CSRF != "", "%s: CSRF token %q", name, got.CSRF)
		assert.False(t, got.Bearer, "%s: a cookie counts as a bearer token", name)
	}
}

func TestCSRFTokenBelongsToOneToken(t *testing.T) {
	csrf := func(secret string) string {
		c := withCookie(masterAt(0, tokenFile), signIn(t, request(""), secret).Value)
		return c.CSRF
	}
	ops, reader := csrf(opsSecret), csrf("read-0123456789")
	assert.Equal(t, csrf(opsSecret), ops)
	assert.NotEqual(t, reader, ops)
	assert.NotEmpty(t, reader)
}

func TestSignInDoesNotRenewItself(t *testing.T) {
	a, r, w := masterAt(0, tokenFile), request(""), httptest.NewRecorder()
	r.AddCookie(signIn(t, request(""), opsSecret))
	r = a.Identify(w, r)
	for _, secret := range []string{"", "wrong"} {
		require.Error(t, a.SignIn(w, r, secret), "signed in with %q", secret)
		assert.Empty(t, w.Result().Cookies(), "signed in with %q", secret)
	}
}

// Sign-in and forged cookies both test a guessed token.
func TestGuessesLockNobodyOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const guesses = 50
		a, invalid := masterAt(0, tokenFile), 0
		a.OnInvalid = func() { invalid++ }
		accepted := func(guess string) (bySignIn, byCookie bool) {
			token, _ := secrets{"ops": guess}.Named("ops")
			cookie := token.cookie(fmt.Sprint(now.Add(time.Hour).Unix()))
			return a.SignIn(httptest.NewRecorder(), request(""), guess) == nil, withCookie(a, cookie).Token != nil
		}
		for i := range guesses {
			bySignIn, byCookie := accepted(fmt.Sprint("guess", i))
			require.False(t, bySignIn, "guess %d was accepted", i)
			assert.False(t, byCookie, "guess %d was accepted", i)
		}
		bySignIn, byCookie := accepted(opsSecret)
		require.True(t, bySignIn, "the valid token was refused at sign-in")
		require.True(t, byCookie, "the valid cookie was refused")
		assert.Equal(t, 2*guesses, invalid)
	})
}

// Many browsers can share an address, and each polls with its cookie every two seconds.
func TestInvalidSignInCookieIsRemoved(t *testing.T) {
	r, w := request(""), httptest.NewRecorder()
	r.AddCookie(&http.Cookie{Name: SignInCookie, Value: "9999999999.00.ops"})
	r = masterAt(0, tokenFile).Identify(w, r)
	require.Nil(t, CredentialsOf(r).Token, "credentials")
	cookies := w.Result().Cookies()
	require.Len(t, cookies, 1, "cookies of the response")
	require.Less(t, cookies[0].MaxAge, 0)
	assert.Equal(t, "/spark/", cookies[0].Path)
}

func FuzzSignInCookie(f *testing.F) {
	ops, reader := signIn(f, request(""), opsSecret).Value, signIn(f, request(""), "read-0123456789").Value
	expiry, rest, _ := strings.Cut(ops, ".")
	for _, seed := range []string{
		ops, reader, "", "..", "9" + ops, "+" + ops, expiry + "..ops", "99999999999999999999." + rest,
		strings.TrimSuffix(reader, "a.reader@x") + "ops", Token{}.cookie(expiry), Token{Name: "ops"}.cookie(expiry),
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, value string) {
		c := withCookie(masterAt(0, tokenFile), value)
		if c.Token != nil && !strings.Contains(value, map[bool]string{true: ops, false: reader}[c.Token.Operate]) {
			t.Errorf("%q was accepted as %s", value, c.Token.Name)
		}
	})
}
