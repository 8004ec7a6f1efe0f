package sparkmsg

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/javaser"
)

// executorCaptures returns frames recorded between real executors and drivers.
func executorCaptures(t testing.TB) []capture { return readCaptures(t, "executor-", 36) }

func findExecutor(t testing.TB, file string, version WireVersion) capture {
	return findIn(t, executorCaptures(t), file, version)
}

// Every recording is reproduced exactly, except those that cannot be encoded: thread dumps, heartbeats,
// RegisterBlockManager and failures with a stack trace.
func TestExecutorRecordingsAreReproduced(t *testing.T) {
	readOnly := map[string]bool{"executor-to-driver-ThreadDump": true, "executor-to-driver-Heartbeat": true,
		"executor-to-driver-Heartbeat-2": true, "executor-to-driver-RegisterBlockManager": true,
		"driver-to-executor-RpcFailure": true}
	same := 0
	for _, c := range executorCaptures(t) {
		name := c.version.String() + "/" + c.file
		d, err := Decode(c.stream)
		require.NoError(t, err, name)
		want := strings.Split(c.file, "-")[3]
		if strings.HasPrefix(want, "ReplyTo") {
			want = "Boolean"
		}
		got := strings.TrimPrefix(reflect.TypeOf(d.Msg).Elem().Name(), "Executor")
		got = strings.ReplaceAll(got, "RegisteredBlockManager", "BlockManagerId")
		assert.Equal(t, want, got, name)
		assert.True(t, d.WireVersions.Has(c.version), "%s: identified as %s", name, d.WireVersions)
		if readOnly[c.file] {
			continue
		}
		again, err := Encode(d.Msg, c.version)
		require.NoError(t, err, name)
		recorded := c.stream
		if want == "SparkAppConfig" {
			recorded = unshareEmptyStrings(t, recorded)
		}
		if !bytes.Equal(again, recorded) {
			t.Errorf("%s: %d bytes, want %d; first difference at %d",
				name, len(again), len(recorded), firstDifference(again, recorded))
			continue
		}
		same++
	}
	assert.GreaterOrEqual(t, same, 24, "only %d recordings were reproduced exactly", same)
}

// unshareEmptyStrings gives each empty property value of a recorded SparkAppConfig its own instance. The recorded JVM
// happened to share that literal with the resource profile, which depends on the code that set the property.
func unshareEmptyStrings(t testing.TB, stream []byte) []byte {
	t.Helper()
	root, _, err := decodeGraph(stream, limits)
	require.NoError(t, err)
	items, reason := readSeq(field(root.(*javaser.Object), "sparkProperties").Ref)
	require.Empty(t, reason)
	for _, n := range items {
		if stringOf(field(n.(*javaser.Object), "_2").Ref) == "" {
			n.(*javaser.Object).Set("_2", javaser.Str(""))
		}
	}
	out, err := javaser.Encode(root, limits)
	require.NoError(t, err)
	return out
}

func TestDecodeExecutorRecordings(t *testing.T) {
	for _, version := range []WireVersion{WireB, WireE} {
		decode := func(file string) Message {
			d, err := Decode(findExecutor(t, file, version).stream)
			require.NoError(t, err, "%s/%s", version, file)
			return d.Msg
		}
		r := decode("executor-to-driver-RegisterExecutor").(*RegisterExecutor)
		assert.Equal(t, "0", r.ExecutorID, version)
		assert.Equal(t, EndpointRef{Name: "Executor"}, r.Executor, version)
		assert.Equal(t, "127.0.0.1", r.Hostname, version)
		assert.EqualValues(t, 1, r.Cores, version)
		require.Len(t, r.LogURLs, 2, version)
		assert.Equal(t, "stdout", r.LogURLs[0].Key, version)
		assert.Contains(t, r.LogURLs[1].Value, "logType=stderr", version)
		assert.Nil(t, r.Attributes, version)
		assert.Nil(t, r.Resources, version)
		b := decode("executor-to-driver-RegisterBlockManager").(*RegisterBlockManager)
		assert.Equal(t, "0", b.ID.ExecutorID, version)
		assert.Equal(t, "127.0.0.1", b.ID.Host, version)
		assert.NotZero(t, b.ID.Port, version)
		assert.Nil(t, b.ID.Topology, version)
		assert.Equal(t, EndpointRef{Name: "BlockManagerEndpoint1"}, b.Sender, version)
		h := decode("executor-to-driver-Heartbeat").(*ExecutorHeartbeat)
		assert.Equal(t, "0", h.ExecutorID, version)
		assert.NotEmpty(t, decode("executor-to-driver-Heartbeat-2").(*ExecutorHeartbeat).ExecutorID, version)
		x := decode("executor-to-driver-RemoveExecutor").(*RemoveExecutor)
		assert.Equal(t, "Finished decommissioning", x.Reason, version)
		assert.Equal(t, "org.apache.spark.scheduler.ExecutorLossReason", x.ReasonClass, version)
		c := decode("driver-to-executor-SparkAppConfig").(*SparkAppConfig)
		assert.Len(t, c.SparkProperties, 20, version)
		assert.Nil(t, c.IOEncryptionKey, version)
		assert.Nil(t, c.LogLevel, version)
		assert.EqualValues(t, 512, c.ResourceProfile.MemoryPerExecutorMB(), version)
		dump := decode("executor-to-driver-ThreadDump").(*ThreadDump)
		assert.GreaterOrEqual(t, dump.Threads, 16, "%s: threads", version)
	}
	d, err := Decode(findExecutor(t, "driver-to-executor-RpcFailure", WireE).stream)
	require.NoError(t, err)
	f := d.Msg.(*RpcFailure)
	assert.Equal(t, "Duplicate executor ID: 0", f.Message)
	assert.Equal(t, "java.lang.IllegalStateException", f.Class)
}

