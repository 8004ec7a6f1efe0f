package javaser_test

import (
	"bytes"
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/javaser"
)

func stream(body ...string) []byte { return []byte("\xAC\xED\x00\x05" + strings.Join(body, "")) }

// desc returns the descriptor of a serializable class without a superclass. fields holds their count and content.
func desc(name, fields string) string {
	return "r\x00" + string(rune(len(name))) + name + "\x00\x00\x00\x00\x00\x00\x00\x01\x02" + fields + "xp"
}

// objectA starts an object of a new class A, up to the descriptor's flags.
const objectA = "sr\x00\x01A\x00\x00\x00\x00\x00\x00\x00\x01"

func TestMalformedStreamsGiveTypedErrors(t *testing.T) {
	one := desc("A", "\x00\x01L\x00\x01ft\x00\x01L") // class A with one reference field f
	prims := desc("A", "\x00\x01Z\x00\x01f")
	for name, tt := range map[string]struct {
		in    []byte
		cause error
	}{
		"empty":                     {nil, javaser.ErrTruncated},
		"no header":                 {[]byte("GET / HTTP"), javaser.ErrHeader},
		"version 6":                 {[]byte("\xAC\xED\x00\x06p"), javaser.ErrHeader},
		"no object":                 {stream(), javaser.ErrTruncated},
		"two objects":               {stream("pp"), javaser.ErrTrailing},
		"reset":                     {stream("y"), javaser.ErrUnsupported},
		"exception":                 {stream("{"), javaser.ErrUnsupported},
		"proxy class":               {stream("s}"), javaser.ErrUnsupported},
		"descriptor as object":      {stream(desc("A", "\x00\x00")), javaser.ErrUnsupported},
		"block at top level":        {stream("w\x01x"), javaser.ErrUnsupported},
		"unknown handle":            {stream("q\x00\x7e\x00\x00"), javaser.ErrMalformed},
		"negative handle":           {stream("q\xff\xff\xff\xff"), javaser.ErrMalformed},
		"object without class":      {stream("sp"), javaser.ErrMalformed},
		"class of null":             {stream("vp"), javaser.ErrMalformed},
		"superclass of itself":      {stream(objectA, "\x02\x00\x00xq\x00\x7e\x00\x00"), javaser.ErrMalformed},
		"class reference to object": {stream("s", one, "sq\x00\x7e\x00\x02p"), javaser.ErrMalformed},
		"object reference to class": {stream("s", one, "q\x00\x7e\x00\x00"), javaser.ErrMalformed},
		"class without name": {stream("sr\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01\x02\x00\x00xp"),
			javaser.ErrMalformed},
		"field type":        {stream("s", desc("A", "\x00\x01Q\x00\x01f")), javaser.ErrMalformed},
		"signature is null": {stream("s", desc("A", "\x00\x01L\x00\x01fp")), javaser.ErrMalformed},
		"annotated class": {stream(objectA, "\x02\x00\x00tx"),
			javaser.ErrUnsupported},
		"boolean of two":           {stream("s", prims, "\x02"), javaser.ErrMalformed},
		"enum without flag":        {stream("~", desc("A", "\x00\x00"), "t\x00\x01X"), javaser.ErrMalformed},
		"array of negative length": {stream("u", desc("[I", "\x00\x00"), "\xff\xff\xff\xff"), javaser.ErrMalformed},
		"array of huge length":     {stream("u", desc("[I", "\x00\x00"), "\x7f\xff\xff\xff"), javaser.ErrTruncated},
		"references of huge length": {stream("u", desc("[LA;", "\x00\x00"), "\x7f\xff\xff\xff"),
			javaser.ErrTruncated},
		"array of no type":           {stream("u", desc("[", "\x00\x00"), "\x00\x00\x00\x00"), javaser.ErrMalformed},
		"array of odd type":          {stream("u", desc("[Q", "\x00\x00"), "\x00\x00\x00\x00"), javaser.ErrMalformed},
		"object as array":            {stream("u", desc("A", "\x00\x00"), "\x00\x00\x00\x00"), javaser.ErrMalformed},
		"array as object":            {stream("s", desc("[I", "\x00\x00")), javaser.ErrMalformed},
		"string beyond the end":      {stream("t\xff\xffx"), javaser.ErrTruncated},
		"long string beyond the end": {stream("|\xff\xff\xff\xff\xff\xff\xff\xffx"), javaser.ErrTruncated},
		"string not modified UTF-8":  {stream("t\x00\x02\xC3\x28"), javaser.ErrMalformed},
		"negative block":             {stream(objectA, "\x03\x00\x00xpz\xff\xff\xff\xff"), javaser.ErrMalformed},
		"block beyond the end": {stream(objectA, "\x03\x00\x00xpw\x09x"),
			javaser.ErrTruncated},
		"externalizable without data": {stream(objectA, "\x04\x00\x00xp"),
			javaser.ErrUnsupported},
		"not serializable": {stream("sr\x00\x01A\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00xp"),
			javaser.ErrMalformed},
		"too many fields":     {stream("s", desc("A", "\xff\xff")), javaser.ErrLimit},
		"class name too long": {stream("sr\xff\xff" + strings.Repeat("A", 1<<16)), javaser.ErrLimit},
	} {
		_, err := javaser.Decode(tt.in, javaser.Limits{}, nil)
		var e *javaser.Error
		require.ErrorAs(t, err, &e, name)
		assert.ErrorIs(t, err, tt.cause, name)
		require.GreaterOrEqual(t, e.Offset, 0, name)
		assert.LessOrEqual(t, e.Offset, len(tt.in), name)
	}
}

