package sparkmsg

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/transport/spark/javaser"
)

func ptr[T any](v T) *T { return &v }

func address(host string, port int32) *Address { return &Address{Host: host, Port: port} }

func manyResources() []ResourceInformation {
	var out []ResourceInformation
	for _, name := range []string{"gpu", "fpga", "nic", "tpu", "asic", "ssd"} {
		out = append(out, ResourceInformation{Name: name, Addresses: []string{"0", "1"}})
	}
	return out
}

func testCommand() Command {
	return Command{
		MainClass: "org.example.Main",
		Arguments: []string{"a", "b", ""},
		Environment: []EnvVar{
			{"A", "1"}, {"B", "2"}, {"C", "3"}, {"D", "4"}, {"E", "\u00fc\U0001F600\x00"},
		},
		JavaOpts: []string{"-Dx=y"},
	}
}

func testApplication(version WireVersion) *ApplicationDescription {
	d := &ApplicationDescription{
		Name: "app", User: "etl", AppUIURL: "http://d:4040", MaxCores: ptr(int32(300)),
		InitialExecutorLimit: ptr(int32(0)),
		EventLogDir:          ptr("file:/log"), EventLogCodec: ptr("zstd"), Command: testCommand(),
		DefaultProfile: ResourceProfile{
			ExecutorResources: []ExecutorResourceRequest{
				{ResourceName: "memory", Amount: 2048}, {ResourceName: "cores", Amount: 4},
				{ResourceName: "gpu", Amount: 2},
			},
		},
	}
	if version.NamesProfiles() {
		d.DefaultProfile.ID = 3
		d.DefaultProfile.ExecutorResources[2].Vendor = "v"
		d.DefaultProfile.TaskResources = []TaskResourceRequest{{ResourceName: "cpus", Amount: 1.5}}
	}
	return d
}

