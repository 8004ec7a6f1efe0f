package sparkauth

import (
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"io"
	"slices"
)

// Each write becomes one message, in a variant of Tink's AesGcmHkdfStreaming (GcmTransportCipher.java):
//
//	8 bytes   length of the whole message
//	1 byte    length of this and the next two fields
//	k bytes   salt, as long as the session key
//	7 bytes   nonce prefix
//	segments  up to 32752 bytes of ciphertext and a tag each
//
// The message's key is derived from the session key, the salt and the length. A segment's nonce is the prefix, its
// 4-byte index, and one byte that marks the last segment.
const (
	lengthSize      = 8
	noncePrefixSize = 7
	segmentSize     = 32 << 10
	segmentPayload  = segmentSize - gcmTagSize
	maxGCMHeader    = lengthSize + 1 + x25519Size + noncePrefixSize
	maxGCMMessage   = 1 << 32 // more than the largest frame with its tags
)

var errBadCiphertext = errors.New("decrypt AES/GCM message: modified or malformed")

func gcmHeaderSize(key []byte) int { return lengthSize + 1 + len(key) + noncePrefixSize }

// gcmMessage is the cipher state of one message.
type gcmMessage struct {
	aead  cipher.AEAD
	nonce [gcmNonceSize]byte
	index uint32
}

func newGCMMessage(key, header []byte) (*gcmMessage, error) {
	salt, prefix := header[lengthSize+1:][:len(key)], header[len(header)-noncePrefixSize:]
	aead, err := deriveGCM(key, salt, header[:lengthSize], len(key))
	m := &gcmMessage{aead: aead}
	copy(m.nonce[:], prefix)
	return m, err
}

func (m *gcmMessage) nextNonce(last bool) []byte {
	binary.BigEndian.PutUint32(m.nonce[noncePrefixSize:], m.index)
	m.index++
	if last {
		m.nonce[gcmNonceSize-1] = 1
	}
	return m.nonce[:]
}

type gcmWriter struct {
	w   io.Writer
	key []byte
}

func (g gcmWriter) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	header := gcmHeaderSize(g.key)
	segments := (len(p) + segmentPayload - 1) / segmentPayload
	buf := make([]byte, header, header+len(p)+segments*gcmTagSize)
	binary.BigEndian.PutUint64(buf, uint64(cap(buf)))
	buf[lengthSize] = byte(header - lengthSize)
	_, _ = rand.Read(buf[lengthSize+1:]) // It never fails.
	m, err := newGCMMessage(g.key, buf)
	if err != nil {
		return 0, err
	}
	for plain := range slices.Chunk(p, segmentPayload) {
		segments--
		buf = m.aead.Seal(buf, m.nextNonce(segments == 0), plain, nil)
	}
	if _, err := g.w.Write(buf); err != nil {
		return 0, err
	}
	return len(p), nil
}

// gcmReader returns only bytes whose tag it has verified. It holds at most one segment, and none between messages.
type gcmReader struct {
	r      io.Reader
	key    []byte
	header [maxGCMHeader]byte

	message *gcmMessage // nil between messages
	left    int64       // unread bytes of the message
	plain   []byte      // decrypted bytes that Read has not returned
	frameID int64       // starts at the message's salt; see Conn.NextFrameID
}

func (g *gcmReader) Read(p []byte) (int, error) {
	for len(g.plain) == 0 && len(p) > 0 {
		var err error
		if g.message == nil {
			err = g.readHeader()
		} else {
			g.plain, err = g.readSegment(p)
		}
		if err != nil {
			return 0, err
		}
	}
	n := copy(p, g.plain)
	g.plain = g.plain[n:]
	if len(g.plain) == 0 {
		g.plain = nil
	}
	return n, nil
}

func (g *gcmReader) readHeader() (err error) {
	header := g.header[:gcmHeaderSize(g.key)]
	if _, err := io.ReadFull(g.r, header); err != nil {
		return err
	}
	length := binary.BigEndian.Uint64(header)
	if length < uint64(len(header)) || length > maxGCMMessage || int(header[lengthSize]) != len(header)-lengthSize {
		return errBadCiphertext
	}
	// Netty's TLS handler writes empty buffers after a large frame, and each becomes a message without segments.
	g.left = int64(length) - int64(len(header))
	if g.left > 0 {
		g.frameID = int64(binary.BigEndian.Uint64(header[lengthSize+1:]))
		g.message, err = newGCMMessage(g.key, header)
	}
	return err
}

// readSegment decrypts the next segment, within scratch if it fits, so that a heartbeat needs no buffer.
func (g *gcmReader) readSegment(scratch []byte) (segment []byte, err error) {
	size := min(g.left, segmentSize)
	if size <= int64(len(scratch)) {
		var n int
		n, err = io.ReadFull(g.r, scratch[:size])
		segment = scratch[:n]
	} else {
		segment, err = io.ReadAll(io.LimitReader(g.r, size)) // allocates only as the bytes arrive
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if int64(len(segment)) < size {
		return nil, io.ErrUnexpectedEOF
	}
	m := g.message
	g.left -= size
	if g.left == 0 {
		g.message = nil
	}
	segment, err = m.aead.Open(segment[:0], m.nextNonce(g.left == 0), segment, nil)
	if err != nil {
		return nil, errBadCiphertext
	}
	return segment, nil
}