func TestErrorsNameTheClassAndNothingElse(t *testing.T) {
	for file, s := range capturedStreams(t) {
		for _, n := range []int{len(s) / 4, len(s) / 2, len(s) - 1} {
			_, err := javaser.Decode(s[:n], javaser.Limits{}, nil)
			require.ErrorIs(t, err, javaser.ErrTruncated, "%s cut at %d", file, n)
			text := err.Error()
			assert.NotContains(t, text, "127.0.0.1", "%s cut at %d", file, n)
			assert.LessOrEqual(t, len(text), 200, "%s cut at %d", file, n)
		}
	}
	in := stream("s", desc("org.example.Holder", "\x00\x01L\x00\x01ft\x00\x01L"), "t\xff\xffsecret")
	_, err := javaser.Decode(in, javaser.Limits{}, nil)
	var e *javaser.Error
	require.ErrorAs(t, err, &e)
	assert.Equal(t, "org.example.Holder", e.Class)
	assert.NotContains(t, err.Error(), "secret")
}

func TestTruncationAnywhereIsAnError(t *testing.T) {
	for file, s := range capturedStreams(t) {
		if !strings.Contains(file, "Heartbeat") && !strings.Contains(file, "DriverStatusResponse-4") {
			continue
		}
		for n := range s {
			_, err := javaser.Decode(s[:n], javaser.Limits{}, nil)
			require.Error(t, err, "%s cut at %d was accepted", file, n)
		}
	}
}

// chain returns a linked list of n objects.
func chain(n int) javaser.Node {
	c := javaser.NewClass("Link", 1, javaser.FlagSerializable,
		[]javaser.Field{{Type: 'L', Name: "next", Signature: &javaser.String{Value: "LLink;"}}}, nil)
	var node javaser.Node
	for range n {
		o := javaser.New(c)
		o.Fields[0].Ref = node
		node = o
	}
	return node
}

func TestDepthIsLimitedBothWays(t *testing.T) {
	deep, err := javaser.Encode(chain(1000), javaser.Limits{Depth: 2000})
	require.NoError(t, err)
	_, err = javaser.Decode(deep, javaser.Limits{}, nil)
	assert.ErrorIs(t, err, javaser.ErrLimit, "decoding")
	_, err = javaser.Encode(chain(1000), javaser.Limits{})
	assert.ErrorIs(t, err, javaser.ErrLimit, "encoding")
	_, err = javaser.Encode(chain(javaser.DefaultDepth-1), javaser.Limits{})
	assert.NoError(t, err, "encoding at the limit")
}

