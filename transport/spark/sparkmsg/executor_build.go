package sparkmsg

import "raftmaster/transport/spark/javaser"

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

func (m *RegisteredBlockManager) build(b *builder) javaser.Node { return m.ID.build(b) }

func (id *BlockManagerID) build(b *builder) javaser.Node { return (&Object{Graph: id.Graph}).build(b) }
