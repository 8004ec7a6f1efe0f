package sparkmsg

import "raftmaster/transport/spark/javaser"

// builder builds the object graph of one message for one wire version. It keeps only the first error.
type builder struct {
	cat       *catalogue
	message   string
	modules   map[string]javaser.Node // Scala objects used so far, of which a JVM has one instance each
	ints      map[int32]javaser.Node  // boxed integers that a JVM caches
	emptyList javaser.Node            // the serialized form of Nil
	err       error
}

func (b *builder) fail(reason string) {
	if b.err == nil {
		b.err = encodeError(b.message, b.cat.version, reason)
	}
}

// fields sets the fields of one new object.
type fields struct {
	b *builder
	o *javaser.Object
}

// object returns a new object of the named class.
func (b *builder) object(class string) fields {
	c := b.cat.classes[class]
	if c == nil {
		b.fail("no class " + class)
		return fields{b: b}
	}
	return fields{b: b, o: javaser.New(c)}
}

// node returns the object, or nil after an error.
func (f fields) node() javaser.Node {
	if f.o == nil {
		return nil
	}
	return f.o
}

func (f fields) set(name string, v javaser.Value) fields {
	if f.o != nil && !f.o.Set(name, v) {
		f.b.fail(f.o.Class.Name + " has no field " + name)
	}
	return f
}

func (f fields) ref(name string, n javaser.Node) fields { return f.set(name, javaser.Value{Ref: n}) }
func (f fields) str(name, s string) fields              { return f.set(name, javaser.Str(s)) }
func (f fields) i32(name string, v int32) fields        { return f.set(name, javaser.Int(v)) }

// has reports whether the wire version has the field.
func (f fields) has(name string) bool { return f.o != nil && record{o: f.o}.has(name) }

func text(s string) javaser.Node { return &javaser.String{Value: s} }

func texts(list []string) []javaser.Node {
	out := make([]javaser.Node, len(list))
	for i, s := range list {
		out[i] = text(s)
	}
	return out
}

// integer boxes v. A JVM has one Integer for each value from -128 to 127.
func (b *builder) integer(v int32) javaser.Node {
	if n := b.cat.enums.integer(v); n != nil {
		return n
	}
	if n := b.ints[v]; n != nil {
		return n
	}
	n := b.object("java.lang.Integer").i32("value", v).node()
	if v >= -128 && v <= 127 {
		if b.ints == nil {
			b.ints = make(map[int32]javaser.Node)
		}
		b.ints[v] = n
	}
	return n
}

func (b *builder) none() javaser.Node { return b.module("scala.None$") }

func (b *builder) some(n javaser.Node) javaser.Node {
	return b.object("scala.Some").ref("value", n).node()
}

// buildOption builds an Option, which is None if p is nil.
func buildOption[T any](b *builder, p *T, build func(T) javaser.Node) javaser.Node {
	if p == nil {
		return b.none()
	}
	return b.some(build(*p))
}

func (b *builder) array(class string, items []javaser.Node) *javaser.Array {
	return &javaser.Array{Class: b.cat.classes[class], Refs: items}
}

func (b *builder) stringArray(list []string) javaser.Node {
	return b.array("[Ljava.lang.String;", texts(list))
}

func (b *builder) address(a Address) javaser.Node {
	return b.object("org.apache.spark.rpc.RpcAddress").i32("port", a.Port).str("host", a.Host).node()
}

// endpointRefAt builds a reference that reuses the string instance host if its address has the same host.
func (b *builder) endpointRefAt(r EndpointRef, host *javaser.String) javaser.Node {
	n := b.endpointRef(r)
	if o, ok := n.(*javaser.Object); ok && r.Address != nil && r.Address.Host == host.Value {
		endpoint := field(o, "endpointAddress").Ref.(*javaser.Object)
		field(endpoint, "rpcAddress").Ref.(*javaser.Object).Set("host", javaser.Ref(host))
	}
	return n
}

// endpointRef builds a reference with Spark's default ask timeout. The retry fields of wire version A stay 0, which
// Spark accepts.
func (b *builder) endpointRef(r EndpointRef) javaser.Node {
	unit := &javaser.Enum{Class: b.cat.classes["java.util.concurrent.TimeUnit"],
		Name: &javaser.String{Value: "SECONDS"}}
	duration := b.object("scala.concurrent.duration.FiniteDuration").set("length", javaser.Long(120)).ref("unit", unit)
	timeout := b.object("org.apache.spark.rpc.RpcTimeout").
		ref("duration", duration.node()).str("timeoutProp", "spark.rpc.askTimeout")
	endpoint := b.object("org.apache.spark.rpc.RpcEndpointAddress").str("name", r.Name).str("toString", r.URI())
	if r.Address != nil {
		endpoint.ref("rpcAddress", b.address(*r.Address))
	}
	return b.object("org.apache.spark.rpc.netty.NettyRpcEndpointRef").
		ref("defaultAskTimeout", timeout.node()).ref("endpointAddress", endpoint.node()).node()
}

