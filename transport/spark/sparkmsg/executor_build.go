package sparkmsg

import (
	"encoding/binary"

	"raftmaster/transport/spark/javaser"
	"raftmaster/transport/spark/javaser/mutf8"
)

func (m *SparkAppConfig) build(b *builder) javaser.Node {
	b.adopt(m.ResourceProfile.Graph)
	f := b.tagged(m)
	if m.LogLevel != nil && !f.has("logLevel") {
		b.fail("logLevel requires Spark 4")
	}
	entries := make([]javaser.Node, len(m.SparkProperties))
	for i, p := range m.SparkProperties {
		entries[i] = b.object("scala.Tuple2").ref("_1", text(p.Key)).ref("_2", text(p.Value)).node()
	}
	return f.ref("sparkProperties", b.wrappedArray(b.array(tupleArray, entries))).node()
}

const tupleArray = "[Lscala.Tuple2;"

// wrappedArray builds an array-backed Seq, as Array.toSeq does.
func (b *builder) wrappedArray(array *javaser.Array) javaser.Node {
	if b.cat.version.Scala213() {
		return b.object("scala.collection.immutable.ArraySeq$ofRef").ref("unsafeArray", array).node()
	}
	if b.cat.version == WireA { // Its releases agree on List only; see oldWrappedArray.
		return b.list(array.Refs)
	}
	return b.object("scala.collection.mutable.WrappedArray$ofRef").ref("array", array).node()
}

func (b *builder) optBytes(raw []byte) javaser.Node {
	if raw == nil {
		return b.none()
	}
	return b.some(&javaser.Array{Class: b.cat.classes["[B"], Raw: raw})
}

func (m *RemoveExecutor) build(b *builder) javaser.Node {
	reason := b.object("org.apache.spark.scheduler.ExecutorLossReason").str("message", m.Reason).node()
	return b.tagged(m).ref("reason", reason).node()
}

func (*ThreadDump) build(b *builder) javaser.Node { //nolint:unparam // the signature of all builders
	b.fail("thread dumps can only be decoded")
	return nil
}

// stringMap builds a map as an executor does from its environment. In Scala 2.13 that is a HashMap at any size.
func (b *builder) stringMap(list []StringPair) javaser.Node {
	entries := make([]pair, len(list))
	for i, p := range list {
		entries[i] = pair{text(p.Key), text(p.Value)}
	}
	if b.cat.version.Scala213() {
		return b.hashMap213(entries)
	}
	return b.mapOf(entries)
}

// registerBlockManagerClasses holds the descriptors for Scala 2.12 and 2.13. They are not in the catalogues, because
// early releases of Spark 3.3 lack one field; the class is read by field name instead.
var registerBlockManagerClasses = func() (classes [2]*javaser.Class) {
	sig := func(s string) *javaser.String { return &javaser.String{Value: s} }
	fields := []javaser.Field{
		{Type: 'Z', Name: "isReRegister"}, {Type: 'J', Name: "maxOffHeapMemSize"},
		{Type: 'J', Name: "maxOnHeapMemSize"},
		{Type: 'L', Name: "blockManagerId", Signature: sig("Lorg/apache/spark/storage/BlockManagerId;")},
		{Type: '[', Name: "localDirs", Signature: sig("[Ljava/lang/String;")},
		{Type: 'L', Name: "sender", Signature: sig("Lorg/apache/spark/rpc/RpcEndpointRef;")},
	}
	for i, suid := range [2]uint64{0xf64c89dee31b7eb3, 0x37ff709ca574387a} {
		classes[i] = javaser.NewClass(storageMessages+"RegisterBlockManager", int64(suid),
			javaser.FlagSerializable, fields, nil)
	}
	return classes
}()

func (m *RegisterBlockManager) build(b *builder) javaser.Node {
	class := registerBlockManagerClasses[0]
	if b.cat.version.Scala213() {
		class = registerBlockManagerClasses[1]
	}
	return fields{b, javaser.New(class)}.tagged(m).ref("localDirs", b.stringArray(m.LocalDirs)).node()
}

func (m *RegisteredBlockManager) build(b *builder) javaser.Node { return m.ID.build(b) }

// build returns the object as received, or builds one; see BlockManagerID.read.
func (id *BlockManagerID) build(b *builder) javaser.Node {
	if id.Graph != nil {
		return id.Graph
	}
	texts := []string{id.ExecutorID, id.Host}
	if id.Topology != nil {
		texts = append(texts, *id.Topology)
	}
	for _, s := range texts {
		if mutf8.Len(s) > 1<<16-1 {
			b.fail("BlockManagerId contains a string that is too long")
			return nil
		}
	}
	data := appendUTF(appendUTF(nil, id.ExecutorID), id.Host)
	data = binary.BigEndian.AppendUint32(data, uint32(id.Port))
	if id.Topology == nil {
		data = append(data, 0)
	} else {
		data = appendUTF(append(data, 1), *id.Topology)
	}
	return b.object(blockManagerIDClass).withAnnotation(&javaser.Block{Data: data})
}

// appendUTF appends s as DataOutput.writeUTF does. Its encoding must fit in 65535 bytes.
func appendUTF(dst []byte, s string) []byte {
	return mutf8.Append(binary.BigEndian.AppendUint16(dst, uint16(mutf8.Len(s))), s)
}

func (m *ExecutorHeartbeat) build(b *builder) javaser.Node {
	if m.AccumUpdates > 0 || m.Updates > 0 {
		b.fail("task metrics cannot be encoded")
		return nil
	}
	return b.tagged(m).ref("accumUpdates", b.array(tupleArray, nil)).ref("executorUpdates", b.emptyMutableMap()).node()
}

func (b *builder) emptyMutableMap() javaser.Node {
	if !b.cat.version.Scala213() {
		return b.mutableHashMap212(nil)
	}
	factory := b.object("scala.collection.mutable.HashMap$DeserializationFactory").
		set("loadFactor", javaser.Double(0.75)).i32("tableLength", 16).node()
	return b.proxy213(factory, 0, nil)
}