func TestHandlesValuesAndBytesAreLimited(t *testing.T) {
	objects := javaser.NewClass("[Ljava.lang.Object;", 1, javaser.FlagSerializable, nil, nil)
	strs := &javaser.Array{Class: objects}
	for range 100 {
		strs.Refs = append(strs.Refs, &javaser.String{Value: "x"})
	}
	full, err := javaser.Encode(strs, javaser.Limits{})
	require.NoError(t, err)
	for name, lim := range map[string]javaser.Limits{
		"handles": {Handles: 50}, "values": {Values: 99}, "bytes": {Bytes: 200},
	} {
		_, err := javaser.Decode(full, lim, nil)
		assert.ErrorIs(t, err, javaser.ErrLimit, "decoding, %s", name)
		if _, err := javaser.Encode(strs, lim); name != "values" {
			assert.ErrorIs(t, err, javaser.ErrLimit, "encoding, %s", name)
		}
	}
	_, err = javaser.Decode(full, javaser.Limits{Handles: 102, Values: 100, Bytes: len(full)}, nil)
	assert.NoError(t, err, "at the limits")
}

func TestCyclesKeepTheirIdentity(t *testing.T) {
	o := chain(2).(*javaser.Object)
	o.Fields[0].Ref.(*javaser.Object).Fields[0].Ref = o
	s, err := javaser.Encode(o, javaser.Limits{})
	require.NoError(t, err)
	g, err := javaser.Decode(s, javaser.Limits{}, nil)
	require.NoError(t, err)
	root := g.Root.(*javaser.Object)
	assert.Same(t, root, root.Fields[0].Ref.(*javaser.Object).Fields[0].Ref, "the cycle was not preserved")
	back, err := javaser.Encode(root, javaser.Limits{})
	require.NoError(t, err)
	assert.Equal(t, s, back)
}

// everything returns an object with a field of every type.
func everything() *javaser.Object {
	sig := &javaser.String{Value: "Ljava/lang/Object;"}
	super := javaser.NewClass("Super", 5, javaser.FlagSerializable|javaser.FlagWriteMethod,
		[]javaser.Field{{Type: 'I', Name: "i"}}, nil)
	c := javaser.NewClass("All", -1, javaser.FlagSerializable|javaser.FlagWriteMethod, []javaser.Field{
		{Type: 'B', Name: "b"}, {Type: 'C', Name: "c"}, {Type: 'D', Name: "d"}, {Type: 'F', Name: "f"},
		{Type: 'J', Name: "j"},
		{Type: 'S', Name: "s"}, {Type: 'Z', Name: "z"}, {Type: 'L', Name: "o", Signature: sig},
		{Type: 'L', Name: "p", Signature: sig},
	}, super)
	enum := javaser.NewClass("Color", 0, javaser.FlagSerializable|javaser.FlagEnum, nil, nil)
	longs := javaser.NewClass("[J", 7, javaser.FlagSerializable, nil, nil)
	ext := javaser.NewClass("Ext", 9, javaser.FlagExternalizable|javaser.FlagBlockData, nil, nil)
	external := &javaser.Object{Class: ext,
		Annotations: []javaser.Annotation{{Class: ext, Items: []javaser.Node{&javaser.Block{Data: []byte("ext")}}}}}
	o := javaser.New(c)
	o.Set("i", javaser.Int(math.MinInt32))
	o.Set("b", javaser.Int(-1))
	o.Set("c", javaser.Value{Bits: 0xFFFF})
	o.Set("d", javaser.Double(-0.5))
	o.Set("f", javaser.Value{Bits: uint64(math.Float32bits(1.5))})
	o.Set("j", javaser.Long(math.MinInt64))
	o.Set("s", javaser.Int(-2))
	o.Set("z", javaser.Bool(true))
	o.Set("o", javaser.Str(strings.Repeat("long \u20ac", 20_000)))
	o.Set("p", javaser.Ref(&javaser.ClassObject{Class: c}))
	o.Annotations = []javaser.Annotation{
		{Class: super, Items: []javaser.Node{&javaser.Block{Data: bytes.Repeat([]byte{7}, 1024)}}},
		{Class: c, Items: []javaser.Node{
			&javaser.Block{Data: []byte{1, 2}}, nil, &javaser.Enum{Class: enum, Name: &javaser.String{Value: "RED"}},
			&javaser.Array{Class: longs, Raw: make([]byte, 16)}, external, external, o,
		}},
	}
	return o
}