// samples returns one of each deploy message of a wire version, most with unusual content.
func samples(version WireVersion) []Message {
	worker := EndpointRef{Name: "Worker", Address: address("w1", 4711)}
	master := EndpointRef{Name: "Master", Address: address("m", 7077)}
	desc := ExecutorDescription{AppID: "app-1", ExecID: 7, Cores: 2, State: ExecutorRunning}
	rpID, totals := int32(0), []ProfileTotal{{Total: 5}}
	if version.NamesProfiles() {
		rpID = 9
		desc.RPID, desc.MemoryMB = 1, 512
		totals = []ProfileTotal{
			{Profile: ResourceProfile{ID: 0,
				ExecutorResources: []ExecutorResourceRequest{{ResourceName: "cores", Amount: 1}}}, Total: 2},
			{Profile: ResourceProfile{ID: 1, TaskOnly: true}, Total: 1000},
		}
	}
	driver := &DriverDescription{
		JarURL: "file:/x.jar", Mem: 512, Cores: 1, Supervise: true, Command: testCommand(),
		ResourceReqs: []ResourceRequirement{{ResourceName: "gpu", Amount: 1, NumParts: 2}},
	}
	out := []Message{
		&CheckExistence{Name: "Master"}, &Boolean{Value: true}, &Boolean{},
		&RpcFailure{Class: "java.lang.Exception", Message: "no"},
		&RegisterWorker{ID: "w", Host: "h", Port: 1, Worker: worker, Cores: 8, Memory: 1024,
			WorkerWebUIURL: "http://h:8081",
			MasterAddress:  Address{Host: "m", Port: 7077}, Resources: manyResources()},
		&RegisteredWorker{
			Master: master, MasterWebUIURL: "u", MasterAddress: Address{Host: "m", Port: 7077}, Duplicate: true,
		},
		&RegisterWorkerFailed{Message: "Duplicate worker ID"}, &MasterInStandby{},
		&Heartbeat{WorkerID: "w", Worker: worker},
		&ReconnectWorker{MasterURL: "spark://m:7077"},
		&WorkerLatestState{ID: "w", Executors: []ExecutorDescription{desc, desc}, DriverIDs: []string{"d1", "d2"}},
		&WorkerLatestState{ID: "w"},
		&LaunchExecutor{MasterURL: "spark://m:7077", AppID: "app-1", ExecID: 3, RPID: rpID,
			AppDesc: testApplication(version), Cores: 2,
			Memory: 100, Resources: manyResources()[:2]},
		&KillExecutor{MasterURL: "spark://m:7077", AppID: "app-1", ExecID: 3}, &ApplicationFinished{ID: "app-1"},
		&LaunchDriver{DriverID: "d", DriverDesc: driver}, &KillDriver{DriverID: "d"},
		&DriverStateChanged{
			DriverID: "d", State: DriverError, Exception: &Exception{Class: "java.lang.Exception", Message: "boom"},
		},
		&WorkerDecommissioning{ID: "w", WorkerRef: worker}, &DecommissionWorker{},
		&MasterChanged{Master: master, MasterWebUIURL: "u"},
		&WorkerSchedulerStateResponse{ID: "w",
			ExecResponses:   []WorkerExecutorStateResponse{{Desc: desc, Resources: manyResources()[:3]}},
			DriverResponses: []WorkerDriverStateResponse{{DriverID: "d", Resources: manyResources()[:4]}}},
		&RegisterApplication{AppDescription: testApplication(version),
			Driver: EndpointRef{Name: "AppClient", Address: address("::1", 5)}},
		&RegisteredApplication{AppID: "app-1", Master: master},
		&ExecutorAdded{ID: 1, WorkerID: "w", HostPort: "h:1", Cores: 2, Memory: 3},
		&ApplicationRemoved{Message: "FAILED"}, &WorkerRemoved{ID: "w", Host: "h", Message: "lost"},
		&UnregisterApplication{AppID: "app-1"}, &UnregisterApplication{}, &MasterChangeAcknowledged{AppID: "app-1"},
		&MasterChangeAcknowledged{},
		&RequestExecutors{AppID: "app-1", ResourceProfileToTotalExecs: totals},
		&KillExecutors{AppID: "app-1", ExecutorIDs: []string{"1", "2", "3"}},
		&RequestSubmitDriver{DriverDescription: driver},
		&SubmitDriverResponse{Success: true, DriverID: ptr("d"), Message: "ok"},
		&SubmitDriverResponse{Master: &master, Message: "no"},
		&RequestKillDriver{DriverID: "d"}, &KillDriverResponse{DriverID: "d", Message: "ok"},
		&RequestDriverStatus{DriverID: "d"},
		&DriverStatusResponse{
			Found: true, State: ptr(DriverRelaunching), WorkerID: ptr("w"), WorkerHostPort: ptr("h:1"),
		},
		&DriverStatusResponse{Exception: &Exception{Class: "java.lang.Exception",
			Message: "Current state is not alive: STANDBY."}},
	}
	for s := ExecutorLaunching; s < executorStates; s++ {
		out = append(out,
			&ExecutorStateChanged{AppID: "app-1", ExecID: 1, State: s, Message: ptr("m"), ExitStatus: ptr(int32(-1))},
			&ExecutorUpdated{ID: 1, State: s, ExitStatus: ptr(int32(1)), WorkerHost: ptr("h")})
	}
	for s := DriverSubmitted; s < driverStates; s++ {
		out = append(out, &DriverStateChanged{DriverID: "d", State: s})
	}
	if !version.Spark3() {
		out = append(out, &RequestKillAllDrivers{}, &KillAllDriversResponse{Success: true, Message: "m"},
			&RequestClearCompletedDriversAndApps{}, &RequestReadyz{})
	}
	return out
}

// dropGraphs removes the graphs that decoding adds, so that a message can be compared with its original.
func dropGraphs(msg Message) Message {
	app := func(d *ApplicationDescription) {
		if d != nil {
			d.Graph, d.DefaultProfile.Graph = nil, nil
		}
	}
	driver := func(d *DriverDescription) {
		if d != nil {
			d.Graph = nil
		}
	}
	exception := func(e *Exception) {
		if e != nil {
			e.Graph = nil
		}
	}
	switch m := msg.(type) {
	case *LaunchExecutor:
		app(m.AppDesc)
	case *RegisterApplication:
		app(m.AppDescription)
	case *LaunchDriver:
		driver(m.DriverDesc)
	case *RequestSubmitDriver:
		driver(m.DriverDescription)
	case *DriverStateChanged:
		exception(m.Exception)
	case *DriverStatusResponse:
		exception(m.Exception)
	case *RequestExecutors:
		for i := range m.ResourceProfileToTotalExecs {
			m.ResourceProfileToTotalExecs[i].Profile.Graph = nil
		}
	}
	return msg
}

