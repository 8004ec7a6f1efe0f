package sparkauth

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdh"
	"crypto/hkdf"
	"crypto/sha256"
	"slices"

	"raftmaster/transport/spark/frame"
)

// AuthEngine is an X25519 key exchange in which each side encrypts its public key under the secret. An AuthMessage has
// three fields: the application ID, a salt, and a GCM nonce followed by the encrypted key. Sizes are in bytes.
const (
	saltSize      = 16
	aes128KeySize = 16
	x25519Size    = 32
	gcmNonceSize  = 12
	gcmTagSize    = 16
)

// deriveGCM returns AES-GCM with a key of the given size, derived by HKDF-SHA256.
func deriveGCM(secret, salt, info []byte, size int) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, secret, salt, string(info), size)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// sealKey generates a key pair and returns the AuthMessage with its public key. A response is bound to the challenge
// that it answers; challenge is nil for the challenge itself.
func (h *handshake) sealKey(id, challenge []byte) (*ecdh.PrivateKey, []byte, error) {
	random, err := h.random(x25519Size + saltSize + gcmNonceSize)
	if err != nil {
		return nil, nil, err
	}
	salt, nonce := random[x25519Size:][:saltSize], random[x25519Size+saltSize:]
	private, err := ecdh.X25519().NewPrivateKey(random[:x25519Size])
	if err != nil {
		return nil, nil, err
	}
	aad := slices.Concat(id, salt, challenge)
	gcm, err := deriveGCM([]byte(h.cfg.Secret), salt, aad, aes128KeySize)
	if err != nil {
		return nil, nil, err
	}
	sealed := gcm.Seal(slices.Clone(nonce), nonce, private.PublicKey().Bytes(), aad)
	return private, encodeMessage(tagEngine, id, salt, sealed), nil
}

// openKey is the inverse of sealKey. It also returns the message's application ID.
func (h *handshake) openKey(msg, challenge []byte) (*ecdh.PublicKey, []byte, error) {
	fields, err := decodeMessage(msg, tagEngine, 3)
	if err != nil || len(fields[2]) != gcmNonceSize+x25519Size+gcmTagSize {
		return nil, nil, errMalformed
	}
	id, salt, sealed := fields[0], fields[1], fields[2]
	aad := slices.Concat(id, salt, challenge)
	gcm, err := deriveGCM([]byte(h.cfg.Secret), salt, aad, aes128KeySize)
	if err != nil {
		return nil, nil, err
	}
	plain, err := gcm.Open(nil, sealed[:gcmNonceSize], sealed[gcmNonceSize:], aad)
	if err != nil {
		return nil, nil, ErrWrongSecret
	}
	public, err := ecdh.X25519().NewPublicKey(plain)
	return public, id, err
}

func (h *handshake) dialEngine() error {
	private, challenge, err := h.sealKey([]byte(appID), nil)
	if err != nil {
		return err
	}
	f, err := h.roundTrip(challenge)
	switch {
	case err != nil:
		return err
	case isFailure(f, failureWrongSecret): // The peer uses AuthEngine too, and closes the connection.
		return ErrWrongSecret
	case f.Type == frame.RPCFailure && h.cfg.SASLFallback:
		h.conn.fellBack = true
		return h.dialSASL()
	case isFailure(f, failureNotSASL):
		return ErrDowngrade
	case f.Type == frame.RPCFailure:
		return ErrPeerHasNoSecret
	}
	public, _, err := h.openKey(f.Body, challenge)
	if err != nil {
		return err
	}
	return h.startCipher(private, public, slices.Concat(challenge, f.Body))
}

// acceptEngine also succeeds for a recorded challenge that is replayed. Such a peer cannot derive the key, so its
// first frame fails.
func (h *handshake) acceptEngine(challenge []byte) error {
	public, id, err := h.openKey(challenge, nil)
	if err != nil {
		return h.fail(failureWrongSecret, err)
	}
	private, response, err := h.sealKey(id, challenge)
	if err != nil {
		return err
	}
	if err := h.respond(response); err != nil {
		return err
	}
	return h.startCipher(private, public, slices.Concat(challenge, response))
}

// startCipher derives the session keys and inserts the cipher above the socket. Version 1 uses the shared secret of
// X25519 itself, as an AES-256 key. The names of the IVs are from the dialing side's point of view.
func (h *handshake) startCipher(private *ecdh.PrivateKey, public *ecdh.PublicKey, transcript []byte) error {
	shared, err := private.ECDH(public)
	if err != nil {
		return err
	}
	derive := func(info string) ([]byte, error) {
		return hkdf.Key(sha256.New, shared, transcript, info, aes128KeySize)
	}
	in, err := derive("inputIv")
	if err != nil {
		return err
	}
	out, err := derive("outputIv")
	if err != nil {
		return err
	}
	key := shared
	if h.cfg.EngineVersion == 2 {
		key, err = derive("derivedKey")
		if err != nil {
			return err
		}
	}
	c := h.conn
	c.encrypted = true
	c.unchecked = zeroPrefix
	if h.cfg.cipher() == GCM {
		c.wire.r = &gcmReader{r: c.Conn, key: key}
		c.wire.w = gcmWriter{w: c.Conn, key: key}
		return nil
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return err
	}
	if !c.dialed {
		in, out = out, in
	}
	// CTR is a bare key stream in each direction, without framing.
	c.wire.r = cipher.StreamReader{S: cipher.NewCTR(block, in), R: c.Conn}
	c.wire.w = cipher.StreamWriter{S: cipher.NewCTR(block, out), W: c.Conn}
	return nil
}
