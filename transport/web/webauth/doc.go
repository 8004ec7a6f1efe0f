// Package webauth identifies the callers of the web ports of masters and workers. It knows four credentials:
//
//   - a token from the token file, as a bearer token or as the password of Basic authentication;
//   - a sign-in cookie, which a browser gets for such a token, on masters only (signin.go);
//   - a JWS, as Spark's JWSFilter accepts it (jws.go);
//   - a page token: a JWS with which a master reads the pages of one worker for one minute.
//
// The package decides who may read. The routes decide who may make changes. It logs sign-ins and refusals
// (audit.go), and keeps the slots of outsiders apart from those of other callers (limiter.go). It starts no goroutines.
package webauth
