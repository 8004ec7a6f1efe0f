package sparkmsg

import (
	"encoding/binary"

	"raftmaster/transport/spark/javaser"
)

// This file reads Scala collections. One set of functions handles Scala 2.12 and 2.13, distinguished by class name.

// maxElements bounds the elements of a message, and the length of any collection that declares its own length.
const maxElements = 100_000

// pair is one entry of a map.
type pair struct{ key, value javaser.Node }

func values(entries []pair) []javaser.Node {
	out := make([]javaser.Node, len(entries))
	for i, e := range entries {
		out[i] = e.value
	}
	return out
}

// className returns the Java class of a node, or "" for null and block data.
func className(n javaser.Node) string {
	switch n := n.(type) {
	case *javaser.Object:
		return n.Class.Name
	case *javaser.Array:
		return n.Class.Name
	case *javaser.Enum:
		return n.Class.Name
	case *javaser.String:
		return "java.lang.String"
	case *javaser.ClassObject:
		return "java.lang.Class"
	}
	return ""
}

// moduleName returns the class of a Scala object such as None or Nil: the node's own class in Scala 2.12, the class
// named by a ModuleSerializationProxy in 2.13. It returns "" if n is not an object.
func moduleName(n javaser.Node) string {
	o, ok := n.(*javaser.Object)
	if !ok {
		return ""
	}
	if o.Class.Name != "scala.runtime.ModuleSerializationProxy" {
		return o.Class.Name
	}
	if c, ok := field(o, "moduleClass").Ref.(*javaser.ClassObject); ok && c.Class != nil {
		return c.Class.Name
	}
	return ""
}

func field(o *javaser.Object, name string) javaser.Value {
	v, _, _ := o.Get(name)
	return v
}

// refs returns the elements of a reference array, or nil for any other node.
func refs(n javaser.Node) []javaser.Node {
	if a, ok := n.(*javaser.Array); ok {
		return a.Refs
	}
	return nil
}

// readSeq returns the elements of a sequence, or the reason why it is invalid.
func readSeq(n javaser.Node) (items []javaser.Node, reason string) {
	o, ok := n.(*javaser.Object)
	if !ok {
		return nil, "is not a sequence"
	}
	switch moduleName(o) {
	case "scala.collection.immutable.Nil$":
		return nil, ""
	case "scala.collection.immutable.List$SerializationProxy":
		return untilEnd(o.Annotation(o.Class.Name), "scala.collection.immutable.ListSerializeEnd$")
	case "scala.collection.generic.DefaultSerializationProxy":
		return readProxy(o)
	case "scala.collection.immutable.Vector":
		return readVector212(o)
	case "scala.collection.mutable.ArraySeq":
		return firstOf(field(o, "array").Ref, field(o, "length").Int())
	case "scala.collection.mutable.ArrayBuffer":
		return firstOf(field(o, "array").Ref, field(o, "size0").Int())
	case "scala.collection.mutable.WrappedArray$ofRef", "scala.collection.mutable.ArraySeq$ofRef":
		return refs(field(o, "array").Ref), ""
	case "scala.collection.immutable.ArraySeq$ofRef":
		return refs(field(o, "unsafeArray").Ref), ""
	}
	return nil, "is a sequence of unknown class"
}

// firstOf returns the first count elements of a backing array.
func firstOf(array javaser.Node, count int32) ([]javaser.Node, string) {
	items := refs(array)
	if count < 0 || int(count) > len(items) {
		return nil, "is longer than its array"
	}
	return items[:count], ""
}

func untilEnd(items []javaser.Node, end string) ([]javaser.Node, string) {
	for i, n := range items {
		if moduleName(n) == end {
			if i != len(items)-1 {
				return nil, "has elements after its end marker"
			}
			return items[:i], ""
		}
	}
	return nil, "has no end marker"
}

// readProxy reads Scala 2.13's DefaultSerializationProxy: a count and the elements, or -1, the elements and an end
// marker.
func readProxy(o *javaser.Object) ([]javaser.Node, string) {
	items := o.Annotation(o.Class.Name)
	if len(items) == 0 {
		return nil, "has no count"
	}
	count, ok := block(items[0], 4)
	if !ok {
		return nil, "has no count"
	}
	items = items[1:]
	if n := int32(binary.BigEndian.Uint32(count)); n != -1 {
		if int(n) != len(items) {
			return nil, "does not match its count"
		}
		return items, ""
	}
	return untilEnd(items, "scala.collection.generic.SerializeEnd$")
}