func TestRoundTripInEveryWireVersion(t *testing.T) {
	all := loadCatalogues()
	for version := WireA; version < wireEnd; version++ {
		for _, msg := range samples(version) {
			stream, err := Encode(msg, version)
			require.NoError(t, err, "%s %s", version, msg.MessageName())
			d, err := Decode(stream)
			require.NoError(t, err, "%s %s", version, msg.MessageName())
			assert.Equal(t, msg, dropGraphs(d.Msg), "%s %s", version, msg.MessageName())
			assert.True(t, d.WireVersions.Has(version),
				"%s %s: identified as %s", version, msg.MessageName(), d.WireVersions)
			g, err := javaser.Decode(stream, limits, nil)
			require.NoError(t, err)
			for _, c := range g.Classes {
				known := all.of[version].classes[c.Name]
				if known == nil && c.Name != uriClass.Name {
					t.Errorf("%s %s: %s is not in the catalogue", version, msg.MessageName(), c.Name)
				} else if known != nil && !known.Equal(c) {
					t.Errorf("%s %s: descriptor of %s differs", version, msg.MessageName(), c.Name)
				}
			}
		}
	}
}

func TestSpark4MessagesAreUnsupportedInSpark3(t *testing.T) {
	for _, msg := range []Message{&RequestReadyz{}, &RequestKillAllDrivers{}, &RequestClearCompletedDriversAndApps{},
		&KillAllDriversResponse{}} {
		_, err := Encode(msg, WireB)
		assert.ErrorContains(t, err, "encode "+msg.MessageName()+" for "+WireB.Releases())
	}
}

func TestEncodeRefusesIncompleteMessages(t *testing.T) {
	for _, msg := range []Message{
		&LaunchExecutor{}, &RegisterApplication{}, &LaunchDriver{}, &RequestSubmitDriver{},
		&ExecutorUpdated{State: executorStates}, &DriverStateChanged{State: driverStates},
		&LaunchDriver{DriverDesc: &DriverDescription{Command: Command{Unread: []string{"environment"}}}},
	} {
		for version := WireA; version < wireEnd; version++ {
			_, err := Encode(msg, version)
			assert.Error(t, err, "%s was encoded for %s", msg.MessageName(), version)
		}
	}
	_, err := Encode(&MasterInStandby{}, WireUnknown)
	assert.Error(t, err, "a message was encoded for WireUnknown")
}

func TestBooleanNeedsNoWireVersion(t *testing.T) {
	want := find(t, "master-to-worker-ReplyToCheckExistence-Boolean", WireB).stream
	for version := WireUnknown; version < wireEnd; version++ {
		got, err := Encode(&Boolean{Value: true}, version)
		require.NoError(t, err, "wire version %s", version)
		assert.Equal(t, want, got, "wire version %s", version)
	}
}

func TestEncodeAnyRejectsAmbiguousEncoding(t *testing.T) {
	versions := SetOf(WireC, WireD, WireE)
	_, err := EncodeAny(&SubmitDriverResponse{Message: "m"}, versions)
	assert.NoError(t, err, "a reply without reference")
	ref := &EndpointRef{Name: "Master", Address: address("m", 1)}
	_, err = EncodeAny(&SubmitDriverResponse{Master: ref}, versions)
	assert.ErrorContains(t, err, "differs within "+versions.Releases(), "a reply with reference")
	_, err = EncodeAny(&MasterInStandby{}, 0)
	assert.Error(t, err, "a message was encoded for an empty set")
}

func TestWireVersionForRelease(t *testing.T) {
	for release, want := range map[string]WireVersion{
		"3.0.3": WireUnknown, "3.1.3": WireA, "3.2.4": WireA, "3.3.0": WireA, "3.4.1": WireB, "3.5.9": WireB,
		"4.0.0": WireC, "4.1.0-preview1": WireD, "4.2.0": WireD, "4.3.0": WireE, "4.4.0": WireE, "5.0.0-preview1": WireE,
		"4": WireUnknown, "": WireUnknown,
		"4.x": WireUnknown, "3.5": WireB, "3.20.0": WireUnknown, "4.10.0": WireE,
		"3.3.4-scala2.13": WireF, "3.4.4-scala2.13": WireG, "3.5.9-scala2.13": WireG, "3.5.9-scala2.12": WireB,
		"4.3.0-scala2.13": WireE, "4.3.0-scala2.12": WireUnknown, "3.1.3-scala2.13": WireUnknown,
		"3.2.4-scala2.13": WireUnknown,
	} {
		got, ok := WireVersionForRelease(release)
		assert.Equal(t, want, got, "%q", release)
		assert.Equal(t, want != WireUnknown, ok, "%q", release)
	}
}

