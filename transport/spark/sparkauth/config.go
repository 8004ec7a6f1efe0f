package sparkauth

import (
	"crypto/tls"
	"fmt"
	"time"
)

// Cipher is the cipher mode of AuthEngine, spelled as in spark.network.crypto.cipher.
type Cipher string

// The cipher modes. Only GCM detects modified data.
const (
	CTR Cipher = "AES/CTR/NoPadding"
	GCM Cipher = "AES/GCM/NoPadding"
)

// Config holds the security settings of Spark's RPC connections. The zero value selects plain connections without
// authentication. Nothing on the wire identifies EngineVersion or Cipher, so both ends must be configured alike.
type Config struct {
	// Secret is spark.authenticate.secret. If it is empty, connections are not authenticated and only the TLS fields
	// have an effect.
	Secret string
	// Engine selects AuthEngine, which also encrypts, instead of SASL (spark.network.crypto.enabled).
	Engine bool
	// EngineVersion is spark.network.crypto.authEngineVersion, 1 or 2. Zero means 1, as in Spark.
	EngineVersion int
	// Cipher is spark.network.crypto.cipher. Empty means CTR, as in Spark.
	Cipher Cipher
	// SASLFallback allows unencrypted SASL with a peer that does not use AuthEngine
	// (spark.network.crypto.saslFallback, which Spark enables by default).
	SASLFallback bool
	// Timeout bounds the handshake of a dialed connection (spark.network.auth.rpcTimeout). Zero means 30 s. The
	// caller's deadline applies too.
	Timeout time.Duration
	// ClientTLS and ServerTLS, if not nil, enable TLS on dialed and on accepted connections (spark.ssl.rpc.*). Spark
	// does not check host names, so ClientTLS is used as it is, without a server name.
	ClientTLS, ServerTLS *tls.Config
}

// String describes the mode, for example "TLS, SASL". It never includes the secret.
func (c Config) String() string {
	mode := "SASL"
	switch {
	case c.Secret == "":
		mode = "no authentication"
	case c.Engine:
		mode = fmt.Sprintf("AuthEngine %d with %s", max(c.EngineVersion, 1), c.cipher())
		if c.SASLFallback {
			mode += " or SASL"
		}
	}
	if c.ClientTLS != nil || c.ServerTLS != nil {
		return "TLS, " + mode
	}
	return mode
}

func (c Config) cipher() Cipher {
	if c.Cipher == "" {
		return CTR
	}
	return c.Cipher
}

func (c Config) timeout() time.Duration {
	if c.Timeout == 0 {
		return defaultTimeout
	}
	return c.Timeout
}
