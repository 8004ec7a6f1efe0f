package sparkmsg

import (
	"bytes"
	"errors"
	"reflect"
	"runtime"
	"strings"
	"testing"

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
			if err != nil {
				t.Fatal(err)
			}
			payload, err := d.Msg.(*RegisterApplication).AppDescription.MarshalPayload()
			if err != nil {
				t.Fatal(err)
			}
			stored[string(payload)] = c.file
		case "LaunchExecutor":
			launches = append(launches, c)
		}
	}
	matched := 0
	for _, c := range launches {
		d, err := Decode(c.stream)
		if err != nil {
			t.Fatal(err)
		}
		launch := d.Msg.(*LaunchExecutor)
		payload, err := launch.AppDesc.MarshalPayload()
		if err != nil {
			t.Fatal(err)
		}
		if stored[string(payload)] != "" {
			matched++
		}
		again, err := ParseApplicationDescription(payload)
		if err != nil {
			t.Fatalf("%s: %v", c.file, err)
		}
		if !reflect.DeepEqual(again, launch.AppDesc) {
			t.Errorf("%s: the description changed in storage", c.file)
		}
		launch.AppDesc = again
		got, err := Encode(launch, c.version)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got, c.stream) {
			t.Errorf("%s/%s: bytes differ at %d", c.version, c.file, firstDifference(got, c.stream))
		}
	}
	if matched < 10 {
		t.Errorf("only %d launches matched a recorded registration", matched)
	}
}

func TestLaunchFromStoredDriverMatchesRecording(t *testing.T) {
	for _, c := range captures(t) {
		d, err := Decode(c.stream)
		if err != nil {
			t.Fatal(err)
		}
		switch m := d.Msg.(type) {
		case *LaunchDriver:
			payload, err := m.DriverDesc.MarshalPayload()
			if err != nil {
				t.Fatal(err)
			}
			if m.DriverDesc, err = ParseDriverDescription(payload); err != nil {
				t.Fatal(err)
			}
		default:
			continue
		}
		if got, err := Encode(d.Msg, c.version); err != nil || !bytes.Equal(got, c.stream) {
			t.Errorf("%s/%s: differs after storage (%v)", c.version, c.file, err)
		}
	}
}

func TestDecodeRecordedApplications(t *testing.T) {
	for _, version := range []WireVersion{WireB, WireE} {
		d, err := Decode(find(t, "driver-to-master-RegisterApplication-6", version).stream)
		if err != nil {
			t.Fatal(err)
		}
		app := d.Msg.(*RegisterApplication).AppDescription
		if app.Name != "pi" || app.User != "root" || len(app.Command.Unread) > 0 || app.Command.MainClass == "" ||
			len(app.Command.Arguments) == 0 || len(app.Command.Environment) == 0 || len(app.Command.JavaOpts) == 0 {
			t.Errorf("%s: %+v", version, app)
		}
		if app.DefaultProfile.MemoryPerExecutorMB() != 512 {
			t.Errorf("%s: memory %d", version, app.DefaultProfile.MemoryPerExecutorMB())
		}
		if driver := d.Msg.(*RegisterApplication).Driver; driver.Name != "AppClient" || driver.Address == nil {
			t.Errorf("%s: driver %+v", version, driver)
		}
	}
}

func TestDriversOfSpark4CarryTheirEnvironment(t *testing.T) {
	d, err := Decode(find(t, "client-to-master-RequestSubmitDriver-4", WireE).stream)
	if err != nil {
		t.Fatal(err)
	}
	desc := d.Msg.(*RequestSubmitDriver).DriverDescription
	want := []EnvVar{{"SPARK_SCALA_VERSION", "2.13"},
		{"SPARK_BEELINE_OPTS", " -Djline.terminal=jline.UnsupportedTerminal"}, {"SPARK_DAEMON_MEMORY", "384m"}}
	if !reflect.DeepEqual(desc.Command.Environment, want) || len(desc.Command.Unread) > 0 {
		t.Errorf("environment %q, unread %q", desc.Command.Environment, desc.Command.Unread)
	}
}

