package webauth

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	now              = time.Unix(1_800_000_000, 0)
	shortKey, bigKey = []byte(strings.Repeat("k", 34)), []byte(strings.Repeat("K", 64))
)

func bearer(t testing.TB, method jwt.SigningMethod, key any, claims jwt.MapClaims) string {
	t.Helper()
	token, err := jwt.NewWithClaims(method, claims).SignedString(key)
	require.NoError(t, err)
	return "Bearer " + token
}

func request(authorization string) *http.Request {
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r.Header.Set("Authorization", authorization)
	return r
}

// The expected responses are those of Spark 4.3.0.
func TestJWSFilter(t *testing.T) {
	const missing, malformed, invalid = "Authorization header is missing.", "Malformed Authorization header.",
		"JWT Validate Fail"
	hs256 := func(claims jwt.MapClaims) string { return bearer(t, jwt.SigningMethodHS256, shortKey, claims) }
	none := jwt.MapClaims{}
	good := hs256(none)
	for name, c := range map[string]struct {
		key          []byte
		header, want string
	}{
		"empty payload":    {shortKey, good, "<nil>"},
		"any payload":      {shortKey, hs256(jwt.MapClaims{"aud": "x", "a": 1, "exp": now.Unix() + 1}), "<nil>"},
		"no header":        {shortKey, "", missing},
		"other scheme":     {shortKey, "Basic YTpi", malformed},
		"lower case":       {shortKey, "b" + good[1:], malformed},
		"two spaces":       {shortKey, strings.Replace(good, " ", "  ", 1), invalid},
		"garbage":          {shortKey, "Bearer x", invalid},
		"other key":        {bigKey, good, invalid},
		"no key":           {nil, bearer(t, jwt.SigningMethodHS256, []byte{0}, none), invalid},
		"alg none":         {shortKey, bearer(t, jwt.SigningMethodNone, jwt.UnsafeAllowNoneSignatureType, none), invalid},
		"expired":          {shortKey, hs256(jwt.MapClaims{"exp": now.Unix() - 1}), invalid},
		"expired in 1970":  {shortKey, hs256(jwt.MapClaims{"exp": 0}), invalid},
		"not yet valid":    {shortKey, hs256(jwt.MapClaims{"nbf": now.Unix() + 1}), invalid},
		"HS384, short key": {shortKey, bearer(t, jwt.SigningMethodHS384, shortKey, none), invalid},
		"HS512, short key": {shortKey, bearer(t, jwt.SigningMethodHS512, shortKey, none), invalid},
		"HS384":            {bigKey, bearer(t, jwt.SigningMethodHS384, bigKey, none), "<nil>"},
		"HS512":            {bigKey, bearer(t, jwt.SigningMethodHS512, bigKey, none), "<nil>"},
	} {
		_, err := CheckJWS(c.key, request(c.header), now)
		assert.Equal(t, c.want, fmt.Sprint(err), name)
	}
}

// noTokens is a token file that closes reading and matches nothing.
type noTokens struct{}

func (noTokens) Find(string) (Token, bool)  { return Token{}, false }
func (noTokens) Named(string) (Token, bool) { return Token{}, false }
func (noTokens) ReadsNeedToken() bool       { return true }

func identify(cfg Config, at time.Time, r *http.Request) *Token {
	a := New(cfg, hclog.NewNullLogger(), func() time.Time { return at })
	return CredentialsOf(a.Identify(httptest.NewRecorder(), r)).Token
}

func TestPageTokenReadsOneWorkerForOneMinute(t *testing.T) {
	r := request("")
	require.NoError(t, AddPageTokens(r.Header, "a:8081", shortKey, bigKey, now))
	keys := func(keys ...[]byte) func() [][]byte { return func() [][]byte { return keys } }
	for name, worker := range map[string]Config{
		"tokens":    {Tokens: noTokens{}, PageKeys: keys(bigKey, shortKey), Audience: "a:8081"},
		"JWSFilter": {JWSKey: bigKey, PageKeys: keys(), Audience: "a:8081"},
	} {
		token := identify(worker, now.Add(59*time.Second), r)
		require.NotNil(t, token, name)
		assert.False(t, token.Operate, "%s: a page token may operate", name)
		assert.False(t, token.JWS, "%s: a page token counts as a JWS", name)
		assert.Nil(t, identify(worker, now.Add(time.Minute), r), "%s: valid after a minute", name)
		worker.Audience = "b:8081"
		assert.Nil(t, identify(worker, now, r), "%s: valid at another worker", name)
		worker.Audience, worker.PageKeys = "a:8081", nil
		assert.Nil(t, identify(worker, now, r), "%s: valid at a master", name)
	}
	assert.Nil(t, identify(Config{Tokens: noTokens{}, PageKeys: keys(bigKey), Audience: "a:8081"}, now, r),
		"valid with another key")
	_, err := CheckJWS(bigKey, r, now)
	assert.Error(t, err, "valid at the REST gateway")
}

func FuzzCheckJWS(f *testing.F) {
	f.Add(bearer(f, jwt.SigningMethodHS256, bigKey, jwt.MapClaims{"exp": 1, "aud": []string{"a"}}))
	f.Add("Bearer eyJhbGciOiJub25lIn0.e30.")
	f.Fuzz(func(t *testing.T, header string) {
		_, err := CheckJWS(shortKey, request(header), now)
		assert.Error(t, err, "%q is accepted without the key", header)
	})
}
