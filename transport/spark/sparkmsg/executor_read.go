package sparkmsg

import (
	"golang.org/x/crypto/cryptobyte"

	"raftmaster/transport/spark/javaser"
	"raftmaster/transport/spark/javaser/mutf8"
)

const (
	blockManagerIDClass = "org.apache.spark.storage.BlockManagerId"
	threadDumpClass     = "[Lorg.apache.spark.status.api.v1.ThreadStackTrace;"
)

func (m *SparkAppConfig) read(r record) {
	r.tagged(m)
	const field = "sparkProperties"
	entries, reason := tuples(r.seq(field))
	if reason != "" {
		r.fail(field, reason)
	}
	for _, e := range entries {
		m.SparkProperties = append(m.SparkProperties,
			Property{Key: r.asString(field, e.key), Value: r.asString(field, e.value)})
	}
}

// optBytes reads an Option[Array[Byte]]. It returns nil only for None.
func (r record) optBytes(field string) []byte {
	n, ok := r.option(field)
	if !ok {
		return nil
	}
	a, ok := n.(*javaser.Array)
	if !ok || a.Class.Name != "[B" {
		r.fail(field, "is not an array of bytes")
		return nil
	}
	return append([]byte{}, a.Raw...)
}

// stringPairs reads a map of strings, treating a map of an unknown class as empty.
func (r record) stringPairs(field string) []StringPair {
	entries, reason := readMap(r.node(field))
	if reason != "" || !r.spend(field, len(entries)) {
		return nil
	}
	var out []StringPair
	for _, e := range entries {
		out = append(out, StringPair{Key: r.asString(field, e.key), Value: r.asString(field, e.value)})
	}
	return out
}

// read reads the reason's message if it has one. Some reasons are Scala objects, serialized by name only.
func (m *RemoveExecutor) read(r record) {
	r.tagged(m)
	m.ReasonClass = moduleName(r.node("reason"))
	if o, ok := r.asObject("reason", r.node("reason"), true); ok && o.has("message") {
		m.Reason = o.str("message")
	}
}

func (m *RegisteredBlockManager) read(r record) { m.ID.read(r) }

// read reads the output of BlockManagerId.writeExternal: executor ID, host, port, a flag and, if the flag is
// set, the topology.
func (id *BlockManagerID) read(r record) {
	r.mustBe(blockManagerIDClass)
	id.Graph = r.o
	var data cryptobyte.String
	for _, n := range r.o.Annotation(blockManagerIDClass) {
		b, ok := n.(*javaser.Block) // a JVM splits long data into several blocks
		if !ok {
			r.fail("content", "is not block data")
			return
		}
		data = append(data, b.Data...)
	}
	var port uint32
	var hasTopology uint8
	ok := readUTF(&data, &id.ExecutorID) && readUTF(&data, &id.Host) && data.ReadUint32(&port) &&
		data.ReadUint8(&hasTopology)
	id.Port = int32(port)
	if ok && hasTopology != 0 {
		id.Topology = new(string)
		ok = readUTF(&data, id.Topology)
	}
	if !ok || !data.Empty() {
		r.fail("content", "is not a valid BlockManagerId")
	}
}

// readUTF reads a string as DataInput.readUTF does, and reports whether it is valid.
func readUTF(in *cryptobyte.String, s *string) bool {
	var raw cryptobyte.String
	ok := in.ReadUint16LengthPrefixed(&raw)
	text, err := mutf8.Decode(raw)
	*s = text
	return ok && err == nil
}
