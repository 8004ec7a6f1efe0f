package sparkmsg

import (
	"fmt"
	"slices"

	"raftmaster/transport/spark/javaser"
)

// record reads the fields of one object. After the first error, all reads return zero values.
type record struct {
	o  *javaser.Object
	st *readState
}

// readState is shared by all records of one message.
type readState struct {
	err error // the first error
	// left and text are the remaining budgets of collection elements and string bytes. They are needed because a short
	// stream can refer to the same collection or string many times.
	left, text int
}

const (
	// maxText bounds the total bytes of a message's strings, counting each reference to a string.
	maxText = 16 << 20
	// fewFields is the number of fields that cost one element of the budget. Reading a field searches all fields of its
	// object, so wide objects cost more.
	fewFields = 16
)

func newRecord(o *javaser.Object) record {
	return record{o: o, st: &readState{left: maxElements, text: maxText}}
}

func (r record) fail(field, reason string) {
	if r.st.err == nil {
		r.st.err = fmt.Errorf("sparkmsg: %s.%s: %s", r.o.Class.Name, field, reason)
	}
}

// mustBe fails unless the object has exactly this class.
func (r record) mustBe(class string) {
	if r.o.Class.Name != class {
		r.fail("class", "is not "+class)
	}
}

// spend charges n elements to the budget and reports whether reading may continue.
func (r record) spend(field string, n int) bool {
	r.st.left -= n
	if r.st.left < 0 {
		r.fail(field, "exceeds the element limit of a message")
	}
	return r.st.err == nil
}

func (r record) value(field string, types ...byte) javaser.Value {
	if r.st.err != nil {
		return javaser.Value{}
	}
	v, typ, ok := r.o.Get(field)
	if !ok {
		r.fail(field, "is missing")
		return javaser.Value{}
	}
	if !slices.Contains(types, typ) {
		r.fail(field, "has an unexpected type")
		return javaser.Value{}
	}
	return v
}

// has reports whether the class declares the field. Some fields exist only in some wire versions.
func (r record) has(field string) bool {
	_, _, ok := r.o.Get(field)
	return ok
}

func (r record) i32(field string) int32 { return r.value(field, 'I').Int() }

func (r record) node(field string) javaser.Node { return r.value(field, 'L', '[').Ref }

// asString returns the value of a string node, or "" for null.
func (r record) asString(field string, n javaser.Node) string {
	switch n := n.(type) {
	case nil:
	case *javaser.String:
		r.st.text -= len(n.Value)
		if r.st.text < 0 {
			r.fail(field, "exceeds the text limit of a message")
		}
		if r.st.err == nil {
			return n.Value
		}
	default:
		r.fail(field, "is not a string")
	}
	return ""
}

func (r record) str(field string) string { return r.asString(field, r.node(field)) }

// asObject returns a record for an object node. It returns false for null, which is an error unless nullable is set.
func (r record) asObject(field string, n javaser.Node, nullable bool) (record, bool) {
	switch n := n.(type) {
	case nil:
		if !nullable {
			r.fail(field, "is null")
		}
	case *javaser.Object:
		return record{o: n, st: r.st}, r.spend(field, n.Class.Slots()/fewFields)
	default:
		r.fail(field, "is not an object")
	}
	return record{}, false
}

func (r record) object(field string) (record, bool) { return r.asObject(field, r.node(field), false) }

// integer reads a java.lang.Integer.
func (r record) integer(field string, n javaser.Node) int32 {
	o, ok := r.asObject(field, n, false)
	if !ok {
		return 0
	}
	if o.o.Class.Name != "java.lang.Integer" {
		r.fail(field, "is not an Integer")
		return 0
	}
	return o.i32("value")
}

// option reads a scala.Option; ok is false for None.
func (r record) option(field string) (n javaser.Node, ok bool) {
	n = r.node(field)
	if moduleName(n) == "scala.None$" {
		return nil, false
	}
	o, isObject := r.asObject(field, n, false)
	if !isObject {
		return nil, false
	}
	if o.o.Class.Name != "scala.Some" {
		r.fail(field, "is not an Option")
		return nil, false
	}
	return o.node("value"), true
}

// readOption reads an Option whose value read converts. It returns nil for None.
func readOption[T any](r record, field string, read func(string, javaser.Node) T) *T {
	if n, ok := r.option(field); ok {
		return new(read(field, n))
	}
	return nil
}

// address reads an RpcAddress. It returns nil for null.
func (r record) address(field string) *Address {
	o, ok := r.asObject(field, r.node(field), true)
	if !ok {
		return nil
	}
	return &Address{Host: o.str("host"), Port: o.i32("port")}
}

