package sparkmsg

import (
	"bytes"
	"encoding/binary"
	"math/rand"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/javaser"
)

func TestUnknownMessageIsNamed(t *testing.T) {
	c := javaser.NewClass("org.example.Alien", 1, javaser.FlagSerializable, nil, nil)
	for class, root := range map[string]javaser.Node{
		"org.example.Alien": javaser.New(c),
		"java.lang.String":  &javaser.String{Value: "secret"},
		"":                  nil,
	} {
		stream, err := javaser.Encode(root, limits)
		require.NoError(t, err)
		_, err = Decode(stream)
		var u *UnknownClassError
		require.ErrorAs(t, err, &u, class)
		assert.Equal(t, class, u.Class)
	}
}

func TestDescriptorOfAnUnknownReleaseIsNamed(t *testing.T) {
	stream := append([]byte(nil), find(t, "worker-to-master-Heartbeat", WireB).stream...)
	const class = "org.apache.spark.rpc.RpcAddress"
	at := strings.Index(string(stream), class+string([]byte{0xec, 0x0a})) // the name and the start of its SUID
	require.GreaterOrEqual(t, at, 0, "no RpcAddress in the recording")
	stream[at+len(class)] ^= 1
	_, err := Decode(stream)
	var i *IncompatibleClassError
	require.ErrorAs(t, err, &i)
	assert.Equal(t, class, i.Class)
}

func TestMixedWireVersionsAreRejected(t *testing.T) {
	b, e := loadCatalogues().of[WireB], loadCatalogues().of[WireE]
	m := javaser.New(b.classes[deployMessages+"Heartbeat"])
	ref := (&builder{cat: e}).endpointRef(EndpointRef{Name: "Worker"})
	m.Set("worker", javaser.Ref(ref))
	stream, err := javaser.Encode(m, limits)
	require.NoError(t, err)
	_, err = Decode(stream)
	var i *IncompatibleClassError
	require.ErrorAs(t, err, &i)
	assert.False(t, i.WireVersions.IsEmpty(), "the error names no wire version")
}

// Java 8's StackTraceElement has fewer fields than the one in the catalogues, but the same serialVersionUID.
func TestExceptionsOfAnOlderJDKPass(t *testing.T) {
	sig := &javaser.String{Value: "Ljava/lang/String;"}
	element := javaser.NewClass("java.lang.StackTraceElement", 0x6109c59a2636dd85,
		javaser.FlagSerializable, []javaser.Field{
			{Type: 'I', Name: "lineNumber"}, {Type: 'L', Name: "declaringClass", Signature: sig},
			{Type: 'L', Name: "fileName", Signature: sig}, {Type: 'L', Name: "methodName", Signature: sig}}, nil)
	b := &builder{cat: loadCatalogues().of[WireB]}
	e := b.exception(Exception{Message: "old"}).(*javaser.Object)
	field(e, "stackTrace").Ref.(*javaser.Array).Refs = []javaser.Node{javaser.New(element)}
	stream, err := Encode(&DriverStateChanged{DriverID: "d", Exception: &Exception{Graph: e}}, WireB)
	require.NoError(t, err)
	d, err := Decode(stream)
	require.NoError(t, err)
	got := d.Msg.(*DriverStateChanged).Exception
	assert.Equal(t, "old", got.Message)
	assert.Equal(t, "java.lang.Exception", got.Class)
	assert.Equal(t, "java.lang.Exception: old", got.Error())
}

// The exception that a worker reports for a missing jar holds the file name outside detailMessage.
func TestFileSystemExceptionMessage(t *testing.T) {
	for _, version := range []WireVersion{WireB, WireE} {
		d, err := Decode(find(t, "worker-to-master-DriverStateChanged-3", version).stream)
		require.NoError(t, err)
		got := d.Msg.(*DriverStateChanged).Exception
		require.NotNil(t, got, version)
		assert.Equal(t, "java.nio.file.NoSuchFileException", got.Class, version)
		assert.Regexp(t, `\.jar$`, got.Message, version)
	}
	sig := &javaser.String{Value: "Ljava/lang/String;"}
	parent := loadCatalogues().of[WireB].classes["java.lang.Exception"]
	class := javaser.NewClass("java.nio.file.FileSystemException", 1, javaser.FlagSerializable, []javaser.Field{
		{Type: 'L', Name: "file", Signature: sig}, {Type: 'L', Name: "other", Signature: sig}}, parent)
	for want, set := range map[string]map[string]string{
		"":            {},
		"why":         {"detailMessage": "why"},
		"a -> b: why": {"detailMessage": "why", "file": "a", "other": "b"},
		"a":           {"file": "a"},
		" -> b":       {"other": "b"},
	} {
		o := javaser.New(class)
		for k, v := range set {
			o.Set(k, javaser.Value{Ref: &javaser.String{Value: v}})
		}
		assert.Equal(t, want, newRecord(o).throwable().Message, "fields %v: message", set)
	}
}