// Spark's web UI reports 3.5.9 for either Scala version; only the messages distinguish them.
func TestReleaseName(t *testing.T) {
	for _, tt := range []struct {
		number   string
		possible WireVersionSet
		shown    WireVersionSet
		want     string
	}{
		{"3.5.9", SetOf(WireB, WireG), SetOf(WireB), "3.5.9"},
		{"3.5.9", SetOf(WireB, WireG), SetOf(WireG), "3.5.9-scala2.13"},
		{"3.5.9", SetOf(WireB, WireG), SetOf(WireC, WireG), "3.5.9-scala2.13"},
		{"3.5.9", SetOf(WireB, WireG), 0, "3.5.9"},
		{"3.5.9", SetOf(WireB, WireG), SetOf(WireE), "3.5.9"},
		{"3.5.9-scala2.13", SetOf(WireG), SetOf(WireG), "3.5.9-scala2.13"},
		{"3.3.4", SetOf(WireA, WireF), SetOf(WireF), "3.3.4-scala2.13"},
		{"4.3.0", SetOf(WireE), SetOf(WireD, WireE), "4.3.0"},
		{"5.0.0", SetOf(WireE), SetOf(WireE), "5.0.0"},
	} {
		assert.Equal(t, tt.possible, WireVersionsForNumber(tt.number), "WireVersionsForNumber(%s)", tt.number)
		assert.Equal(t, tt.want, ReleaseName(tt.number, tt.shown), "ReleaseName(%s, %s)", tt.number, tt.shown)
	}
}

func TestWireVersionSet(t *testing.T) {
	s := SetOf(WireB, WireD, WireUnknown)
	assert.Equal(t, "BD", s.String())
	assert.False(t, s.Has(WireA), "BD has A")
	assert.True(t, s.Has(WireD), "BD lacks D")
	assert.False(t, s.IsEmpty(), "BD is empty")
	assert.Equal(t, WireB, s.Lowest())
	assert.Equal(t, WireD, s.Highest())
	assert.Equal(t, WireUnknown, WireVersionSet(0).Highest())
	both := s.Intersect(SetOf(WireD, WireE))
	assert.Equal(t, SetOf(WireD), both, "intersection")
	for _, tt := range []struct{ known, next, want WireVersionSet }{
		{0, s, s},
		{s, 0, s},
		{s, SetOf(WireD, WireE), SetOf(WireD)},
		{s, AllWireVersions, s},
		{s, SetOf(WireE), SetOf(WireE)}, // another program has taken the address
	} {
		assert.Equal(t, tt.want, tt.known.Narrow(tt.next), "%s.Narrow(%s)", tt.known, tt.next)
	}
	assert.True(t, WireVersionSet(0).IsEmpty(), "the zero set is not empty")
	assert.Equal(t, "none", WireVersionSet(0).String())
	assert.Equal(t, "ABCDEFG", AllWireVersions.String())
}

func TestCheckRelease(t *testing.T) {
	for release, want := range map[string]struct{ refused, newer bool }{
		"2.4.8": {refused: true}, "3.0.3": {refused: true}, "3.6.0": {refused: true},
		"3.2.4-scala2.13": {refused: true},
		"3.1.1":           {}, "3.3.2.3.3.7190.0-91": {}, "4.3.7": {}, "<unknown>": {}, "": {},
		"4.4.0": {newer: true}, "4.10.0": {newer: true}, "5.0.0-SNAPSHOT": {newer: true},
	} {
		err := CheckRelease(release)
		assert.Equal(t, want.refused, err != nil, "%q: error %v; want %+v", release, err, want)
		assert.Equal(t, want.newer, IsNewerRelease(release), "IsNewerRelease(%q)", release)
	}
}

func TestReleasesOfWireVersions(t *testing.T) {
	for letters, want := range map[string]string{
		"": "", "A": "Spark 3.1 to 3.3", "E": "Spark 4.3", "DE": "Spark 4.1 to 4.3", "CE": "Spark 4.0 or 4.3",
		"F": "Spark 3.3 for Scala 2.13", "BG": "Spark 3.4 to 3.5", "CDEFG": "Spark 3.3 to 4.3 for Scala 2.13",
		"ABCDEFG": "Spark 3.1 to 4.3",
	} {
		assert.Equal(t, want, ParseWireVersions(letters).Releases(), letters)
	}
}