// required returns *p, the value of a field that must not be null.
func required[T any](r record, field string, p *T) (zero T) {
	if p == nil {
		r.fail(field, "is null")
		return zero
	}
	return *p
}

// optRef reads an endpoint reference. It returns nil for null.
func (r record) optRef(field string) *EndpointRef {
	o, ok := r.asObject(field, r.node(field), true)
	if !ok {
		return nil
	}
	o, ok = o.object("endpointAddress")
	if !ok {
		return nil
	}
	return &EndpointRef{Name: o.str("name"), Address: o.address("rpcAddress")}
}

// seq reads a Scala sequence of any known class.
func (r record) seq(field string) []javaser.Node {
	items, reason := readSeq(r.node(field))
	if reason != "" {
		r.fail(field, reason)
	}
	if !r.spend(field, len(items)) {
		return nil
	}
	return items
}

func (r record) strings(field string) []string { return r.asStrings(field, r.seq(field)) }

func (r record) asStrings(field string, items []javaser.Node) []string {
	if len(items) == 0 {
		return nil
	}
	out := make([]string, len(items))
	for i, n := range items {
		out[i] = r.asString(field, n)
	}
	return out
}

// array reads an Array of strings or objects.
func (r record) array(field string) []javaser.Node {
	list, ok := r.node(field).(*javaser.Array)
	if !ok || len(list.Raw) > 0 {
		r.fail(field, "is not an array of references")
	} else if r.spend(field, len(list.Refs)) {
		return list.Refs
	}
	return nil
}

// stringArray reads an Array[String].
func (r record) stringArray(field string) []string { return r.asStrings(field, r.array(field)) }

// pairs reads a Scala map of any known class, in wire order.
func (r record) pairs(field string) []pair {
	entries, reason := readMap(r.node(field))
	if reason != "" {
		r.fail(field, reason)
	}
	if !r.spend(field, len(entries)) {
		return nil
	}
	return entries
}

// resources reads a Map[String, ResourceInformation].
func (r record) resources(field string) []ResourceInformation {
	entries := r.pairs(field)
	if len(entries) == 0 {
		return nil
	}
	out := make([]ResourceInformation, 0, len(entries))
	for _, e := range entries {
		o, ok := r.asObject(field, e.value, false)
		if !ok {
			return nil
		}
		info := ResourceInformation{Name: o.str("name"), Addresses: o.stringArray("addresses")}
		if key := r.asString(field, e.key); key != info.Name {
			r.fail(field, "has a key that differs from its resource's name")
		}
		out = append(out, info)
	}
	return out
}

// enumValue reads the ordinal, which must be below count, of a Scala Enumeration value.
func (r record) enumValue(field string, n javaser.Node, enum string, count int32) uint8 {
	v, ok := r.asObject(field, n, false)
	if !ok {
		return 0
	}
	if v.o.Class.Name != "scala.Enumeration$Val" {
		r.fail(field, "is not an Enumeration value")
		return 0
	}
	if moduleName(v.node("$outer")) != enum {
		r.fail(field, "is a value of another Enumeration")
	}
	i := v.i32("i")
	if i < 0 || i >= count {
		r.fail(field, "is not a known value")
		return 0
	}
	return uint8(i)
}

func (r record) driverState(field string, n javaser.Node) DriverState {
	return DriverState(r.enumValue(field, n, driverStateClass, int32(driverStates)))
}

// exception reads an Option[Exception].
func (r record) exception(field string) *Exception {
	n, ok := r.option(field)
	if !ok {
		return nil
	}
	o, ok := r.asObject(field, n, true) // Some(null) is no exception
	if !ok {
		return nil
	}
	return o.throwable()
}

func (r record) throwable() *Exception {
	return &Exception{Class: r.o.Class.Name, Message: throwableMessage(r.o, r.str("detailMessage")), Graph: r.o}
}

// throwableMessage emulates getMessage. java.nio.file.FileSystemException overrides it to add the file name, which
// matters because workers report that exception when a driver's jar is missing.
func throwableMessage(o *javaser.Object, detail string) string {
	if !extends(o.Class, "java.nio.file.FileSystemException") {
		return detail
	}
	text := stringOf(field(o, "file").Ref)
	if other := field(o, "other").Ref; other != nil {
		text += " -> " + stringOf(other)
	}
	switch {
	case text == "":
		return detail
	case detail == "":
		return text
	}
	return text + ": " + detail
}

func extends(c *javaser.Class, name string) bool {
	for ; c != nil; c = c.Super {
		if c.Name == name {
			return true
		}
	}
	return false
}

// stringOf returns the value of a string node, or "" for any other node.
func stringOf(n javaser.Node) string {
	if s, ok := n.(*javaser.String); ok {
		return s.Value
	}
	return ""
}