func TestEveryKindOfValueSurvives(t *testing.T) {
	o := everything()
	s, err := javaser.Encode(o, javaser.Limits{})
	require.NoError(t, err)
	g, err := javaser.Decode(s, javaser.Limits{}, nil)
	require.NoError(t, err)
	assert.Equal(t, javaser.Node(o), g.Root)
	got := g.Root.(*javaser.Object)
	v, typ, ok := got.Get("j")
	require.True(t, ok, "field j is missing")
	assert.EqualValues(t, 'J', typ)
	assert.EqualValues(t, math.MinInt64, v.Long())
	v, _, _ = got.Get("i")
	assert.EqualValues(t, math.MinInt32, v.Int(), "i of the superclass")
	v, _, _ = got.Get("d")
	assert.Equal(t, -0.5, v.Double())
	v, _, _ = got.Get("z")
	assert.True(t, v.Bool(), "field z")
	_, _, ok = got.Get("nothing")
	require.False(t, ok, "Get succeeded for an unknown field")
	assert.False(t, got.Set("nothing", javaser.Int(1)), "Set succeeded for an unknown field")
	assert.Len(t, got.Annotation("Super"), 1, "annotations")
	assert.Len(t, got.Annotation("All"), 7)
	assert.Nil(t, got.Annotation("Other"))
	ext := got.Annotation("All")[4].(*javaser.Object)
	_, _, ok = ext.Get("x")
	assert.False(t, ok, "an externalizable object has a field")
}

// A decoded payload can be attached to a root with its own copies of descriptors. A JVM would write each only once.
func TestEqualDescriptorsAreWrittenOnce(t *testing.T) {
	a, b := chain(1).(*javaser.Object), chain(1).(*javaser.Object)
	require.NotSame(t, b.Class, a.Class, "test needs two equal descriptors")
	require.True(t, a.Class.Equal(b.Class), "test needs two equal descriptors")
	a.Fields[0].Ref = b
	twice, err := javaser.Encode(a, javaser.Limits{})
	require.NoError(t, err)
	once, err := javaser.Encode(chain(2), javaser.Limits{})
	require.NoError(t, err)
	assert.Equal(t, once, twice)
}

// manyClasses returns an array of objects that cycle through the classes. If copies is set, each object has its own
// copy of the descriptor.
func manyClasses(classes, objects int, copies bool) *javaser.Array {
	descs := make([]*javaser.Class, classes)
	a := &javaser.Array{Class: javaser.NewClass("[Ljava.lang.Object;", 1, javaser.FlagSerializable, nil, nil)}
	for i := range objects {
		c := descs[i%classes]
		if c == nil || copies {
			c = javaser.NewClass(fmt.Sprintf("org.example.Class%04d", i%classes), 1, javaser.FlagSerializable, nil, nil)
			descs[i%classes] = c
		}
		a.Refs = append(a.Refs, javaser.New(c))
	}
	return a
}