// executorSamples returns one of each encodable message between executors and drivers.
func executorSamples(version WireVersion) []Message {
	config := &SparkAppConfig{
		SparkProperties: []Property{{"spark.driver.host", "h"}, {"spark.driver.port", "1"}},
		IOEncryptionKey: []byte{1, 2}, HadoopDelegationCreds: []byte{},
		ResourceProfile: ResourceProfile{ID: 4},
	}
	if !version.Spark3() {
		config.LogLevel = ptr("WARN")
	}
	return []Message{
		&RetrieveSparkAppConfig{ResourceProfileID: 3}, config, &SparkAppConfig{},
		&RegisterExecutor{ExecutorID: "12", Executor: EndpointRef{Name: "Executor"}, Hostname: "h", Cores: 3,
			LogURLs:    []StringPair{{"stdout", "u"}},
			Attributes: []StringPair{{"A", "1"}, {"B", "2"}, {"C", "3"}, {"D", "4"}, {"E", "5"}},
			Resources:  manyResources(), ResourceProfileID: 1},
		&LaunchedExecutor{ExecutorID: "12"}, &StopExecutor{}, &DecommissionExecutor{},
		&ExecutorDecommissioning{ExecutorID: "12"},
		&RemoveExecutor{ExecutorID: "12", Reason: "r", ReasonClass: "org.apache.spark.scheduler.ExecutorLossReason"},
		&ExecutorHeartbeat{ExecutorID: "12"},
		&HeartbeatResponse{ReregisterBlockManager: true}, &TriggerThreadDump{},
	}
}

func TestExecutorRoundTripInEveryWireVersion(t *testing.T) {
	for version := WireA; version < wireEnd; version++ {
		for _, msg := range executorSamples(version) {
			stream, err := Encode(msg, version)
			require.NoError(t, err, version)
			d, err := Decode(stream)
			require.NoError(t, err, "%s %s", version, msg.MessageName())
			assert.True(t, d.WireVersions.Has(version),
				"%s %s: identified as %s", version, msg.MessageName(), d.WireVersions)
			assert.Equal(t, msg, dropExecutorGraphs(d.Msg), version)
		}
	}
}

func dropExecutorGraphs(msg Message) Message {
	if m, ok := msg.(*SparkAppConfig); ok {
		m.ResourceProfile.Graph = nil
	}
	return msg
}

func TestUnsupportedExecutorMessages(t *testing.T) {
	for _, tt := range []struct {
		msg     Message
		version WireVersion
	}{
		{&SparkAppConfig{LogLevel: ptr("WARN")}, WireB},
		{&ThreadDump{}, WireE},
		{&RegisterBlockManager{}, WireE},
		{&RegisteredBlockManager{}, WireE},
		{&ForWireVersion{Message: &StopExecutor{}}, WireE},
	} {
		_, err := Encode(tt.msg, tt.version)
		assert.ErrorContains(t, err, "sparkmsg: encode ", "%T for %s", tt.msg, tt.version)
	}
}

// An executor's messages do not distinguish Spark 4.1 from 4.3, but the responses to RetrieveSparkAppConfig differ.
func TestForWireVersionOverridesSet(t *testing.T) {
	msg := &SparkAppConfig{SparkProperties: []Property{{"k", "v"}}}
	_, err := EncodeAny(msg, SetOf(WireD, WireE))
	assert.ErrorContains(t, err, "differs within")
	got, err := EncodeAny(&ForWireVersion{Message: msg, WireVersion: WireE}, SetOf(WireC, WireD, WireE))
	require.NoError(t, err)
	want, err := Encode(msg, WireE)
	require.NoError(t, err)
	assert.Equal(t, want, got)
}

