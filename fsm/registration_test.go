package fsm_test

import (
	"bytes"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/fsm/fsmtest"
)

// These tests change one field of a registration at a time. A new field is subject to every check unless it is listed
// as an exception.

// notStored holds the fields that only direct Apply, and one that must be zero.
var notStored = []string{
	"RegisterWorker.ReplaceHolder", "RegisterApplication.KeepID", "RegisterApplication.HolderUnseen",
	"RegisterApplication.DefaultCores", "RegisterApplication.IDPattern", "RegisterApplication.NumberModulo",
	"RegisterApplication.NameAsID", "RegisterApplication.DefaultProfile.ID",
}

var ignoreSums = cmpopts.IgnoreUnexported(fsm.Worker{}, fsm.Application{}, fsm.Driver{})

type records struct {
	Worker      *fsm.Worker
	Application *fsm.Application
	Driver      *fsm.Driver
}

func recordsOf(v fsm.View) (r records) {
	for w := range v.Workers {
		r.Worker = w
	}
	for a := range v.ActiveApplications {
		r.Application = a
	}
	for d := range v.Drivers {
		r.Driver = d
	}
	return r
}

func machineAfter(t *testing.T, commands ...fsm.Command) *fsm.Machine {
	m := fsm.NewMachine()
	require.NoError(t, m.Apply(1, 1, fsm.RaiseProtocolVersion{Version: fsm.CurrentProtocolVersion}).Err)
	for _, cmd := range commands {
		require.NoError(t, m.Apply(m.View().Index()+1, 1, cmd).Err, "sampleCommands and vary must give valid values")
	}
	return m
}

// vary changes a field. A text grows by n bytes, and a list by n elements.
func vary(t *testing.T, v reflect.Value, n int) {
	switch {
	case v.Kind() == reflect.Bool:
		v.SetBool(!v.Bool())
	case v.CanInt():
		v.SetInt(v.Int() + int64(n))
	case v.CanUint():
		v.SetUint(v.Uint() + uint64(n))
	case v.Kind() == reflect.String:
		v.SetString(v.String() + strings.Repeat("x", n))
	case v.Type() == reflect.TypeFor[[]byte]():
		v.SetBytes(append(v.Bytes(), make([]byte, n)...))
	case v.Kind() == reflect.Slice:
		for i := range n {
			element := reflect.New(v.Type().Elem())
			fillZeros(t, element.Interface(), 1+i%fsm.MaxIDBytes)
			v.Set(reflect.Append(v, element.Elem()))
		}
	default:
		t.Fatalf("vary needs a case for %s", v.Type())
	}
}

func fillZeros(t *testing.T, pointer any, n int) {
	for _, v := range fsmtest.Fields(pointer) {
		if v.IsZero() {
			vary(t, v, n)
		}
	}
}

// fullSample returns a valid registration that sets all fields, even one that sampleCommands still lacks.
func fullSample[C fsm.Command](t *testing.T) (sample C) {
	for _, cmd := range sampleCommands() {
		if c, ok := cmd.(C); ok {
			sample = c
		}
	}
	fillZeros(t, &sample, 1)
	if c, ok := any(&sample).(*fsm.RegisterApplication); ok {
		c.DefaultProfile.ID = fsm.DefaultProfileID
	}
	return sample
}

type registration interface {
	fsm.Command
	HeapBytes() int
}

// fieldChange holds two registrations that differ in one field, and the records that each of them yields.
type fieldChange[C registration] struct {
	path            string
	sized           bool // the field is a text or a list whose length a peer chooses
	sample, changed C
	before, after   records
}

// isIn reports whether the field is, or is a part of, one of the named fields of the command.
func (f fieldChange[C]) isIn(names ...string) bool {
	return slices.Contains(names, strings.TrimSuffix(strings.Split(f.path, ".")[1], "[0]"))
}

// testFields runs the common checks and then more for each stored field. The strings name the places to change.
func testFields[C registration](t *testing.T, record, copier, checker string, more func(*testing.T, fieldChange[C])) {
	for _, path := range slices.Sorted(maps.Keys(fsmtest.Fields(new(C)))) {
		f := fieldChange[C]{path: path, sample: fullSample[C](t), changed: fullSample[C](t)}
		if f.isIn("Meta") || slices.Contains(notStored, path) {
			continue
		}
		t.Run(path, func(t *testing.T) {
			v := fsmtest.Fields(&f.changed)[path]
			vary(t, v, 16)
			before := machineAfter(t, f.sample).View()
			machine := machineAfter(t, f.changed)
			after := machine.View()
			f.before = recordsOf(before)
			f.after = recordsOf(after)
			require.False(t, cmp.Equal(f.before, f.after, ignoreSums),
				"%s is not stored: copy it in %s (if nested, see normalize.go), or list it in notStored", path, copier)
			require.NotEqual(t, before.Digest().String(), after.Digest().String(),
				`%s is not in the digest: export its field of %s, with the tag codec:",omitempty"`, path, record)

			restored, err := throughSnapshot(t, machine)
			if err != nil {
				t.Fatalf("snapshotReader.add%s must keep %s: %v", record, lostField[C](t), err)
			}
			assert.Empty(t, cmp.Diff(f.after, recordsOf(restored.View()), ignoreSums),
				"snapshotReader.add%s must keep every field", record)

			f.sized = (v.Kind() == reflect.String || v.Kind() == reflect.Slice) && !f.isIn("Source", "IDPattern")
			if f.sized {
				checkLimit[C](t, path, checker)
				charged := assert.Greater(t, after.Totals().HeapBytes, before.Totals().HeapBytes,
					"%s is not charged to the budget: count it in %s.HeapBytes", path, record)
				if charged && path != "SubmitDriver.Client" && path != "SubmitDriver.Release" {
					assert.Greater(t, f.changed.HeapBytes(), f.sample.HeapBytes(),
						"%s is not reserved by %T.HeapBytes: copy it in %s", path, f.sample, copier)
				}
			}
			more(t, f)
		})
	}
}