func TestDataAfterTheMessageIsAnError(t *testing.T) {
	stream := append([]byte(nil), find(t, "worker-to-master-Heartbeat", WireB).stream...)
	_, err := Decode(append(stream, 0x70))
	assert.ErrorIs(t, err, javaser.ErrTrailing)
}

func TestDriverWithoutIDAcknowledgesWithNull(t *testing.T) {
	stream, err := Encode(&MasterChangeAcknowledged{}, WireB)
	require.NoError(t, err)
	assert.EqualValues(t, 0x70, stream[len(stream)-1], "an empty ID was not encoded as null")
}

func TestRPCFailureRoundTrip(t *testing.T) {
	for version := WireA; version < wireEnd; version++ {
		stream, err := Encode(&RpcFailure{Message: "Could not find AppClient."}, version)
		require.NoError(t, err)
		d, err := Decode(stream)
		require.NoError(t, err)
		want := &RpcFailure{Class: "java.lang.Exception", Message: "Could not find AppClient."}
		assert.Equal(t, want, d.Msg, version)
	}
}

func TestUnexpectedNullsAreRejected(t *testing.T) {
	for name, cat := range map[string]*catalogue{"2.12": loadCatalogues().of[WireB],
		"2.13": loadCatalogues().of[WireE]} {
		for _, class := range []string{"Heartbeat", "RegisterWorker", "RegisteredWorker", "LaunchExecutor",
			"ExecutorStateChanged",
			"RequestExecutors", "WorkerLatestState", "WorkerSchedulerStateResponse", "RegisterApplication",
			"DriverStatusResponse"} {
			stream, err := javaser.Encode(javaser.New(cat.classes[deployMessages+class]), limits)
			require.NoError(t, err)
			_, err = Decode(stream)
			assert.ErrorContains(t, err, "sparkmsg: "+deployMessages+class+".", name)
		}
	}
}

// stateResponse encodes a WorkerSchedulerStateResponse that refers to one object many times.
func stateResponse(t *testing.T, b *builder, field string, one javaser.Node, times int) []byte {
	t.Helper()
	list := make([]javaser.Node, times)
	for i := range list {
		list[i] = one
	}
	f := b.object(deployMessages+"WorkerSchedulerStateResponse").ref("driverResponses", b.list(nil)).
		ref("execResponses", b.list(nil)).str("id", "w")
	stream, err := javaser.Encode(f.ref(field, b.list(list)).node(), limits)
	require.NoError(t, err)
	require.NoError(t, b.err)
	return stream
}

