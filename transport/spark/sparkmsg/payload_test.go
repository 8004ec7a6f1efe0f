package sparkmsg

import (
	"bytes"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/javaser"
)

// A master stores the description from RegisterApplication and later launches executors from the stored bytes, possibly
// after a failover. The launches must match those of Spark's master.
func TestLaunchFromStoredApplicationMatchesRecording(t *testing.T) {
	stored := make(map[string]string) // payload to recording
	var launches []capture
	for _, c := range captures(t) {
		switch c.message() {
		case "RegisterApplication":
			d, err := Decode(c.stream)
			require.NoError(t, err)
			payload, err := d.Msg.(*RegisterApplication).AppDescription.MarshalPayload()
			require.NoError(t, err)
			stored[string(payload)] = c.file
		case "LaunchExecutor":
			launches = append(launches, c)
		}
	}
	matched := 0
	for _, c := range launches {
		d, err := Decode(c.stream)
		require.NoError(t, err)
		launch := d.Msg.(*LaunchExecutor)
		payload, err := launch.AppDesc.MarshalPayload()
		require.NoError(t, err)
		if stored[string(payload)] != "" {
			matched++
		}
		again, err := ParseApplicationDescription(payload)
		require.NoError(t, err, c.file)
		assert.Equal(t, launch.AppDesc, again, "%s: the description changed in storage", c.file)
		launch.AppDesc = again
		got, err := Encode(launch, c.version)
		require.NoError(t, err)
		if !bytes.Equal(got, c.stream) {
			t.Errorf("%s/%s: bytes differ at %d", c.version, c.file, firstDifference(got, c.stream))
		}
	}
	assert.GreaterOrEqual(t, matched, 10, "only %d launches matched a recorded registration", matched)
}

func TestLaunchFromStoredDriverMatchesRecording(t *testing.T) {
	for _, c := range captures(t) {
		d, err := Decode(c.stream)
		require.NoError(t, err)
		switch m := d.Msg.(type) {
		case *LaunchDriver:
			payload, err := m.DriverDesc.MarshalPayload()
			require.NoError(t, err)
			m.DriverDesc, err = ParseDriverDescription(payload)
			require.NoError(t, err)
		default:
			continue
		}
		got, err := Encode(d.Msg, c.version)
		require.NoError(t, err, "%s/%s", c.version, c.file)
		assert.Equal(t, c.stream, got, "%s/%s", c.version, c.file)
	}
}

func TestDecodeRecordedApplications(t *testing.T) {
	for _, version := range []WireVersion{WireB, WireE} {
		d, err := Decode(find(t, "driver-to-master-RegisterApplication-6", version).stream)
		require.NoError(t, err)
		app := d.Msg.(*RegisterApplication).AppDescription
		assert.Equal(t, "pi", app.Name, version)
		assert.Equal(t, "root", app.User, version)
		assert.Empty(t, app.Command.Unread, version)
		assert.NotEmpty(t, app.Command.MainClass, version)
		assert.NotEmpty(t, app.Command.Arguments, version)
		assert.NotEmpty(t, app.Command.Environment, version)
		assert.NotEmpty(t, app.Command.JavaOpts, version)
		assert.EqualValues(t, 512, app.DefaultProfile.MemoryPerExecutorMB(), "%s: memory", version)
		driver := d.Msg.(*RegisterApplication).Driver
		assert.Equal(t, "AppClient", driver.Name, version)
		assert.NotNil(t, driver.Address, version)
	}
}

func TestDriversOfSpark4CarryTheirEnvironment(t *testing.T) {
	d, err := Decode(find(t, "client-to-master-RequestSubmitDriver-4", WireE).stream)
	require.NoError(t, err)
	desc := d.Msg.(*RequestSubmitDriver).DriverDescription
	want := []EnvVar{{"SPARK_SCALA_VERSION", "2.13"},
		{"SPARK_BEELINE_OPTS", " -Djline.terminal=jline.UnsupportedTerminal"}, {"SPARK_DAEMON_MEMORY", "384m"}}
	assert.Equal(t, want, desc.Command.Environment)
	assert.Empty(t, desc.Command.Unread)
}

func TestMarshalPayloadRequiresBind(t *testing.T) {
	app, driver := testApplication(WireB), &DriverDescription{JarURL: "x", Command: testCommand()}
	_, err := app.MarshalPayload()
	assert.ErrorIs(t, err, ErrNoGraph, "unbound application")
	assert.Error(t, app.Bind(WireUnknown), "Bind(WireUnknown) succeeded")
	for version := WireA; version < wireEnd; version++ {
		require.NoError(t, app.Bind(version))
		require.NoError(t, driver.Bind(version))
		payload, err := driver.MarshalPayload()
		require.NoError(t, err)
		back, err := ParseDriverDescription(payload)
		require.NoError(t, err)
		assert.Equal(t, "x", back.JarURL, version)
		assert.Equal(t, driver.Command, back.Command, version)
		versions, err := PayloadWireVersions(payload)
		require.NoError(t, err, version)
		assert.True(t, versions.Has(version), "%s: identified as %s", version, versions)
	}
}