func throughSnapshot(t *testing.T, m *fsm.Machine) (*fsm.Machine, error) {
	var snapshot bytes.Buffer
	require.NoError(t, m.Snapshot().Write(&snapshot))
	return fsm.Restore(&snapshot)
}

// lostField returns the field without which a snapshot can be restored. Restore itself sees only a wrong digest.
func lostField[C registration](t *testing.T) string {
	for path := range fsmtest.Fields(new(C)) {
		cmd := fullSample[C](t)
		fsmtest.Fields(&cmd)[path].SetZero()
		m := machineAfter(t)
		if m.Apply(2, 1, cmd).Err != nil {
			continue
		}
		if _, err := throughSnapshot(t, m); err == nil {
			return path
		}
	}
	return "every field"
}

func checkLimit[C registration](t *testing.T, path, checker string) {
	cmd := fullSample[C](t)
	limit := max(fsm.MaxTextBytes, fsm.MaxListEntries)
	if strings.HasSuffix(path, ".Payload") {
		limit = fsm.MaxPayloadBytes
	}
	vary(t, fsmtest.Fields(&cmd)[path], limit)
	assert.Error(t, machineAfter(t).Apply(2, 1, cmd).Err, "%s has no length limit: check it in %s", path, checker)
}

func TestRegistrationFieldsOfAWorker(t *testing.T) {
	testFields(t, "Worker", "RegisterWorker.copyTo", "checkWorker", checkWorkerField)
}

func checkWorkerField(t *testing.T, f fieldChange[fsm.RegisterWorker]) {
	assert.True(t, f.changed.SameOffer(f.after.Worker), "SameOffer must normalize %s as registerWorker does", f.path)
	assert.Equal(t, f.isIn("Address", "Source", "WireVersions"), f.changed.SameOffer(f.before.Worker),
		"SameOffer after a change of %s: it compares what RegisterWorker.copyTo copies, except the route", f.path)
	if f.sized && f.isIn("Resources") {
		assert.Greater(t, fsm.ResourcesWeight(f.changed.Resources), fsm.ResourcesWeight(f.sample.Resources),
			"%s has no weight: count it in resourcesWeight", f.path)
	}
	if f.isIn("ID") {
		return // That is another worker.
	}
	refreshed := recordsOf(machineAfter(t, f.sample, f.changed).View())
	assert.Empty(t, cmp.Diff(f.after, refreshed, ignoreSums),
		"%s is stale after refreshWorker: copy it in RegisterWorker.copyTo", f.path)
	revived := recordsOf(machineAfter(t, f.sample, fsm.RemoveWorker{ID: f.sample.ID}, f.changed).View())
	assert.Empty(t, cmp.Diff(f.after, revived, ignoreSums),
		"%s is stale after reviveRegistered: copy it in RegisterWorker.copyTo", f.path)
}

func TestRegistrationFieldsOfAnApplication(t *testing.T) {
	testFields(t, "Application", "RegisterApplication.application", "checkApplication", checkApplicationField)
}

func checkApplicationField(t *testing.T, f fieldChange[fsm.RegisterApplication]) {
	if f.sized && !f.isIn("Driver", "Payload") {
		assert.Greater(t, fsm.ApplicationWeight(f.after.Application), fsm.ApplicationWeight(f.before.Application),
			"%s has no weight: count it in applicationWeight", f.path)
	}
}

func TestRegistrationFieldsOfADriver(t *testing.T) {
	testFields(t, "Driver", "SubmitDriver.driver", "checkSubmission", checkDriverField)
}

func checkDriverField(t *testing.T, f fieldChange[fsm.SubmitDriver]) {
	before := fsm.Successor(f.before.Driver, f.sample.Meta)
	after := fsm.Successor(f.after.Driver, f.sample.Meta)
	assert.False(t, reflect.DeepEqual(before, after), "%s is lost in a relaunch: copy it in Driver.resubmitted", f.path)
}