// resources builds a Map[String, ResourceInformation]. keyOf chooses the string instance for each key; if it is nil or
// returns nil, a new instance is used. This matters only for matching Spark's bytes.
func (b *builder) resources(list []ResourceInformation, keyOf func(name *javaser.String) javaser.Node) javaser.Node {
	entries := make([]pair, len(list))
	for i, r := range list {
		name := &javaser.String{Value: r.Name}
		var key javaser.Node
		if keyOf != nil {
			key = keyOf(name)
		}
		if key == nil {
			key = text(r.Name)
		}
		entries[i] = pair{key, b.object("org.apache.spark.resource.ResourceInformation").
			ref("addresses", b.stringArray(r.Addresses)).ref("name", name).node()}
	}
	return b.mapOf(entries)
}

// keyIsName uses the same instance for key and name, as a worker does for its own resources.
func keyIsName(name *javaser.String) javaser.Node { return name }

// keysOf returns a keyOf function that reuses the resourceName instances of a description's resource requests, as
// Spark's master does.
func keysOf(requests []javaser.Node) func(*javaser.String) javaser.Node {
	return func(name *javaser.String) javaser.Node {
		for _, n := range requests {
			o, ok := n.(*javaser.Object)
			if !ok {
				continue
			}
			if s, ok := field(o, "resourceName").Ref.(*javaser.String); ok && s.Value == name.Value {
				return s
			}
		}
		return nil
	}
}

// exception returns the throwable's original graph, or builds a java.lang.Exception without a stack trace.
func (b *builder) exception(e Exception) javaser.Node {
	if e.Graph != nil {
		return e.Graph
	}
	f := b.object("java.lang.Exception")
	if e.Message != "" {
		f.str("detailMessage", e.Message)
	}
	// A throwable without a cause refers to itself (Throwable.cause).
	return f.ref("cause", f.node()).ref("stackTrace", b.array("[Ljava.lang.StackTraceElement;", nil)).
		ref("suppressedExceptions", b.object("java.util.Collections$EmptyList").node()).node()
}

// adopt makes the builder reuse the Scala objects in a received graph, because in Spark's master they would be the same
// instances.
func (b *builder) adopt(graph *javaser.Object) {
	if graph == nil {
		return
	}
	seen := make(map[javaser.Node]bool, 64)
	var walk func(n javaser.Node)
	walk = func(n javaser.Node) {
		switch n := n.(type) {
		case *javaser.Object:
			if seen[n] {
				return
			}
			seen[n] = true
			if name := moduleName(n); adoptable[name] && b.modules[name] == nil {
				b.setModule(name, n)
			}
			for _, v := range n.Fields {
				walk(v.Ref)
			}
			for _, a := range n.Annotations {
				for _, item := range a.Items {
					walk(item)
				}
			}
		case *javaser.Array:
			if len(n.Refs) == 0 || seen[n] {
				return
			}
			seen[n] = true
			for _, item := range n.Refs {
				walk(item)
			}
		}
	}
	walk(graph)
}

// adoptable lists the Scala objects that can occur both in a payload and in the message around it.
var adoptable = map[string]bool{"scala.None$": true, "scala.collection.immutable.Map$EmptyMap$": true}

func (b *builder) setModule(name string, n javaser.Node) {
	if b.modules == nil {
		b.modules = make(map[string]javaser.Node, 4)
	}
	b.modules[name] = n
}

// module returns the serialized form of a Scala object.
func (b *builder) module(name string) javaser.Node {
	if n := b.modules[name]; n != nil {
		return n
	}
	var n javaser.Node
	if b.cat.version.Scala213() {
		n = b.moduleProxy213(name)
	} else {
		n = b.module212(name)
	}
	b.setModule(name, n)
	return n
}

// list builds a List.
func (b *builder) list(items []javaser.Node) javaser.Node {
	if len(items) == 0 && b.emptyList != nil {
		return b.emptyList
	}
	var n javaser.Node
	if b.cat.version.Scala213() {
		n = b.list213(items)
	} else {
		n = b.list212(items)
	}
	if len(items) == 0 {
		b.emptyList = n
	}
	return n
}

func (b *builder) strings(list []string) javaser.Node { return b.list(texts(list)) }

// mapOf builds an immutable map with entries in the given order: a specialized class up to four, else a HashMap.
func (b *builder) mapOf(entries []pair) javaser.Node {
	n := len(entries)
	switch {
	case n == 0:
		return b.module("scala.collection.immutable.Map$EmptyMap$")
	case n <= 4:
		f := b.object("scala.collection.immutable.Map$Map" + string(rune('0'+n)))
		if f.o == nil {
			return nil
		}
		for i, e := range entries { // key1..keyN sort before value1..valueN
			f.o.Fields[i].Ref, f.o.Fields[n+i].Ref = e.key, e.value
		}
		return f.o
	case b.cat.version.Scala213():
		return b.hashMap213(entries)
	}
	return b.hashMap212(entries)
}