// A stream of a few kilobytes can refer a thousand times to one long list or string.
func TestRepeatedReferencesDoNotMultiply(t *testing.T) {
	resources := make([]ResourceInformation, 3000)
	for i := range resources {
		resources[i].Name = "r" + strings.Repeat("x", i%7)
	}
	nulls := make([]pair, 20_000)
	for name, c := range map[string]struct {
		reason string
		stream func(b *builder) []byte
	}{
		"resources of drivers": {"element limit", func(b *builder) []byte {
			one := b.object(deployMessages+"WorkerDriverStateResponse").str("driverId", "d").ref("resources",
				b.resources(resources, nil)).node()
			return stateResponse(t, b, "driverResponses", one, 3000)
		}},
		"a map of nulls": {"is null", func(b *builder) []byte {
			desc := b.object("org.apache.spark.deploy.ExecutorDescription").node()
			one := b.object(deployMessages+"WorkerExecutorStateResponse").ref("desc", desc).ref("resources",
				b.hashMap212(nulls)).node()
			return stateResponse(t, b, "execResponses", one, 5000)
		}},
		"a long string": {"text limit", func(b *builder) []byte {
			long := b.object(deployMessages+"WorkerDriverStateResponse").ref("driverId",
				text(strings.Repeat("x", 100_000))).ref("resources", b.mapOf(nil)).node()
			return stateResponse(t, b, "driverResponses", long, 3000)
		}},
		"an object of many fields": {"element limit", func(b *builder) []byte {
			sig := &javaser.String{Value: "Ljava/lang/Object;"}
			fields := make([]javaser.Field, 1000, 1002)
			for i := range fields {
				fields[i] = javaser.Field{Type: 'Z', Name: "field" + strconv.Itoa(i)}
			}
			fields = append(fields, javaser.Field{Type: 'L', Name: "driverId", Signature: sig},
				javaser.Field{Type: 'L', Name: "resources", Signature: sig})
			wide := javaser.New(javaser.NewClass("org.example.Wide", 1, javaser.FlagSerializable, fields, nil))
			wide.Set("driverId", javaser.Str("d"))
			wide.Set("resources", javaser.Ref(b.mapOf(nil)))
			return stateResponse(t, b, "driverResponses", wide, 3000)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			in := c.stream(&builder{cat: loadCatalogues().of[WireB], message: "test"})
			var err error
			used := allocated(func() { _, err = Decode(in) })
			assert.ErrorContains(t, err, "sparkmsg: ")
			assert.ErrorContains(t, err, c.reason)
			assert.LessOrEqual(t, used, uint64(64*len(in)+128*maxElements),
				"a stream of %d bytes allocated %d", len(in), used)
		})
	}
}

// allocated returns the bytes that f allocates.
func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// mutate returns a corrupted copy of b.
func mutate(rng *rand.Rand, b []byte) []byte {
	b = append([]byte(nil), b...)
	for range 1 + rng.Intn(4) {
		at := rng.Intn(len(b))
		switch rng.Intn(5) {
		case 0:
			b[at] ^= 1 << rng.Intn(8)
		case 1:
			b[at] = byte(rng.Intn(256))
		case 2:
			b = b[:at+1]
		case 3: // a length or a handle of four bytes
			if at+4 <= len(b) {
				binary.BigEndian.PutUint32(b[at:],
					[]uint32{0, 0x7fffffff, 0xffffffff, 0x7e0000, 0x7e0001, 1 << 20}[rng.Intn(6)])
			}
		case 4:
			b = append(b[:at:at], b[rng.Intn(len(b)):]...)
		}
		if len(b) == 0 {
			return []byte{0}
		}
	}
	return b
}

// decodeFrame decodes bytes as a connection's reader does.
func decodeFrame(raw []byte) error {
	f, err := frame.NewReader(bytes.NewReader(raw)).Next()
	if err != nil {
		return err
	}
	content := f.Body
	if f.Type == frame.RPCRequest || f.Type == frame.OneWayMessage {
		req, err := frame.ParseRequest(f.Body)
		if err != nil {
			return err
		}
		content = req.Content
	}
	_, err = Decode(content)
	return err
}

func TestCorruptFramesNeitherPanicNorOverallocate(t *testing.T) {
	rng := rand.New(rand.NewSource(1))
	all := captures(t)
	loadCatalogues()
	rejected := 0
	for i := range 10_000 {
		c := all[rng.Intn(len(all))]
		f := c.frame
		var raw []byte
		if i%2 == 0 { // corrupt any part
			raw = mutate(rng, frame.Append(nil, f))
		} else { // corrupt only the body and keep the lengths valid
			f.Body = mutate(rng, f.Body)
			raw = frame.Append(nil, f)
		}
		var err error
		used := allocated(func() { err = decodeFrame(raw) })
		if err != nil {
			rejected++
		}
		require.LessOrEqual(t, used, uint64(64*len(raw)+128<<10),
			"%s/%s: a corrupt frame of %d bytes allocated %d", c.version, c.file, len(raw), used)
	}
	assert.GreaterOrEqual(t, rejected, 5_000, "only %d corrupt frames were rejected", rejected)
}

func FuzzDecode(f *testing.F) {
	for _, c := range captures(f) {
		f.Add(c.stream)
	}
	f.Fuzz(func(t *testing.T, stream []byte) {
		d, err := Decode(stream)
		if err != nil {
			return
		}
		version := d.WireVersions.Lowest()
		again, err := Encode(d.Msg, version)
		if err != nil {
			return // for example a Command with unread fields and no graph
		}
		_, err = Decode(again)
		require.NoError(t, err, "%s in wire version %s cannot be decoded after encoding", d.Msg.MessageName(), version)
	})
}
