package fsm

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
)

// Restore reads a snapshot into a new Machine and verifies its checksum, digest and invariants. The error wraps
// ErrSnapshot or the reader's error.
func Restore(r io.Reader) (*Machine, error) { return RestoreAt(r, CurrentProtocolVersion) }

// RestoreAt is Restore for a reader that supports protocol versions up to known.
func RestoreAt(r io.Reader, known ProtocolVersion) (*Machine, error) {
	sr := &snapshotReader{r: bufio.NewReaderSize(r, 64<<10), hash: sha256.New(), known: known}
	s, err := sr.restore()
	if err != nil {
		return nil, err
	}
	if err := Check(View{s: s}); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	return machineAt(s), nil
}

func badSnapshot(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrSnapshot, fmt.Sprintf(format, args...))
}

// snapshotReader builds a state from records.
type snapshotReader struct {
	r      *bufio.Reader
	hash   hash.Hash
	known  ProtocolVersion
	tx     *tx
	kind   recordKind // of the previous record
	count  uint64
	body   []byte
	staged int // chunks read so far
}

// read fills p and hashes it.
func (s *snapshotReader) read(p []byte) error {
	if _, err := io.ReadFull(s.r, p); err != nil {
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return badSnapshot("truncated")
		}
		return fmt.Errorf("read snapshot: %w", err)
	}
	s.hash.Write(p)
	return nil
}

func (s *snapshotReader) restore() (*state, error) {
	index, term, err := s.header()
	if err != nil {
		return nil, err
	}
	empty := &state{globals: &globals{}}
	s.tx = newTx(empty, NewEncoder(), index, term, Meta{})
	for {
		kind, err := s.next()
		if err != nil {
			return nil, err
		}
		if kind == kindTrailer {
			break
		}
		if err := s.add(kind); err != nil {
			return nil, err
		}
	}
	if !s.tx.globalsEdited {
		return nil, badSnapshot("no globals record")
	}
	// body now holds the trailer's record count and digest.
	if n := binary.BigEndian.Uint64(s.body); n != s.count {
		return nil, badSnapshot("trailer counts %d records, found %d", n, s.count)
	}
	st := s.tx.finish()
	st.tables.commit()
	if got := st.digest.digest(); !bytes.Equal(got[:], s.body[8:8+sha256.Size]) {
		return nil, badSnapshot("digest mismatch")
	}
	return st, nil
}

func (s *snapshotReader) header() (index, term uint64, err error) {
	head := make([]byte, len(snapshotMagic)+3)
	if err := s.read(head); err != nil {
		return 0, 0, err
	}
	if string(head[:len(snapshotMagic)]) != snapshotMagic {
		return 0, 0, badSnapshot("wrong magic number")
	}
	if f := binary.BigEndian.Uint16(head[len(snapshotMagic):]); f != SnapshotFormat {
		return 0, 0, badSnapshot("format %d, this release reads %d", f, SnapshotFormat)
	}
	rest := make([]byte, int(head[len(head)-1])+16)
	if err := s.read(rest); err != nil {
		return 0, 0, err
	}
	numbers := rest[len(rest)-16:]
	return binary.BigEndian.Uint64(numbers), binary.BigEndian.Uint64(numbers[8:]), nil
}

// next reads one record into body. For the trailer it also verifies the checksum.
func (s *snapshotReader) next() (recordKind, error) {
	var head [5]byte
	if err := s.read(head[:]); err != nil {
		return 0, err
	}
	kind, n := recordKind(head[0]), int(binary.BigEndian.Uint32(head[1:]))
	switch {
	case kind < s.kind:
		return 0, badSnapshot("kind %d comes after kind %d", kind, s.kind)
	case n > maxSnapshotRecordBytes:
		return 0, badSnapshot("record of %d bytes, the limit is %d", n, maxSnapshotRecordBytes)
	case kind == kindTrailer && n != trailerBytes:
		return 0, badSnapshot("trailer of %d bytes", n)
	}
	s.kind = kind
	if kind != kindTrailer {
		s.count++
		return kind, s.readBody(n)
	}
	if err := s.readBody(n - sha256.Size); err != nil {
		return 0, err
	}
	want := s.hash.Sum(nil)
	var got [sha256.Size]byte
	if err := s.read(got[:]); err != nil {
		return 0, err
	}
	if !bytes.Equal(want, got[:]) {
		return 0, badSnapshot("checksum mismatch")
	}
	if _, err := s.r.ReadByte(); !errors.Is(err, io.EOF) {
		return 0, badSnapshot("trailing bytes")
	}
	return kind, nil
}

// readBody reads n bytes, at most maxSnapshotRecordBytes, into body.
func (s *snapshotReader) readBody(n int) error {
	s.body = slices.Grow(s.body[:0], n)[:n]
	return s.read(s.body)
}

// add adds the record in body to the state. It rejects duplicate and invalid keys; consistency between records is left
// to Check.
func (s *snapshotReader) add(kind recordKind) error {
	var err error
	switch kind {
	case kindGlobals:
		err = s.addGlobals()
	case kindWorker:
		err = s.addWorker()
	case kindApplication:
		err = s.addApplication()
	case kindPayload:
		err = s.addPayload()
	case kindExecutor:
		err = s.addExecutor()
	case kindRemoved:
		err = s.addRemoved()
	case kindStaged:
		err = s.addStaged()
	case kindDrainedHost:
		err = s.addDrainedHost()
	case kindAction:
		err = s.addAction()
	case kindAppHost:
		err = s.addAppHost()
	case kindDriver:
		err = s.addDriver()
	case kindDriverPayload:
		err = s.addDriverPayload()
	case kindTrailer: // The caller handles it.
	default:
		err = errors.New("unknown record kind: the snapshot is from a newer release")
	}
	if err != nil {
		return fmt.Errorf("%w: record %d of kind %d: %w", ErrSnapshot, s.count, kind, err)
	}
	return nil
}

