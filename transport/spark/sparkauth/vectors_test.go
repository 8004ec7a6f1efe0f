package sparkauth

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/frame"
)

type hexBytes []byte

func (h *hexBytes) UnmarshalText(text []byte) (err error) {
	*h, err = hex.DecodeString(string(text))
	return err
}

// vector is a handshake that was recorded with a real Spark process at the other end.
type vector struct {
	Peer, Proto, Secret string
	Role                string // of the recording side
	Version             int
	Cipher              Cipher     // for SASL, the cipher of auth-conf
	Msgs                []hexBytes // alternately from the client and from the server
	PrivateKey, HA1     hexBytes
	CipherIn, PlainIn   hexBytes // the peer's first frame
}

func loadVectors(t testing.TB) (vectors []vector) {
	t.Helper()
	data, err := os.ReadFile("testdata/vectors.json")
	if err == nil {
		err = json.Unmarshal(data, &vectors)
	}
	require.NoError(t, err)
	require.Len(t, vectors, 24)
	return vectors
}

func (v vector) legacy() bool { return v.Proto == "SASL" && v.Cipher != "" }

func (v vector) config() Config {
	if v.Proto == "SASL" {
		return Config{Secret: v.Secret}
	}
	return Config{Secret: v.Secret, Engine: true, EngineVersion: v.Version, Cipher: v.Cipher}
}

// frames returns the handshake frames of one side.
func (v vector) frames(client bool) (b []byte) {
	for i, msg := range v.Msgs {
		if (i%2 == 0) == client {
			b = frame.Append(b, frame.Frame{Type: frame.RPCRequest + frame.Type(i%2), RequestID: int64(i/2 + 1), Body: msg})
		}
	}
	return b
}

// random returns the random bytes that one side used.
func (v vector) random(t testing.TB, client bool) []byte {
	t.Helper()
	if v.Proto == "SASL" {
		name := map[bool]string{true: "cnonce", false: "nonce"}[client]
		nonce, err := base64.StdEncoding.DecodeString(parseDirectives(v.Msgs[2])[name])
		require.NoError(t, err)
		return nonce
	}
	fields, err := decodeMessage(v.Msgs[map[bool]int{true: 0, false: 1}[client]], tagEngine, 3)
	require.NoError(t, err)
	return slices.Concat([]byte(v.PrivateKey), fields[1], fields[2][:gcmNonceSize])
}

// replayConn reads recorded bytes and collects the written ones.
type replayConn struct {
	net.Conn
	in     *bytes.Reader
	out    bytes.Buffer
	closed bool
}

func (c *replayConn) Read(p []byte) (int, error)       { return c.in.Read(p) }
func (c *replayConn) Write(p []byte) (int, error)      { return c.out.Write(p) }
func (c *replayConn) Close() error                     { c.closed = true; return nil }
func (c *replayConn) SetWriteDeadline(time.Time) error { return nil }

// replay runs one side of a handshake against a fixed input. If random is not nil, it replaces the random source.
func replay(t testing.TB, cfg Config, client bool, input, random []byte) (*Conn, *replayConn, error) {
	nc := &replayConn{in: bytes.NewReader(input)}
	h := newHandshake(nc, cfg, client)
	if random != nil {
		h.rand = bytes.NewReader(random)
	}
	side := h.accept
	if client {
		side = h.dial
	}
	c, err := h.run(t.Context(), side)
	return c, nc, err
}

// With the recorded random bytes, the handshake must reproduce the recorded messages and decrypt Spark's first frame.
func TestRecordedHandshakes(t *testing.T) {
	for i, v := range loadVectors(t) {
		roles := []bool{v.Role == "client"}
		if v.legacy() {
			continue
		} else if v.Proto == "SASL" {
			roles = []bool{true, false} // The messages contain the random bytes of both sides.
		}
		for _, client := range roles {
			t.Run(fmt.Sprintf("%d %v client=%v", i, v.config(), client), func(t *testing.T) {
				c, nc, err := replay(t, v.config(), client, append(v.frames(!client), v.CipherIn...), v.random(t, client))
				require.NoError(t, err)
				want := v.frames(client)
				assert.Equal(t, want, nc.out.Bytes(), "sent")
				plain, err := io.ReadAll(c)
				require.NoError(t, err)
				assert.Equal(t, string(v.PlainIn), string(plain))
			})
		}
	}
}

// The recordings include a secret that is not ASCII, and secrets of 57 and 58 bytes; Netty wraps the longer one.
func TestRecordedSASLKeys(t *testing.T) {
	for _, v := range loadVectors(t) {
		if v.Proto == "SASL" {
			d := parseDirectives(v.Msgs[2])
			if key := sessionKey(v.Secret, d["username"], d["nonce"], d["cnonce"]); !bytes.Equal(key[:], v.HA1) {
				t.Errorf("secret %q: key %x, want %x", v.Secret, key, v.HA1)
			}
		}
	}
}

func TestSASLEncryptionIsRefusedByName(t *testing.T) {
	for _, v := range loadVectors(t) {
		if v.legacy() {
			_, nc, err := replay(t, v.config(), false, v.frames(true), v.random(t, false))
			assert.ErrorIs(t, err, ErrSASLEncryption, "%s", v.Cipher)
			assert.Contains(t, nc.out.String(), "spark.network.crypto.enabled", "%s", v.Cipher)
		}
	}
}
