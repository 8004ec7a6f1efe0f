package sparkauth

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/frame"
)

var (
	sasl     = Config{Secret: "s3cret-for-tests"}
	engine   = Config{Secret: sasl.Secret, Engine: true}
	fallback = Config{Secret: sasl.Secret, Engine: true, SASLFallback: true}
)

func encode(typ frame.Type, id int64, body string) []byte {
	return frame.Append(nil, frame.Frame{Type: typ, RequestID: id, Body: []byte(body)})
}

// The texts are the first lines of the responses of real masters.
func TestClientUnderstandsSparksResponses(t *testing.T) {
	const (
		notSASL   = "java.lang.IllegalStateException: Expected SaslMessage, received something else\n\tat org"
		notEngine = "java.lang.IllegalArgumentException: Unknown challenge message.\n\tat org"
		noSecret  = "java.io.EOFException\n\tat java"
	)
	fail := func(id int64, text string) []byte { return encode(frame.RPCFailure, id, text) }
	challenge := encode(frame.RPCResponse, 1, fmt.Sprintf(saslChallenge, "abc"))
	for name, tc := range map[string]struct {
		cfg   Config
		input [][]byte
		want  error
	}{
		"SASL, no secret":     {sasl, [][]byte{fail(1, noSecret)}, ErrPeerHasNoSecret},
		"engine, no secret":   {engine, [][]byte{fail(1, noSecret)}, ErrPeerHasNoSecret},
		"fallback, no secret": {fallback, [][]byte{fail(1, noSecret), fail(2, noSecret)}, ErrPeerHasNoSecret},
		"SASL at engine":      {sasl, [][]byte{fail(1, notEngine)}, ErrDowngrade},
		"engine at SASL":      {engine, [][]byte{fail(1, notSASL)}, ErrDowngrade},
		"SASL, wrong secret":  {sasl, [][]byte{challenge, fail(2, "SaslException: Mismatched response.")}, ErrWrongSecret},
		"engine, wrong secret": {fallback,
			[][]byte{fail(1, "java.lang.IllegalArgumentException: Authentication failed.")}, ErrWrongSecret},
		"serverAlwaysEncrypt": {sasl,
			[][]byte{encode(frame.RPCResponse, 1, `nonce="abc",qop="auth-conf",cipher="3des"`)}, ErrSASLEncryption},
		"server without proof": {sasl, [][]byte{challenge, encode(frame.RPCResponse, 2, "")}, ErrWrongSecret},
		"server with a wrong proof": {sasl,
			[][]byte{challenge, encode(frame.RPCResponse, 2, "rspauth="+strings.Repeat("0", 32))}, ErrWrongSecret},
		"response to another challenge": {engine, [][]byte{loadVectors(t)[0].frames(false)}, ErrWrongSecret},
		"message instead of a response": {sasl, [][]byte{encode(frame.OneWayMessage, 0, "x")}, errMalformed},
		"closed":                        {engine, nil, ErrHungUp},
		"closed, TLS":                   {Config{ClientTLS: &tls.Config{ServerName: "h"}}, nil, ErrHungUp},
	} {
		_, nc, err := replay(t, tc.cfg, true, slices.Concat(tc.input...), nil)
		assert.ErrorIs(t, err, tc.want, name)
		assert.True(t, nc.closed, "%s: the connection is still open", name)
	}
}

func TestRecordedClientCannotBeReplayed(t *testing.T) {
	for _, v := range loadVectors(t) {
		if v.legacy() || v.Role != "server" {
			continue
		}
		c, _, err := replay(t, v.config(), false, append(v.frames(true), v.CipherIn...), nil)
		if err == nil {
			_, err = frame.NewReader(c).Next()
		}
		assert.True(t, IsMismatch(err), "%v: got %v, want a mismatch", v.config(), err)
	}
}

func TestServerBoundsAnUnauthenticatedPeer(t *testing.T) {
	challenge := loadVectors(t)[0].frames(true)
	hello := encode(frame.RPCRequest, 1, string(encodeMessage(tagSASL, []byte(appID), nil)))
	record := append([]byte{tlsHandshakeRecord, 3, 1, 0x10, 0, 1, 0, 0xFF, 0}, make([]byte, 0x1000-4)...)
	for name, tc := range map[string]struct {
		cfg     Config
		input   []byte
		maxRead int
	}{
		"large frame":        {sasl, encode(frame.RPCRequest, 1, "\xEA"+strings.Repeat("x", maxRequest)), 8},
		"repeated challenge": {sasl, bytes.Repeat(challenge, 9), 2 * len(challenge)},
		"repeated proof":     {sasl, bytes.Repeat(hello, 9), 2 * len(hello)},
		"large TLS hello":    {Config{ServerTLS: &tls.Config{}}, bytes.Repeat(record, 16), maxAccepted},
	} {
		_, nc, err := replay(t, tc.cfg, false, tc.input, nil)
		read := len(tc.input) - nc.in.Len()
		require.Error(t, err, name)
		assert.True(t, nc.closed, "%s: the connection is still open", name)
		assert.LessOrEqual(t, read, tc.maxRead, name)
	}
}

func TestClientTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nc, _ := net.Pipe()
		start := time.Now()
		_, err := Client(t.Context(), nc, Config{Secret: "s", Timeout: time.Minute})
		require.Error(t, err)
		assert.False(t, IsMismatch(err), "a timeout counts as a mismatch: %v", err)
		assert.Equal(t, time.Minute, time.Since(start))
	})
}

func TestConfigPrintsNoSecret(t *testing.T) {
	assert.Equal(t, "SASL|AuthEngine 1 with AES/CTR/NoPadding or SASL", fmt.Sprintf("%v|%+v", sasl, &fallback))
}

// fuzzHandshake feeds arbitrary bytes to one side. Fresh random values keep any recorded input from yielding a frame.
func fuzzHandshake(f *testing.F, client bool) {
	for i, v := range loadVectors(f) {
		f.Add(append(v.frames(!client), v.CipherIn...), uint8(i))
	}
	f.Fuzz(func(t *testing.T, input []byte, mode uint8) {
		cfg := []Config{sasl, engine, fallback, {Secret: sasl.Secret, Engine: true, Cipher: GCM}}[mode%4]
		c, nc, err := replay(t, cfg, client, input, nil)
		if err == nil {
			_, err = frame.NewReader(c).Next()
		}
		require.Error(t, err)
		assert.NotContains(t, nc.out.String(), cfg.Secret)
	})
}

func FuzzServer(f *testing.F) { fuzzHandshake(f, false) }
func FuzzClient(f *testing.F) { fuzzHandshake(f, true) }

func sealGCM(t testing.TB, key, plain []byte) []byte {
	t.Helper()
	var sealed bytes.Buffer
	_, err := (gcmWriter{&sealed, key}).Write(plain)
	require.NoError(t, err)
	return sealed.Bytes()
}

func TestGCMSegments(t *testing.T) {
	key := make([]byte, aes128KeySize)
	for size, segments := range map[int]int{1: 1, 32752: 1, 32753: 2, 2 * 32752: 2, 150_000: 5} {
		plain := bytes.Repeat([]byte("0123456"), size)[:size]
		sealed := sealGCM(t, key, plain)
		assert.Equal(t, 32+size+16*segments, len(sealed), "the sealed size of %d bytes", size)
		r := &gcmReader{r: bytes.NewReader(slices.Concat(sealed, sealed)), key: key}
		got, err := io.ReadAll(r)
		require.NoError(t, err, "%d bytes twice", size)
		assert.Equal(t, slices.Concat(plain, plain), got, "%d bytes twice", size)
		assert.Nil(t, r.plain, "%d bytes: the idle reader holds memory", size)
		assert.Nil(t, r.message, "%d bytes: the idle reader holds memory", size)
	}
}

func TestGCMMessageWithoutSegmentsIsSkipped(t *testing.T) {
	key := make([]byte, aes128KeySize)
	sealed := sealGCM(t, key, []byte("frame"))
	empty := slices.Clone(sealed[:gcmHeaderSize(key)])
	empty[lengthSize-1] = byte(len(empty))
	r := &gcmReader{r: bytes.NewReader(slices.Concat(sealed, empty, empty, sealed)), key: key}
	got, err := io.ReadAll(r)
	require.NoError(t, err)
	assert.Equal(t, "frameframe", string(got))
}

func FuzzGCMReader(f *testing.F) {
	key := make([]byte, x25519Size)
	plain := bytes.Repeat([]byte("frame"), 7000) // two segments
	sealed := sealGCM(f, key, plain)
	for _, at := range []uint16{0, 7, 8, 9, 45, 48, 48 + segmentSize, uint16(len(sealed) - 1)} {
		f.Add([]byte{1}, at, false)
		f.Add([]byte{}, at, true)
	}
	// After any change or truncation, the reader returns a prefix of the plaintext and then an error.
	f.Fuzz(func(t *testing.T, mask []byte, at uint16, cut bool) {
		input := slices.Clone(sealed)
		for i, b := range mask {
			input[(int(at)+i)%len(input)] ^= b
		}
		if cut {
			input = input[:1+int(at)%(len(input)-1)]
		}
		got, err := io.ReadAll(&gcmReader{r: bytes.NewReader(input), key: key})
		assert.True(t, bytes.HasPrefix(plain, got), "the %d bytes read are not a prefix of the plaintext", len(got))
		if bytes.Equal(input, sealed) {
			assert.NoError(t, err)
		} else {
			assert.Error(t, err, "changed input was accepted")
		}
	})
}
