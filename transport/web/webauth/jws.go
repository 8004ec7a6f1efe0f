package webauth

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

const (
	pageTokenHeader = "X-Raftmaster-Page-Token"
	// pageIssuer marks a page token, which is valid only at the worker that its audience names.
	pageIssuer = "raftmaster-pages"
	// pageTokenLifetime allows for some clock skew. Spark's JWSFilter ignores the audience, so only this limits the use
	// of a page token there.
	pageTokenLifetime = time.Minute
)

// The responses of Spark's filter (ui/JWSFilter.scala).
//
//nolint:revive,staticcheck // Spark's messages
var (
	errHeaderMissing   = errors.New("Authorization header is missing.")
	errHeaderMalformed = errors.New("Malformed Authorization header.")
	errInvalidJWS      = errors.New("JWT Validate Fail")
)

// LooksLikeJWS reports whether a token has the form of a compact JWS, whose header is a JSON object in base64url.
func LooksLikeJWS(token string) bool {
	return strings.HasPrefix(token, "ey") && strings.Count(token, ".") == 2
}

// JWSToken returns the identity of a caller whose JWS has the given subject, which may be empty.
func JWSToken(subject string) *Token {
	return &Token{Name: strings.TrimSuffix(fmt.Sprintf("jws:%.64s", subject), ":"), JWS: true}
}

// AddPageTokens adds tokens for reading the web UI at audience, as HOST:PORT, to the header of a request: one signed
// with pageKey for raftmaster's worker, and one signed with jwsKey for JWSFilter. An empty key is skipped.
func AddPageTokens(header http.Header, audience string, pageKey, jwsKey []byte, now time.Time) error {
	token := jwt.NewWithClaims(jwt.SigningMethodHS256, jwt.RegisteredClaims{
		Issuer: pageIssuer, Audience: []string{audience}, ExpiresAt: jwt.NewNumericDate(now.Add(pageTokenLifetime)),
	})
	if len(pageKey) > 0 {
		signed, err := token.SignedString(pageKey)
		if err != nil {
			return err
		}
		header.Set(pageTokenHeader, signed)
	}
	if len(jwsKey) > 0 {
		signed, err := token.SignedString(jwsKey)
		if err != nil {
			return err
		}
		header.Set("Authorization", "Bearer "+signed)
	}
	return nil
}

// verify returns the JWT claims of a JWS whose signature, exp and nbf are valid.
func verify(key []byte, token string, now time.Time) (claims jwt.RegisteredClaims, ok bool) {
	_, err := jwt.ParseWithClaims(token, &claims, func(t *jwt.Token) (any, error) {
		// Like Spark's library, require a key at least as long as the hash (RFC 7518, section 3.2).
		if method, ok := t.Method.(*jwt.SigningMethodHMAC); !ok || len(key) < method.Hash.Size() {
			return nil, errInvalidJWS
		}
		return key, nil
	}, jwt.WithTimeFunc(func() time.Time { return now }))
	return claims, err == nil
}

// CheckJWS applies Spark's JWSFilter to a request and returns the subject of its JWS, which may be empty. The error is
// the text of Spark's response with status 403. Page tokens are rejected.
func CheckJWS(key []byte, r *http.Request, now time.Time) (subject string, err error) {
	header := r.Header.Get("Authorization")
	token, bearer := strings.CutPrefix(header, "Bearer ")
	switch {
	case header == "":
		return "", errHeaderMissing
	case !bearer:
		return "", errHeaderMalformed
	}
	claims, ok := verify(key, token, now)
	if !ok || claims.Issuer == pageIssuer {
		return "", errInvalidJWS
	}
	return claims.Subject, nil
}