// Releases of 3.3 before 3.3.3 have no isReRegister.
func TestRegisterBlockManagerOfAnEarlyReleaseIsRead(t *testing.T) {
	root, _, err := decodeGraph(findExecutor(t, "executor-to-driver-RegisterBlockManager", WireB).stream, limits)
	require.NoError(t, err)
	o := root.(*javaser.Object)
	require.Equal(t, "isReRegister", o.Class.Fields[0].Name, "the first field")
	early := javaser.NewClass(o.Class.Name, 77, o.Class.Flags, o.Class.Fields[1:], nil)
	stream, err := javaser.Encode(&javaser.Object{Class: early, Fields: o.Fields[1:]}, limits)
	require.NoError(t, err)
	d, err := Decode(stream)
	require.NoError(t, err)
	assert.Equal(t, "0", d.Msg.(*RegisterBlockManager).ID.ExecutorID)
	assert.True(t, d.WireVersions.Has(WireB), "identified as %s, want B", d.WireVersions)
}

func TestBlockManagerIDWithWrongContentIsRefused(t *testing.T) {
	class := loadCatalogues().of[WireB].classes[blockManagerIDClass]
	content := []byte{0, 1, '1', 0, 1, 'h', 0, 0, 0, 5, 0}
	for name, items := range map[string][]javaser.Node{
		"nothing":     nil,
		"short":       {&javaser.Block{Data: content[:9]}},
		"long":        {&javaser.Block{Data: append(bytes.Clone(content), 0)}},
		"no topology": {&javaser.Block{Data: append(bytes.Clone(content[:10]), 1)}},
		"bad text":    {&javaser.Block{Data: []byte{0, 1, 0xff, 0, 0, 0, 0, 0, 0, 0}}},
		"huge text":   {&javaser.Block{Data: []byte{0xff, 0xff}}},
		"an object":   {&javaser.String{Value: "x"}},
		"two halves":  {&javaser.Block{Data: content[:4]}, &javaser.Block{Data: content[4:]}},
		"topology":    {&javaser.Block{Data: append(bytes.Clone(content[:10]), 1, 0, 1, 'r')}},
		"valid":       {&javaser.Block{Data: content}},
	} {
		o := &javaser.Object{Class: class}
		if items != nil {
			o.Annotations = []javaser.Annotation{{Class: class, Items: items}}
		}
		stream, err := javaser.Encode(o, limits)
		require.NoError(t, err)
		_, err = Decode(stream)
		if name == "two halves" || name == "topology" || name == "valid" {
			assert.NoError(t, err, name)
		} else {
			assert.Error(t, err, name)
		}
	}
}

// A map of an unknown class must not make the driver reject the executor.
func TestMapsOfUnknownClassesReadAsEmpty(t *testing.T) {
	alien := javaser.New(javaser.NewClass("org.example.Map", 1, javaser.FlagSerializable, nil, nil))
	for version := WireA; version < wireEnd; version++ {
		b := &builder{cat: loadCatalogues().of[version]}
		o := b.build(&RegisterExecutor{ExecutorID: "1",
			Executor: EndpointRef{Name: "Executor"}}).(*javaser.Object)
		o.Set("attributes", javaser.Ref(alien))
		o.Set("logUrls", javaser.Ref(nil))
		stream, err := javaser.Encode(o, limits)
		require.NoError(t, err)
		d, err := Decode(stream)
		require.NoError(t, err, version)
		assert.Equal(t, "1", d.Msg.(*RegisterExecutor).ExecutorID, version)
	}
}

func FuzzExecutorMessage(f *testing.F) {
	for _, c := range executorCaptures(f) {
		f.Add(c.stream)
	}
	for _, msg := range executorSamples(WireD) {
		stream, err := Encode(msg, WireD)
		require.NoError(f, err)
		f.Add(stream)
	}
	f.Fuzz(func(t *testing.T, stream []byte) {
		d, err := Decode(stream)
		if err != nil {
			return
		}
		version := d.WireVersions.Lowest()
		again, err := Encode(d.Msg, version)
		if err != nil {
			return // for example a thread dump
		}
		_, err = Decode(again)
		require.NoError(t, err, "%s in wire version %s cannot be decoded after encoding", d.Msg.MessageName(), version)
	})
}
