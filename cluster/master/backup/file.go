package backup

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"

	"raftmaster/fsm"
)

const (
	fileMagic = "RMBACKUP"
	// Format is the envelope version that this release writes and the newest that it reads.
	Format = 1
	// maxHeader bounds the header, and chunkBytes one chunk of the state.
	maxHeader  = 16 << 10
	chunkBytes = 256 << 10
	// MaxState bounds the state inside a file.
	MaxState = fsm.MaxRestoreBytes
)

// Errors of Read.
var (
	// ErrDamaged is wrapped when a snapshot file is truncated or corrupt.
	ErrDamaged = errors.New("the snapshot is damaged")
	// ErrNotOurs means that the file was not written by raftctl snapshot save.
	ErrNotOurs = errors.New("not a raftmaster snapshot")
	// ErrNewer is wrapped when the file was written by a newer release.
	ErrNewer = errors.New("the snapshot is from a newer release")
)

// Header describes the origin of a snapshot.
type Header struct {
	ClusterID string `json:"cluster_id"`
	// Index and Term are those of the last entry in the state.
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	// TakenMillis (Unix milliseconds), Node, Address and Release describe the master that took the snapshot.
	TakenMillis int64  `json:"taken_millis"`
	Node        string `json:"node_id"`
	Address     string `json:"address"`
	Release     string `json:"release"`
	// StateFormat is the fsm.SnapshotFormat of the state.
	StateFormat int `json:"state_format"`
}

// Info describes a file that Read or Verify has accepted.
type Info struct {
	Header
	// Format is the envelope's version. Size and StateSize are the bytes of the file and of the state.
	Format    int    `json:"format"`
	Size      int64  `json:"size"`
	StateSize int64  `json:"state_size"`
	Digest    string `json:"digest"`
	// ProtocolVersion is the lowest that a cluster needs to restore the state, or 0 if that is unknown.
	ProtocolVersion int `json:"protocol_version"`
	// Newer means that the state is from a newer release and was not read: Digest, Totals and Peers are empty.
	Newer bool `json:"newer"`
	// Totals counts the contents of the state.
	Totals fsm.Totals `json:"-"`
	// Peers holds the first few addresses of live workers and application drivers.
	Peers []string `json:"-"`
}

// Write writes a snapshot file and returns its size. It sets the header's Index, Term and StateFormat from the state.
// Chunks of a restore in progress are omitted: a restore would drop them, and they could push the state over MaxState.
func Write(w io.Writer, h Header, s fsm.Snapshot) (int64, error) {
	s = s.WithoutStaged()
	v := s.View()
	h.Index, h.Term = v.Index(), v.Term()
	h.StateFormat = fsm.SnapshotFormat
	head, err := json.Marshal(h)
	if err != nil {
		return 0, fmt.Errorf("encode header: %w", err)
	}
	if len(head) > maxHeader {
		return 0, fmt.Errorf("header has %d bytes, the limit is %d", len(head), maxHeader)
	}
	out := &hashingWriter{w: w, hash: sha256.New()}
	b := binary.BigEndian.AppendUint16([]byte(fileMagic), Format)
	b = binary.BigEndian.AppendUint32(b, uint32(len(head)))
	out.write(append(b, head...))
	chunks := &chunkWriter{out: out}
	if err := s.Write(chunks); err != nil {
		return out.n, err
	}
	out.write(binary.BigEndian.AppendUint64(make([]byte, 4), chunks.total))
	out.write(out.hash.Sum(nil))
	return out.n, out.err
}

// hashingWriter writes, hashes and counts bytes. After the first error it does nothing.
type hashingWriter struct {
	w    io.Writer
	hash hash.Hash
	n    int64
	err  error
}

func (h *hashingWriter) write(p []byte) {
	if h.err == nil {
		h.hash.Write(p)
		h.n += int64(len(p))
		_, h.err = h.w.Write(p)
	}
}

// chunkWriter frames its input as chunks of at most chunkBytes. fsm.Snapshot.Write buffers, so they are not tiny.
type chunkWriter struct {
	out   *hashingWriter
	total uint64
}

func (c *chunkWriter) Write(p []byte) (int, error) {
	for chunk := range slices.Chunk(p, chunkBytes) {
		c.out.write(binary.BigEndian.AppendUint32(nil, uint32(len(chunk))))
		c.out.write(chunk)
	}
	c.total += uint64(len(p))
	return len(p), c.out.err
}

// Read reads a whole file and verifies the envelope and the state, including its digest and invariants. It also returns
// the state in fsm's snapshot format. The error wraps one of this package's errors or the reader's.
func Read(r io.Reader) (Info, []byte, error) {
	info, state, err := readEnvelope(r)
	if err != nil {
		return info, nil, err
	}
	if err := info.readState(state); err != nil {
		return info, nil, err
	}
	return info, state, nil
}

// Verify is like Read for a caller that only stores the file. It accepts an intact envelope with the state of a newer
// release, and then sets Info.Newer, so that backups continue after the masters were upgraded.
func Verify(r io.Reader) (Info, error) {
	info, state, err := readEnvelope(r)
	if err != nil {
		return info, err
	}
	err = info.readState(state)
	if errors.Is(err, ErrNewer) {
		info.Newer = true
		return info, nil
	}
	return info, err
}

