package fsm

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"io"
)

// The snapshot format is:
//
//	header:  magic (8 bytes), format u16, writer (u8 length, text), last index u64, last term u64
//	records: kind u8, length u32, canonical msgpack
//	trailer: kind 255, length u32 = 72, record count u64, state digest (32), SHA-256 of all preceding bytes (32)
//
// Numbers are big-endian. Records are sorted by kind and then by key, so equal states yield equal bytes. Indexes and
// totals are not written; Restore derives them.

const (
	snapshotMagic = "RAFTMSTR"
	// SnapshotFormat is the only format version that is written and read.
	SnapshotFormat = 1
	// snapshotWriter is informational.
	snapshotWriter = "raftmaster/1"
)

// recordKind numbers are part of the format and never reused.
type recordKind uint8

const (
	kindGlobals       recordKind = 1
	kindWorker        recordKind = 2
	kindApplication   recordKind = 3
	kindPayload       recordKind = 4
	kindExecutor      recordKind = 5
	kindRemoved       recordKind = 6
	kindStaged        recordKind = 7
	kindDrainedHost   recordKind = 8
	kindAction        recordKind = 9
	kindAppHost       recordKind = 10
	kindDriver        recordKind = 32
	kindDriverPayload recordKind = 33
	kindTrailer       recordKind = 255
)

const trailerBytes = 8 + 2*sha256.Size

// payloadRecord holds the payload of an unfinished application. It is separate from the application's record so that
// the payload is not hashed again on every change.
type payloadRecord struct {
	AppID   string
	Payload []byte
}

// driverPayloadRecord is the same for a driver.
type driverPayloadRecord struct {
	DriverID string
	Payload  []byte
}

// Snapshot is an immutable state that can be written. It needs no release.
type Snapshot struct{ s *state }

// View returns the state that will be written.
func (s Snapshot) View() View { return View(s) }

// WithoutStaged returns the state without the chunks of a restore in progress. It is meant for backups: its digest
// differs from that of the replicas.
func (s Snapshot) WithoutStaged() Snapshot {
	st := s.View().state()
	t := newTx(st, NewEncoder(), st.index, st.term, Meta{})
	t.dropStaged()
	next := t.finish()
	next.tables.commit()
	return Snapshot{s: next}
}

// Write writes the snapshot. It may run concurrently with Machine.Apply.
func (s Snapshot) Write(w io.Writer) error {
	st := s.View().state()
	buffered := bufio.NewWriterSize(w, 64<<10)
	sw := &recordWriter{w: buffered, hash: sha256.New(), sums: NewEncoder()}
	sw.header(st)
	st.records(sw.record)
	sw.trailer(st)
	if sw.err == nil {
		sw.err = buffered.Flush()
	}
	if sw.err != nil {
		return fmt.Errorf("write snapshot: %w", sw.err)
	}
	return nil
}

// records calls fn for every record of the state, in snapshot order.
func (s *state) records(fn func(recordKind, any)) {
	t := &s.tables
	fn(kindGlobals, s.globals)
	eachRecord(&t.workers, kindWorker, fn)
	eachRecord(&t.apps, kindApplication, fn)
	for _, a := range t.apps.collect(anyKey) {
		if a.Payload != nil {
			fn(kindPayload, &payloadRecord{AppID: a.ID, Payload: a.Payload})
		}
	}
	eachRecord(&t.executors, kindExecutor, fn)
	eachRecord(&t.removed, kindRemoved, fn)
	eachRecord(&t.staged, kindStaged, fn)
	eachRecord(&t.drained, kindDrainedHost, fn)
	eachRecord(&t.actions, kindAction, fn)
	eachRecord(&t.appHosts, kindAppHost, fn)
	eachRecord(&t.drivers, kindDriver, fn)
	for _, d := range t.drivers.collect(anyKey) {
		if d.Payload != nil {
			fn(kindDriverPayload, &driverPayloadRecord{DriverID: d.ID, Payload: d.Payload})
		}
	}
}

func eachRecord[T any](t *table[T], kind recordKind, fn func(recordKind, any)) {
	t.scan(anyKey, func(v T) bool { fn(kind, v); return true })
}

// recordWriter writes and hashes a snapshot. After the first error it does nothing.
type recordWriter struct {
	w     io.Writer
	hash  hash.Hash
	sums  *Encoder
	count uint64
	err   error
}

func (s *recordWriter) write(p []byte) {
	if s.err != nil {
		return
	}
	s.hash.Write(p)
	_, s.err = s.w.Write(p)
}

func (s *recordWriter) header(st *state) {
	b := []byte(snapshotMagic)
	b = binary.BigEndian.AppendUint16(b, SnapshotFormat)
	b = append(b, byte(len(snapshotWriter)))
	b = append(b, snapshotWriter...)
	b = binary.BigEndian.AppendUint64(b, st.index)
	s.write(binary.BigEndian.AppendUint64(b, st.term))
}

func (s *recordWriter) record(kind recordKind, entity any) {
	if s.err != nil {
		return
	}
	body := s.sums.record(entity)
	if len(body) > maxSnapshotRecordBytes {
		s.err = fmt.Errorf("record of kind %d has %d bytes, the limit is %d", kind, len(body), maxSnapshotRecordBytes)
		return
	}
	s.write(binary.BigEndian.AppendUint32([]byte{byte(kind)}, uint32(len(body))))
	s.write(body)
	s.count++
}

func (s *recordWriter) trailer(st *state) {
	b := binary.BigEndian.AppendUint32([]byte{byte(kindTrailer)}, trailerBytes)
	b = binary.BigEndian.AppendUint64(b, s.count)
	digest := st.digest.digest()
	s.write(append(b, digest[:]...))
	s.write(s.hash.Sum(nil))
}