// Beyond fewClasses, the encoder finds descriptors through a map.
func TestManyDescriptorsAreWrittenOnce(t *testing.T) {
	const classes, objects = 300, 900
	want, err := javaser.Encode(manyClasses(classes, objects, false), javaser.Limits{})
	require.NoError(t, err)
	got, err := javaser.Encode(manyClasses(classes, objects, true), javaser.Limits{})
	require.NoError(t, err)
	assert.Equal(t, want, got, "copied descriptors")
	g, err := javaser.Decode(want, javaser.Limits{}, nil)
	require.NoError(t, err)
	require.Len(t, g.Classes, classes+1)
	for i, n := range g.Root.(*javaser.Array).Refs {
		got, want := n.(*javaser.Object).Class.Name, fmt.Sprintf("org.example.Class%04d", i%classes)
		require.Equal(t, want, got, "object %d", i)
	}
}

// The worst case for a hostile payload: every object's class is one of a thousand.
func BenchmarkEncodeManyClasses(b *testing.B) {
	root := manyClasses(1000, 80_000, false)
	for b.Loop() {
		if _, err := javaser.Encode(root, javaser.Limits{}); err != nil {
			b.Fatal(err)
		}
	}
}

func TestBrokenGraphsAreNotEncoded(t *testing.T) {
	c := javaser.NewClass("[I", 1, javaser.FlagSerializable, nil, nil)
	short := chain(1).(*javaser.Object)
	short.Fields = nil
	for name, n := range map[string]javaser.Node{
		"block at top level": &javaser.Block{}, "missing fields": short, "object without class": &javaser.Object{},
		"array without class": &javaser.Array{}, "half an int": &javaser.Array{Class: c, Raw: []byte{1}},
		"enum without name": &javaser.Enum{Class: c},
	} {
		_, err := javaser.Encode(n, javaser.Limits{})
		assert.ErrorIs(t, err, javaser.ErrMalformed, name)
	}
}

func TestManyFieldsCostInProportion(t *testing.T) {
	in := stream("u", desc("[LA;", "\x00\x00"), "\x00\x0f\xff\xff", strings.Repeat("p", 1<<20-1))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := javaser.Decode(in, javaser.Limits{Values: 200_000}, nil)
	runtime.ReadMemStats(&after)
	assert.ErrorIs(t, err, javaser.ErrLimit)
	assert.LessOrEqual(t, after.TotalAlloc-before.TotalAlloc, uint64(64<<10),
		"bytes allocated before the limit was enforced")
}

func FuzzDecode(f *testing.F) {
	for _, s := range capturedStreams(f) {
		f.Add(s)
	}
	if s, err := javaser.Encode(everything(), javaser.Limits{}); err == nil {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s []byte) {
		g, err := javaser.Decode(s, javaser.Limits{}, nil)
		if err != nil {
			return
		}
		first, err := javaser.Encode(g.Root, javaser.Limits{})
		require.NoError(t, err, "decoded stream cannot be encoded")
		again, err := javaser.Decode(first, javaser.Limits{}, nil)
		require.NoError(t, err, "encoded stream cannot be decoded")
		second, err := javaser.Encode(again.Root, javaser.Limits{})
		require.NoError(t, err)
		require.Equal(t, first, second, "encoding is not stable")
	})
}

// Blocks have no handle, so they need another limit. An empty one takes two bytes on the wire but far more in memory.
func TestBlocksAreLimited(t *testing.T) {
	const blocks = 500_000
	in := stream(objectA, "\x03\x00\x00xp", strings.Repeat("w\x00", blocks), "x")
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := javaser.Decode(in, javaser.Limits{Values: 10_000}, nil)
	runtime.ReadMemStats(&after)
	assert.ErrorIs(t, err, javaser.ErrLimit, "%d blocks", blocks)
	assert.LessOrEqual(t, after.TotalAlloc-before.TotalAlloc, uint64(2<<20),
		"bytes allocated before the limit was enforced")
	_, err = javaser.Decode(in, javaser.Limits{Values: blocks}, nil)
	assert.NoError(t, err, "at the limit")
}