func TestMarshalPayloadRequiresBind(t *testing.T) {
	app, driver := testApplication(WireB), &DriverDescription{JarURL: "x", Command: testCommand()}
	if _, err := app.MarshalPayload(); !errors.Is(err, ErrNoGraph) {
		t.Errorf("unbound application: %v", err)
	}
	if err := app.Bind(WireUnknown); err == nil {
		t.Error("Bind(WireUnknown) succeeded")
	}
	for version := WireA; version < wireEnd; version++ {
		if err := app.Bind(version); err != nil {
			t.Fatal(err)
		}
		if err := driver.Bind(version); err != nil {
			t.Fatal(err)
		}
		payload, err := driver.MarshalPayload()
		if err != nil {
			t.Fatal(err)
		}
		back, err := ParseDriverDescription(payload)
		if err != nil {
			t.Fatal(err)
		}
		if back.JarURL != "x" || !reflect.DeepEqual(back.Command, driver.Command) {
			t.Errorf("%s: %+v", version, back)
		}
		if versions, err := PayloadWireVersions(payload); err != nil || !versions.Has(version) {
			t.Errorf("%s: identified as %s, %v", version, versions, err)
		}
	}
}

func TestPayloadOverTheLimitIsRefused(t *testing.T) {
	big := testApplication(WireE)
	big.Command.JavaOpts = []string{strings.Repeat("x", MaxPayload)}
	register := &RegisterApplication{AppDescription: big, Driver: EndpointRef{Name: "AppClient"}}
	if err := big.Bind(WireE); err != nil {
		t.Fatal(err)
	}
	var tooLarge *PayloadTooLargeError
	if _, err := big.MarshalPayload(); !errors.As(err, &tooLarge) || tooLarge.Size <= MaxPayload {
		t.Errorf("MarshalPayload: %v", err)
	}
	if _, err := Encode(register, WireE); !errors.As(err, &tooLarge) {
		t.Errorf("Encode: %v", err)
	}
	b := &builder{cat: loadCatalogues().of[WireE], message: "RegisterApplication"}
	stream, err := javaser.Encode(b.build(register), limits)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Decode(stream); !errors.As(err, &tooLarge) {
		t.Errorf("Decode: %v", err)
	}
	if _, err := ParseApplicationDescription(make([]byte, MaxPayload+1)); !errors.As(err, &tooLarge) {
		t.Errorf("ParseApplicationDescription: %v", err)
	}
}

func TestPayloadOfAnotherClassIsRefused(t *testing.T) {
	d, err := Decode(find(t, "client-to-master-RequestSubmitDriver", WireB).stream)
	if err != nil {
		t.Fatal(err)
	}
	payload, err := d.Msg.(*RequestSubmitDriver).DriverDescription.MarshalPayload()
	if err != nil {
		t.Fatal(err)
	}
	var unknown *UnknownClassError
	if _, err := ParseApplicationDescription(payload); !errors.As(err, &unknown) {
		t.Errorf("a driver was parsed as an application: %v", err)
	}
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
		if bytes.Equal(stream, foreign) {
			t.Fatalf("no %s in %s", class, name)
		}
		if _, err := Decode(foreign); !errorHas(err, ".class: ") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Spark's master has one instance each of None and the empty map, shared between a payload and the message around it.
func TestScalaObjectsAreSharedWithThePayload(t *testing.T) {
	for _, version := range []WireVersion{WireB, WireE} {
		app := &ApplicationDescription{Name: "a"} // its environment is the empty map
		if err := app.Bind(version); err != nil {
			t.Fatal(err)
		}
		stream, err := Encode(&LaunchExecutor{AppDesc: app}, version)
		if err != nil {
			t.Fatal(err)
		}
		root, _, err := decodeGraph(stream, limits)
		if err != nil {
			t.Fatal(err)
		}
		launch := root.(*javaser.Object)
		command := field(field(launch, "appDesc").Ref.(*javaser.Object), "command").Ref.(*javaser.Object)
		if field(launch, "resources").Ref != field(command, "environment").Ref {
			t.Errorf("%s: the empty map is not shared", version)
		}
	}
}

func TestPackedLaunchEncodesLikeADecodedOne(t *testing.T) {
	desc := &ApplicationDescription{Name: "app", Command: Command{JavaOpts: []string{"-Da=b"}}}
	if err := desc.Bind(WireE); err != nil {
		t.Fatal(err)
	}
	payload, err := desc.MarshalPayload()
	if err != nil {
		t.Fatal(err)
	}
	want, err := Encode(&LaunchExecutor{AppDesc: desc}, WireE)
	if err != nil {
		t.Fatal(err)
	}
	decodings := 0
	launch := &LaunchExecutor{AppDesc: PackApplication(payload, func(*ApplicationDescription) { decodings++ })}
	for range 2 {
		if got, err := Encode(launch, WireE); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("encodings differ; error: %v", err)
		}
		runtime.GC()
	}
	if decodings != 2 {
		t.Errorf("%d decodings, want another one after a garbage collection", decodings)
	}
	if _, err := Encode(&LaunchExecutor{AppDesc: PackApplication(payload[:9], nil)}, WireE); err == nil {
		t.Error("a truncated payload was encoded")
	}
}
