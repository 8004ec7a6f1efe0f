package sparkmsg

import (
	"encoding/binary"
	"time"

	"raftmaster/transport/spark/javaser"
)

const recoveryStateClass = masterPackage + "RecoveryState$"

// DecodeEntry decodes an uncompressed entry of Spark's recovery store. Errors are those of Decode. No program reads the
// store; this inverse of EncodeEntry lets tests compare our entries with Spark's and check what a migration has
// written.
func DecodeEntry(stream []byte) (StoreEntry, WireVersionSet, error) {
	root, versions, err := decodeGraph(stream, limits)
	if err != nil {
		return nil, 0, err
	}
	entry, err := readRoot[StoreEntry](root, 1)
	return entry, versions, err
}

// EncodeEntry encodes an entry for the recovery store of a Spark master of the given wire version. Descriptions must
// have graphs of that version, or none.
func EncodeEntry(entry StoreEntry, version WireVersion) ([]byte, error) {
	root, err := buildGraph(version, entry.Key(), entry)
	if err != nil {
		return nil, err
	}
	return javaser.Encode(root, limits)
}

func (b *builder) recoveryState(s RecoveryState) javaser.Node {
	switch {
	case s >= recoveryStates:
		b.fail("invalid state " + s.String())
		return nil
	case b.cat.version.Scala213():
		return b.enumValue213(recoveryStateClass, int32(s))
	}
	return b.enum212(recoveryStateClass, recoveryStateNames[:], b.cat.enums.ints[:]).values[s]
}

func (w *WorkerInfo) read(r record) {
	r.tagged(w)
	for _, e := range r.pairs("resources") {
		if o, ok := r.asObject("resources", e.value, false); ok {
			w.Resources = append(w.Resources,
				ResourceInformation{Name: o.str("name"), Addresses: o.strings("addresses")})
		}
	}
}

// build leaves the lazy map of free addresses in each WorkerResourceInfo unset, so that Spark computes it.
func (w *WorkerInfo) build(b *builder) javaser.Node {
	resources := make([]pair, len(w.Resources))
	for i, r := range w.Resources {
		resources[i] = pair{text(r.Name), b.object(masterPackage+"WorkerResourceInfo").str("name", r.Name).
			ref("addresses", b.strings(r.Addresses)).node()}
	}
	return b.tagged(w).ref("resources", b.mapOf(resources)).node()
}

// date reads a java.util.Date, whose custom data is the time in Unix milliseconds.
func (r record) date(field string) time.Time {
	if o, ok := r.object(field); ok {
		if items := o.o.Annotation("java.util.Date"); len(items) == 1 {
			if millis, ok := block(items[0], 8); ok {
				return time.UnixMilli(int64(binary.BigEndian.Uint64(millis)))
			}
		}
	}
	r.fail(field, "is not a Date")
	return time.Time{}
}

func (b *builder) date(t time.Time) javaser.Node {
	return b.object("java.util.Date").
		withAnnotation(&javaser.Block{Data: binary.BigEndian.AppendUint64(nil, uint64(t.UnixMilli()))})
}