func TestPayloadOverTheLimitIsRefused(t *testing.T) {
	big := testApplication(WireE)
	big.Command.JavaOpts = []string{strings.Repeat("x", MaxPayload)}
	register := &RegisterApplication{AppDescription: big, Driver: EndpointRef{Name: "AppClient"}}
	require.NoError(t, big.Bind(WireE))
	var tooLarge *PayloadTooLargeError
	_, err := big.MarshalPayload()
	require.ErrorAs(t, err, &tooLarge, "MarshalPayload")
	assert.Greater(t, tooLarge.Size, MaxPayload)
	_, err = Encode(register, WireE)
	assert.ErrorAs(t, err, &tooLarge, "Encode")
	b := &builder{cat: loadCatalogues().of[WireE], message: "RegisterApplication"}
	stream, err := javaser.Encode(b.build(register), limits)
	require.NoError(t, err)
	_, err = Decode(stream)
	assert.ErrorAs(t, err, &tooLarge, "Decode")
	_, err = ParseApplicationDescription(make([]byte, MaxPayload+1))
	assert.ErrorAs(t, err, &tooLarge, "ParseApplicationDescription")
}

func TestPayloadOfAnotherClassIsRefused(t *testing.T) {
	d, err := Decode(find(t, "client-to-master-RequestSubmitDriver", WireB).stream)
	require.NoError(t, err)
	payload, err := d.Msg.(*RequestSubmitDriver).DriverDescription.MarshalPayload()
	require.NoError(t, err)
	var unknown *UnknownClassError
	_, err = ParseApplicationDescription(payload)
	assert.ErrorAs(t, err, &unknown, "a driver was parsed as an application")
}

// An object with the right fields but another class must not be stored and forwarded to workers as a description (S27).
func TestDescriptionOfAForeignClassIsRefused(t *testing.T) {
	for name, class := range map[string]string{
		"driver-to-master-RegisterApplication": "org.apache.spark.deploy.ApplicationDescription",
		"client-to-master-RequestSubmitDriver": "org.apache.spark.deploy.DriverDescription",
		"master-to-worker-LaunchExecutor":      "org.apache.spark.deploy.ApplicationDescription",
		"master-to-worker-LaunchDriver":        "org.apache.spark.deploy.DriverDescription",
	} {
		stream := find(t, name, WireB).stream
		foreign := bytes.Replace(stream, []byte(class), []byte(class[:len(class)-1]+"x"), 1)
		require.NotEqual(t, stream, foreign, "no %s in %s", class, name)
		_, err := Decode(foreign)
		assert.ErrorContains(t, err, ".class: ", name)
	}
}

// Spark's master has one instance each of None and the empty map, shared between a payload and the message around it.
func TestScalaObjectsAreSharedWithThePayload(t *testing.T) {
	for _, version := range []WireVersion{WireB, WireE} {
		app := &ApplicationDescription{Name: "a"} // its environment is the empty map
		require.NoError(t, app.Bind(version))
		stream, err := Encode(&LaunchExecutor{AppDesc: app}, version)
		require.NoError(t, err)
		root, _, err := decodeGraph(stream, limits)
		require.NoError(t, err)
		launch := root.(*javaser.Object)
		command := field(field(launch, "appDesc").Ref.(*javaser.Object), "command").Ref.(*javaser.Object)
		assert.Same(t, field(launch, "resources").Ref, field(command, "environment").Ref, "%s: the empty map", version)
	}
}

func TestPackedLaunchEncodesLikeADecodedOne(t *testing.T) {
	desc := &ApplicationDescription{Name: "app", Command: Command{JavaOpts: []string{"-Da=b"}}}
	require.NoError(t, desc.Bind(WireE))
	payload, err := desc.MarshalPayload()
	require.NoError(t, err)
	want, err := Encode(&LaunchExecutor{AppDesc: desc}, WireE)
	require.NoError(t, err)
	decodings := 0
	launch := &LaunchExecutor{AppDesc: PackApplication(payload, func(*ApplicationDescription) { decodings++ })}
	for range 2 {
		got, err := Encode(launch, WireE)
		require.NoError(t, err)
		require.Equal(t, want, got, "encodings differ")
		runtime.GC()
	}
	assert.Equal(t, 2, decodings, "a garbage collection should cause another decoding")
	_, err = Encode(&LaunchExecutor{AppDesc: PackApplication(payload[:9], nil)}, WireE)
	assert.Error(t, err, "a truncated payload was encoded")
}