// NewerError returns the ErrNewer for a state of a higher protocol version than this release supports.
func NewerError(e *fsm.ProtocolVersionError) error {
	return fmt.Errorf("%w: protocol version %d, but this release reads up to %d; use the release that wrote it, or a "+
		"later one", ErrNewer, e.Needed, e.Known)
}

// readEnvelope reads a whole file, verifies its checksum and returns the state without looking at it.
func readEnvelope(r io.Reader) (Info, []byte, error) {
	in := &hashingReader{r: bufio.NewReaderSize(r, 64<<10), hash: sha256.New()}
	info, err := in.header()
	if err != nil {
		return info, nil, err
	}
	state, err := in.state()
	if err != nil {
		return info, nil, err
	}
	info.StateSize = int64(len(state))
	if err := in.trailer(info.StateSize); err != nil {
		return info, nil, err
	}
	info.Size = in.n
	return info, state, nil
}

// readState verifies the state and sets the fields that describe it.
func (i *Info) readState(state []byte) error {
	if i.StateFormat > fsm.SnapshotFormat {
		return fmt.Errorf("%w: release %s wrote state format %d, but this release reads up to %d",
			ErrNewer, i.Release, i.StateFormat, fsm.SnapshotFormat)
	}
	m, err := fsm.Restore(bytes.NewReader(state))
	if tooNew, ok := errors.AsType[*fsm.ProtocolVersionError](err); ok {
		i.ProtocolVersion = int(tooNew.Needed)
		return NewerError(tooNew)
	}
	if err != nil {
		return fmt.Errorf("%w: the envelope is intact, but the state is invalid: %w", ErrDamaged, err)
	}
	v := m.View()
	if v.Index() != i.Index || v.Term() != i.Term {
		return fmt.Errorf("%w: the header does not match the state", ErrDamaged)
	}
	i.ProtocolVersion = int(v.ProtocolVersion())
	i.Digest = v.Digest().String()
	i.Totals = v.Totals()
	i.Peers = peerAddresses(v)
	return nil
}

type hashingReader struct {
	r    *bufio.Reader
	hash hash.Hash
	n    int64
}

// read fills p, which belongs to the named section of the file.
func (h *hashingReader) read(p []byte, section string) error {
	n, err := io.ReadFull(h.r, p)
	h.hash.Write(p[:n])
	h.n += int64(n)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: truncated in the %s, after %d bytes", ErrDamaged, section, h.n)
	}
	if err != nil {
		return fmt.Errorf("read snapshot: %w", err)
	}
	return nil
}

func (h *hashingReader) header() (Info, error) {
	var info Info
	head := make([]byte, len(fileMagic)+6)
	err := h.read(head, "header")
	switch {
	case err != nil && !errors.Is(err, ErrDamaged):
		return info, err
	case err != nil || string(head[:len(fileMagic)]) != fileMagic:
		return info, ErrNotOurs
	}
	info.Format = int(binary.BigEndian.Uint16(head[len(fileMagic):]))
	if info.Format > Format {
		return info, fmt.Errorf("%w: format %d, but this release reads up to %d; use the release that saved it, or "+
			"a later one", ErrNewer, info.Format, Format)
	}
	size := binary.BigEndian.Uint32(head[len(fileMagic)+2:])
	if info.Format == 0 || size > maxHeader {
		return info, fmt.Errorf("%w: invalid header with format %d and %d bytes", ErrDamaged, info.Format, size)
	}
	text := make([]byte, size)
	if err := h.read(text, "header"); err != nil {
		return info, err
	}
	if err := json.Unmarshal(text, &info.Header); err != nil {
		return info, fmt.Errorf("%w: invalid header: %w", ErrDamaged, err)
	}
	return info, nil
}

// state reads the chunks. Memory grows with the bytes received, not with the lengths announced.
func (h *hashingReader) state() ([]byte, error) {
	var state []byte
	for {
		var head [4]byte
		if err := h.read(head[:], "state"); err != nil {
			return nil, err
		}
		size := int(binary.BigEndian.Uint32(head[:]))
		switch {
		case size == 0:
			return state, nil
		case size > chunkBytes:
			return nil, fmt.Errorf("%w: chunk of %d bytes at offset %d, the limit is %d",
				ErrDamaged, size, h.n, chunkBytes)
		case len(state)+size > MaxState:
			return nil, fmt.Errorf("%w: the state has more than %d bytes", ErrDamaged, MaxState)
		}
		start := len(state)
		state = append(state, make([]byte, size)...)
		if err := h.read(state[start:], "state"); err != nil {
			return nil, err
		}
	}
}

func (h *hashingReader) trailer(stateSize int64) error {
	var size [8]byte
	if err := h.read(size[:], "trailer"); err != nil {
		return err
	}
	want := h.hash.Sum(nil)
	got := make([]byte, sha256.Size)
	if err := h.read(got, "checksum"); err != nil {
		return err
	}
	if !bytes.Equal(got, want) {
		return fmt.Errorf("%w: checksum mismatch", ErrDamaged)
	}
	if int64(binary.BigEndian.Uint64(size[:])) != stateSize {
		return fmt.Errorf("%w: the state has %d bytes, not %d", ErrDamaged, stateSize, binary.BigEndian.Uint64(size[:]))
	}
	if _, err := h.r.ReadByte(); !errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: trailing bytes", ErrDamaged)
	}
	return nil
}
