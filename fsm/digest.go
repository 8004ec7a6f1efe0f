package fsm

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
)

// Digest is a hash of the whole state. Replicas with equal state have equal digests, however they reached it. The last
// index and term are not included.
type Digest [32]byte

// String returns the digest in hexadecimal.
func (d Digest) String() string { return hex.EncodeToString(d[:]) }

// digestSum is an entity's contribution to the digest: the SHA-256 of its snapshot record as four 64-bit lanes. The
// digest is the lane-wise sum over all entities, so it is independent of order and can be updated incrementally. It
// detects divergence but is no defence against forgery.
type digestSum [4]uint64

func (d *digestSum) add(o digestSum) {
	for i := range d {
		d[i] += o[i]
	}
}

func (d *digestSum) subtract(o digestSum) {
	for i := range d {
		d[i] -= o[i]
	}
}

func (d digestSum) digest() Digest {
	var out Digest
	for i, lane := range d {
		binary.BigEndian.PutUint64(out[8*i:], lane)
	}
	return out
}

// record returns the canonical record of an entity, valid until the next call. Entities are plain structs that msgpack
// can always encode, so a failure is a programming error.
func (e *Encoder) record(entity any) []byte {
	if err := e.fill(entity); err != nil {
		panic(fmt.Sprintf("fsm: cannot encode %T: %v", entity, err))
	}
	return e.buf
}

// sum hashes an entity.
func (e *Encoder) sum(kind recordKind, entity any) digestSum {
	body := e.record(entity)
	h := sha256.New()
	h.Write([]byte{byte(kind)})
	h.Write(body)
	var full [sha256.Size]byte
	h.Sum(full[:0])
	var out digestSum
	for i := range out {
		out[i] = binary.BigEndian.Uint64(full[8*i:])
	}
	return out
}

// RecomputeDigest hashes every entity from scratch, in time linear in the state's size. The result must equal
// v.Digest().
func RecomputeDigest(v View) Digest {
	s, st := NewEncoder(), v.state()
	var total digestSum
	st.records(func(kind recordKind, record any) {
		if kind != kindPayload && kind != kindDriverPayload { // represented by their owners' PayloadSum
			total.add(s.sum(kind, record))
		}
	})
	return total.digest()
}