var errDuplicate = errors.New("duplicate record")

func (s *snapshotReader) addGlobals() error {
	if s.tx.globalsEdited {
		return errDuplicate
	}
	if err := checkVersion(s.body, s.known); err != nil {
		return err
	}
	return decodeMsgpack(s.body, s.tx.editGlobals())
}

func (s *snapshotReader) addWorker() error {
	w := &Worker{}
	if err := decodeMsgpack(s.body, w); err != nil {
		return err
	}
	if err := checkID("worker id", w.ID); err != nil {
		return err
	}
	if err := checkAddress("worker", w.Address); err != nil {
		return err
	}
	if s.tx.worker(w.ID) != nil {
		return errDuplicate
	}
	s.tx.putWorker(w.ID, w)
	return nil
}

func (s *snapshotReader) addApplication() error {
	a := &Application{}
	if err := decodeMsgpack(s.body, a); err != nil {
		return err
	}
	if err := checkID("application id", a.ID); err != nil {
		return err
	}
	if err := checkAddress("driver", a.Driver); err != nil {
		return err
	}
	if s.tx.app(a.ID) != nil {
		return errDuplicate
	}
	s.tx.putApp(a.ID, a)
	return nil
}

func (s *snapshotReader) addPayload() error {
	var p payloadRecord
	if err := decodeMsgpack(s.body, &p); err != nil {
		return err
	}
	a := s.tx.app(p.AppID)
	if a == nil {
		return errors.New("payload without an application")
	}
	return attachPayload(&a.Payload, p.Payload)
}

// attachPayload stores a payload in its owner. Check verifies it against the owner's PayloadSum.
func attachPayload(field *[]byte, payload []byte) error {
	if *field != nil {
		return errDuplicate
	}
	*field = payload
	return nil
}

func (s *snapshotReader) addExecutor() error {
	e := &Executor{}
	if err := decodeMsgpack(s.body, e); err != nil {
		return err
	}
	if err := checkID("worker id", e.WorkerID); err != nil {
		return err
	}
	if err := checkID("application id", e.AppID); err != nil {
		return err
	}
	if err := checkAmount("executor id", e.ID); err != nil {
		return err
	}
	if s.tx.executor(e.Key()) != nil {
		return errDuplicate
	}
	s.tx.putExecutor(e)
	return nil
}

func (s *snapshotReader) addRemoved() error {
	e := &RemovedExecutor{}
	if err := decodeMsgpack(s.body, e); err != nil {
		return err
	}
	if err := checkID("application id", e.AppID); err != nil {
		return err
	}
	if _, twice := s.tx.tables.removed.get(removedKey(e.AppID, e.Seq)); twice {
		return errDuplicate
	}
	s.tx.putRemoved(e)
	return nil
}

// addStaged adds a chunk of a restore that was in progress. The restore's id is in the globals record.
func (s *snapshotReader) addStaged() error {
	c := &stagedChunk{}
	if err := decodeMsgpack(s.body, c); err != nil {
		return err
	}
	if want := s.staged; c.Seq != want || len(c.Data) == 0 || len(c.Data) > MaxStageBytes {
		return fmt.Errorf("invalid chunk %d of %d bytes after %d chunks", c.Seq, len(c.Data), want)
	}
	s.staged++
	s.tx.putStaged(c)
	return nil
}

func (s *snapshotReader) addDrainedHost() error {
	var d drainedHost
	if err := decodeMsgpack(s.body, &d); err != nil {
		return err
	}
	if err := checkID("host", d.Host); err != nil {
		return err
	}
	if s.tx.tables.isDrained(d.Host) {
		return errDuplicate
	}
	s.tx.setDrained(d.Host, true)
	return nil
}

func (s *snapshotReader) addAction() error {
	var e Event
	if err := decodeMsgpack(s.body, &e); err != nil {
		return err
	}
	if _, twice := s.tx.tables.actions.get(numberKey(e.Seq)); twice {
		return errDuplicate
	}
	s.tx.putAction(e.Bounded()) // an oversized record fails the check of the digest
	return nil
}

func (s *snapshotReader) addAppHost() error {
	var h appHost
	if err := decodeMsgpack(s.body, &h); err != nil {
		return err
	}
	if err := checkID("application id", h.AppID); err != nil {
		return err
	}
	if _, twice := s.tx.tables.appHosts.get(appHostKey(h.AppID, h.Host)); twice {
		return errDuplicate
	}
	s.tx.putAppHost(h.AppID, h.Host)
	return nil
}

func (s *snapshotReader) addDriver() error {
	d := &Driver{}
	if err := decodeMsgpack(s.body, d); err != nil {
		return err
	}
	if err := checkID("driver id", d.ID); err != nil {
		return err
	}
	if s.tx.driver(d.ID) != nil {
		return errDuplicate
	}
	s.tx.putDriver(d)
	return nil
}

func (s *snapshotReader) addDriverPayload() error {
	var p driverPayloadRecord
	if err := decodeMsgpack(s.body, &p); err != nil {
		return err
	}
	d := s.tx.driver(p.DriverID)
	if d == nil {
		return errors.New("payload without a driver")
	}
	s.tx.totals.DriverPayloadBytes += len(p.Payload)
	s.tx.chargeDriver(d, -1)
	defer s.tx.chargeDriver(d, 1)
	return attachPayload(&d.Payload, p.Payload)
}
