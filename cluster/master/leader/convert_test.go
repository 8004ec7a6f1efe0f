package leader

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/fsm/fsmtest"
	"raftmaster/transport/spark/sparkmsg"
)

// unsetFields holds the fields that are set only in a conflict, and one that must be zero.
var unsetFields = []string{
	"RegisterWorker.ReplaceHolder", "RegisterApplication.KeepID", "RegisterApplication.HolderUnseen",
	"RegisterApplication.DefaultProfile.ID",
}

func TestRegistrationFieldsAreSet(t *testing.T) {
	for version := fsm.FirstProtocolVersion; version <= fsm.CurrentProtocolVersion; version++ {
		w := newWorld(t, func(c *Config) {
			c.DefaultCores = 4
			c.AppIDPattern = "app-%s-%06d"
			c.DriverIDPattern = "driver-%s-%06d"
			c.AppNumberModulo = 100
			c.UseAppNameAsAppID = true
		})
		w.operator(fsm.RaiseProtocolVersion{Version: version})
		registerWithAllFields(w)
		wantFieldsSet[fsm.RegisterWorker](w, "workerRegistry.command")
		wantFieldsSet[fsm.RegisterApplication](w, "appRegistration.command")
		wantFieldsSet[fsm.SubmitDriver](w, "Config.submitCommand")
	}
}

func registerWithAllFields(w *world) {
	fw := w.worker(1)
	m := fw.registration()
	m.WorkerWebUIURL = "http://worker:8081"
	m.Resources = []sparkmsg.ResourceInformation{{Name: "gpu", Addresses: []string{"0"}}}
	fw.send(m)

	w.app(1, maxCores(2), initialLimit(1), func(d *sparkmsg.ApplicationDescription) {
		d.AppUIURL = "http://driver:4040"
		d.Command.Environment = []sparkmsg.EnvVar{{Name: envReclaim, Value: "never"}, {Name: envUser, Value: "ann"}}
		d.DefaultProfile.TaskResources = []sparkmsg.TaskResourceRequest{{ResourceName: "cpus", Amount: 1}}
		d.DefaultProfile.ExecutorResources = append(d.DefaultProfile.ExecutorResources,
			sparkmsg.ExecutorResourceRequest{ResourceName: "gpu", Amount: 1})
	}).register()

	desc := driverDesc(supervised)
	desc.ResourceReqs = []sparkmsg.ResourceRequirement{{ResourceName: "gpu", Amount: 1, NumParts: 1}}
	req := DriverRequest{Desc: desc, WireVersions: wireE, Release: "4.3.0", Client: &fw.addr, Source: "192.0.2.1"}
	w.core.SubmitDriver(req, func(_ DriverSubmission, err error) { require.NoError(w.t, err) })
	w.settle()
}

// wantFieldsSet checks that the command fits the cluster's version and, in the current one, uses every field.
func wantFieldsSet[C fsm.Command](w *world, builder string) {
	commands := committed[C](w)
	require.Len(w.t, commands, 1, "commands from %s", builder)
	require.NoError(w.t, w.view().CheckAllowed(commands[0]), "%s must check the protocol version", builder)
	if w.view().ProtocolVersion() < fsm.CurrentProtocolVersion {
		return
	}
	for path, v := range fsmtest.Fields(&commands[0]) {
		if v.IsZero() && !slices.Contains(unsetFields, path) {
			w.t.Errorf("%s is not set: set it in %s, and give it a value in registerWithAllFields", path, builder)
		}
	}
}
