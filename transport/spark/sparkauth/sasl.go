package sparkauth

import (
	"crypto/md5"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"raftmaster/transport/spark/frame"
)

// The messages of DIGEST-MD5 (RFC 2831), as Java writes them for Spark. The challenge offers auth-conf so that a peer
// that wants it asks for it and receives ErrSASLEncryption; Java would otherwise close the connection without a reason.
const (
	saslChallenge = `realm="default",nonce="%s",qop="auth-conf,auth",charset=utf-8,` +
		`cipher="3des,rc4,des,rc4-56,rc4-40",algorithm=md5-sess`
	saslResponse = `charset=utf-8,username="%s",realm="default",nonce="%s",nc=00000001,cnonce="%s",` +
		`digest-uri="null/default",maxbuf=65536,response=%s,qop=auth`
	nonceSize = 30
)

var directive = regexp.MustCompile(`([\w-]+)=(?:"([^"]*)"|([^,]*))`)

// parseDirectives parses a list of key=value and key="value". Spark's values need no escapes.
func parseDirectives(text []byte) map[string]string {
	values := map[string]string{}
	for _, m := range directive.FindAllStringSubmatch(string(text), -1) {
		values[m[1]] = m[2] + m[3]
	}
	return values
}

// nettyBase64 encodes like Netty, which inserts a line feed after every 76 characters except at the end.
func nettyBase64(s string) string {
	var lines []string
	for line := range slices.Chunk([]byte(s), 57) {
		lines = append(lines, base64.StdEncoding.EncodeToString(line))
	}
	return strings.Join(lines, "\n")
}

// sessionKey returns H(A1) of RFC 2831. The password is the encoded secret (SparkSaslServer.encodePassword).
func sessionKey(secret, username, nonce, cnonce string) [md5.Size]byte {
	inner := md5.Sum([]byte(username + ":default:" + nettyBase64(secret)))
	return md5.Sum(fmt.Appendf(nil, "%s:%s:%s", inner[:], nonce, cnonce))
}

// saslProofs returns the client's "response" and the server's "rspauth".
func saslProofs(secret, username, nonce, cnonce string) (client, server string) {
	key := sessionKey(secret, username, nonce, cnonce)
	proof := func(method string) string {
		uri := md5.Sum([]byte(method + ":null/default"))
		return fmt.Sprintf("%x", md5.Sum(fmt.Appendf(nil, "%x:%s:00000001:%s:auth:%x", key, nonce, cnonce, uri)))
	}
	return proof("AUTHENTICATE"), proof("")
}

func equalProofs(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

func (h *handshake) nonce() (string, error) {
	b, err := h.random(nonceSize)
	return base64.StdEncoding.EncodeToString(b), err
}

func (h *handshake) dialSASL() error {
	f, err := h.roundTrip(encodeMessage(tagSASL, []byte(appID), nil))
	switch {
	case err != nil:
		return err
	case isFailure(f, failureNotEngine):
		return ErrDowngrade
	case f.Type == frame.RPCFailure:
		return ErrPeerHasNoSecret
	}
	challenge := parseDirectives(f.Body)
	switch {
	case challenge["nonce"] == "":
		return errMalformed
	case !slices.Contains(strings.Split(challenge["qop"], ","), "auth"):
		return ErrSASLEncryption
	}
	cnonce, err := h.nonce()
	if err != nil {
		return err
	}
	username := nettyBase64(appID)
	ours, theirs := saslProofs(h.cfg.Secret, username, challenge["nonce"], cnonce)
	response := fmt.Appendf(nil, saslResponse, username, challenge["nonce"], cnonce, ours)
	f, err = h.roundTrip(encodeMessage(tagSASL, []byte(appID), response))
	if err != nil {
		return err
	}
	if f.Type == frame.RPCFailure || !equalProofs(parseDirectives(f.Body)["rspauth"], theirs) {
		return ErrWrongSecret
	}
	return nil
}

func (h *handshake) acceptSASL(first []byte) error {
	if _, err := decodeMessage(first, tagSASL, 2); err != nil {
		return h.fail(failureNotSASL, err)
	}
	nonce, err := h.nonce()
	if err != nil {
		return err
	}
	if err := h.respond(fmt.Appendf(nil, saslChallenge, nonce)); err != nil {
		return err
	}
	second, err := h.nextRequest()
	if err != nil {
		return err
	}
	fields, err := decodeMessage(second, tagSASL, 2)
	if err != nil {
		return h.fail(failureNotSASL, err)
	}
	// The proof covers the directives that are not read here, so a response with other values fails.
	response := parseDirectives(fields[1])
	theirs, ours := saslProofs(h.cfg.Secret, response["username"], nonce, response["cnonce"])
	switch {
	case response["qop"] == "auth-conf":
		return h.fail(failureWrongSecret, ErrSASLEncryption)
	case !equalProofs(response["response"], theirs):
		return h.fail(failureWrongSecret, ErrWrongSecret)
	}
	return h.respond([]byte("rspauth=" + ours))
}