func block(n javaser.Node, size int) ([]byte, bool) {
	b, ok := n.(*javaser.Block)
	if !ok || len(b.Data) != size {
		return nil, false
	}
	return b.Data, true
}

// readVector212 reads a Scala 2.12 Vector, a tree of 32-slot arrays. As in Vector.getElem, the lookup of an element
// starts at a level given by its distance from the focus, because the arrays above that level may be stale.
func readVector212(o *javaser.Object) ([]javaser.Node, string) {
	start := field(o, "startIndex").Int()
	end := field(o, "endIndex").Int()
	focus := field(o, "focus").Int()
	if start < 0 || end < start || end-start > maxElements || focus < 0 {
		return nil, "has invalid bounds"
	}
	var display [6][]javaser.Node
	for i := range display {
		display[i] = refs(field(o, "display"+string(rune('0'+i))).Ref)
	}
	items := make([]javaser.Node, 0, min(int(end-start), 32))
	for i := start; i < end; i++ {
		level := 0
		for i^focus >= 1<<(5*(level+1)) {
			level++
			if level == len(display) {
				return nil, "has invalid bounds"
			}
		}
		node := display[level]
		for ; level > 0; level-- {
			at := int(i>>(5*level)) & 31
			if at >= len(node) {
				return nil, "has missing elements"
			}
			node = refs(node[at])
		}
		if int(i&31) >= len(node) {
			return nil, "has missing elements"
		}
		items = append(items, node[i&31])
	}
	return items, ""
}

// readMap returns the entries of a map in wire order, or the reason why it is invalid.
func readMap(n javaser.Node) (entries []pair, reason string) {
	o, ok := n.(*javaser.Object)
	if !ok {
		return nil, "is not a map"
	}
	switch name := moduleName(o); name {
	case "scala.collection.immutable.Map$EmptyMap$":
		return nil, ""
	case "scala.collection.immutable.Map$Map1", "scala.collection.immutable.Map$Map2",
		"scala.collection.immutable.Map$Map3", "scala.collection.immutable.Map$Map4":
		count := int(name[len(name)-1] - '0')
		if len(o.Fields) != 2*count {
			return nil, "has an unexpected number of entries"
		}
		for i := range count { // key1..keyN sort before value1..valueN
			entries = append(entries, pair{o.Fields[i].Ref, o.Fields[count+i].Ref})
		}
		return entries, ""
	case "scala.collection.immutable.HashMap$SerializationProxy":
		return alternating(o.Annotation(name), 4, 0)
	case "scala.collection.mutable.HashMap":
		return alternating(o.Annotation(name), 13, 4) // load factor, size, seed, whether a size map follows
	case "scala.collection.generic.DefaultSerializationProxy":
		items, reason := readProxy(o)
		if reason != "" {
			return nil, reason
		}
		return tuples(items)
	case "scala.collection.immutable.Map$WithDefault":
		inner := field(o, "underlying").Ref
		if className(inner) == name {
			return nil, "is a map with nested defaults"
		}
		return readMap(inner)
	}
	return nil, "is a map of unknown class"
}

// alternating reads a header block of the given size, with the count at offset at, followed by alternating keys and
// values.
func alternating(items []javaser.Node, size, at int) ([]pair, string) {
	if len(items) == 0 {
		return nil, "has no count"
	}
	head, ok := block(items[0], size)
	if !ok {
		return nil, "has no count"
	}
	items = items[1:]
	count := int32(binary.BigEndian.Uint32(head[at:]))
	if count < 0 || len(items) != 2*int(count) {
		return nil, "does not match its count"
	}
	entries := make([]pair, count)
	for i := range entries {
		entries[i] = pair{items[2*i], items[2*i+1]}
	}
	return entries, ""
}

func tuples(items []javaser.Node) ([]pair, string) {
	entries := make([]pair, 0, len(items))
	for _, n := range items {
		if className(n) != "scala.Tuple2" {
			return nil, "has an entry that is not a pair"
		}
		o := n.(*javaser.Object)
		entries = append(entries, pair{field(o, "_1").Ref, field(o, "_2").Ref})
	}
	return entries, ""
}
