package sparkmsg

import (
	"encoding/binary"
	"slices"

	"raftmaster/transport/spark/javaser"
)

// This file builds the encodings of Scala 2.12, the default for Spark 3.

// module212 builds a Scala object. It is serialized directly, and readResolve substitutes the receiver's instance.
func (b *builder) module212(name string) javaser.Node {
	if name == listEnd212 {
		if n := b.cat.enums.listEnd; n != nil {
			return n
		}
	}
	return b.object(name).node()
}

const listEnd212 = "scala.collection.immutable.ListSerializeEnd$"

// withAnnotation sets the data that the class's writeObject or writeExternal method writes, and returns the object.
func (f fields) withAnnotation(items ...javaser.Node) javaser.Node {
	if f.o != nil {
		f.o.Annotations = []javaser.Annotation{{Class: f.o.Class, Items: items}}
	}
	return f.node()
}

func (b *builder) list212(items []javaser.Node) javaser.Node {
	return b.object("scala.collection.immutable.List$SerializationProxy").
		withAnnotation(append(slices.Clip(items), b.module(listEnd212))...)
}

func (b *builder) hashMap212(entries []pair) javaser.Node {
	items := []javaser.Node{&javaser.Block{Data: binary.BigEndian.AppendUint32(nil, uint32(len(entries)))}}
	for _, e := range entries {
		items = append(items, e.key, e.value)
	}
	return b.object("scala.collection.immutable.HashMap$SerializationProxy").withAnnotation(items...)
}

const (
	executorStateClass = "org.apache.spark.deploy.ExecutorState$"
	driverStateClass   = "org.apache.spark.deploy.master.DriverState$"
)

// enumTemplates holds the graphs of Scala 2.12 enumerations. Serializing one value includes the entire enumeration: all
// values, the value table and, for ExecutorState, the list of final states. The nodes are immutable and shared by all
// messages of a wire version.
type enumTemplates struct {
	executor [executorStates]javaser.Node
	driver   [driverStates]javaser.Node
	ints     [driverStates]javaser.Node // the tables' boxed keys, which a JVM shares with equal small integers
	listEnd  javaser.Node
}

// integer returns the tables' boxed instance of v, or nil if they have none.
func (t *enumTemplates) integer(v int32) javaser.Node {
	if v < 0 || int(v) >= len(t.ints) {
		return nil
	}
	return t.ints[v]
}

// tableOrder212 is the iteration order of the keys 0 to 7 in a Scala 2.12 mutable.HashMap with 16 buckets and seed 4.
var tableOrder212 = [...]int32{2, 5, 4, 7, 1, 3, 6, 0}

// newEnumTemplates builds the enumerations of a wire version. For Scala 2.13, which uses module proxies, all are nil.
func newEnumTemplates(cat *catalogue) enumTemplates {
	var t enumTemplates
	if cat.version.Scala213() {
		return t
	}
	b := &builder{cat: cat, message: "enumeration"}
	var ints [driverStates]javaser.Node
	for i := range ints {
		ints[i] = b.object("java.lang.Integer").i32("value", int32(i)).node()
	}
	end := b.module(listEnd212)
	executors := b.enum212(executorStateClass, executorStateNames[:], ints[:])
	copy(t.executor[:], executors.values)
	finished := make([]javaser.Node, 0, 4)
	for _, s := range []ExecutorState{ExecutorKilled, ExecutorFailed, ExecutorLost, ExecutorExited} {
		finished = append(finished, t.executor[s])
	}
	executors.object.ref("finishedStates", b.list212(finished))
	copy(t.driver[:], b.enum212(driverStateClass, driverStateNames[:], ints[:]).values)
	t.ints = ints
	t.listEnd = end
	if b.err != nil {
		panic(b.err)
	}
	return t
}

type enum212 struct {
	object fields
	values []javaser.Node
}

func (b *builder) enum212(class string, names []string, ints []javaser.Node) enum212 {
	e := enum212{object: b.object(class), values: make([]javaser.Node, len(names))}
	count := int32(len(names))
	for i, name := range names {
		e.values[i] = b.object("scala.Enumeration$Val").ref("$outer", e.object.node()).
			ref("scala$Enumeration$$outerEnum", e.object.node()).i32("i", int32(i)).node()
		e.object.ref(name, e.values[i])
	}
	var entries []javaser.Node
	for _, i := range tableOrder212 {
		if i < count {
			entries = append(entries, ints[i], e.values[i])
		}
	}
	e.object.i32("nextId", count).i32("scala$Enumeration$$topId", count).
		ref("nmap", b.mutableHashMap212(nil)).ref("scala$Enumeration$$vmap", b.mutableHashMap212(entries))
	return e
}

// mutableHashMap212 builds a mutable.HashMap from alternating keys and values. Its header holds the load factor (750 of
// 1000), the size, the seed (4 for the initial 16 buckets) and a zero byte for "no size map".
func (b *builder) mutableHashMap212(entries []javaser.Node) javaser.Node {
	head := binary.BigEndian.AppendUint32(nil, 750)
	head = binary.BigEndian.AppendUint32(head, uint32(len(entries)/2))
	head = append(binary.BigEndian.AppendUint32(head, 4), 0)
	return b.object("scala.collection.mutable.HashMap").
		withAnnotation(slices.Insert(entries, 0, javaser.Node(&javaser.Block{Data: head}))...)
}

func (b *builder) executorState(s ExecutorState) javaser.Node {
	if s >= executorStates {
		b.fail("invalid state " + s.String())
		return nil
	}
	if n := b.cat.enums.executor[s]; n != nil {
		return n
	}
	return b.enumValue213(executorStateClass, int32(s))
}

func (b *builder) driverState(s DriverState) javaser.Node {
	if s >= driverStates {
		b.fail("invalid state " + s.String())
		return nil
	}
	if n := b.cat.enums.driver[s]; n != nil {
		return n
	}
	return b.enumValue213(driverStateClass, int32(s))
}
