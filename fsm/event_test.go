package fsm_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

func action(subject string) fsm.Command {
	return fsm.RecordEvent{Event: fsm.Event{Kind: fsm.EventOperator, Subject: subject, Actor: "ops"}}
}

func TestCommandsProduceEvents(t *testing.T) {
	const app, driver = "app-20260102030405-0000", "driver-20260102030405-0000"
	meta, status := fsm.Meta{NowMillis: 1234, Stamp: "20260102030405"}, 1
	worker := fsm.RegisterWorker{Meta: meta, ID: "w", Host: "h", Port: 1, Address: fsm.Address{Host: "h", Port: 1},
		Cores: 4, MemoryMB: 4096, Source: "10.0.0.1"}
	second := worker
	second.ID, second.Port, second.Address.Port = "w2", 2, 2
	m, last := fsm.NewMachine(), uint64(0)
	for i, c := range []struct {
		cmd  fsm.Command
		want []string
	}{
		{worker, []string{"worker w registered () false"}},
		{worker, nil},
		{fsm.RegisterApplication{Meta: meta, Name: "etl", User: "ann", Driver: fsm.Address{Host: "d", Port: 1},
			DefaultCores: fsm.UnlimitedCores}, []string{"app " + app + " registered () false etl ann"}},
		{fsm.PlaceExecutors{Meta: meta, Placements: []fsm.Placement{{AppID: app, WorkerID: "w", Cores: 1,
			MemoryMB: 1024}}}, nil},
		{fsm.ExecutorChanged{Meta: meta, AppID: app, WorkerID: "w", State: fsm.ExecutorExited, ExitStatus: &status},
			[]string{"executor " + app + "/0 failed (on w: EXITED) true etl ann"}},
		{fsm.FinishApplication{Meta: meta, AppID: app, State: fsm.AppKilled, Reason: "why"},
			[]string{"app " + app + " killed (why) false etl ann"}},
		{fsm.SubmitDriver{Meta: meta, Cores: 1, MemoryMB: 1, MainClass: "Main", Name: "export", User: "bob"},
			[]string{"driver " + driver + " submitted (Main) false export bob"}},
		{fsm.PlaceDrivers{Meta: meta, Placements: []fsm.DriverPlacement{{DriverID: driver, WorkerID: "w"}}},
			[]string{"driver " + driver + " launched (on w) false export bob"}},
		{fsm.DecommissionWorkers{Meta: meta, IDs: []string{"w"}}, []string{"worker w decommissioned () false"}},
		{fsm.RemoveWorker{Meta: meta, ID: "w", Reason: "silent"},
			[]string{"worker w lost (silent) true",
				"driver " + driver + " failed (worker lost: silent) true export bob"}},
		{fsm.ReconcileWorker{Meta: meta, WorkerID: "w"}, []string{"worker w returned () false"}},
		{fsm.RemoveWorker{Meta: meta, ID: "w", Reason: "stop"}, []string{"worker w removed (stop) false"}},
		{second, []string{"worker w2 registered () false"}},
		{fsm.RemoveWorker{Meta: meta, ID: "w2", Reason: "stop"}, []string{"worker w2 lost (stop) true"}},
		{fsm.ReconcileWorker{Meta: meta, WorkerID: "w2"}, []string{"worker w2 returned () false"}},
		{fsm.RemoveWorker{Meta: meta, ID: "w2", Code: fsm.ReasonStopped}, []string{"worker w2 stopped () false"}},
		{fsm.ReconcileWorker{Meta: meta, WorkerID: "w2"}, []string{"worker w2 returned () false"}},
		{fsm.DrainHost{Meta: meta, Host: "h", On: true}, nil},
		{fsm.RemoveWorker{Meta: meta, ID: "w2", Reason: "stop"}, []string{"worker w2 removed (stop) false"}},
		{fsm.SubmitDriver{Meta: meta, Cores: 1, MemoryMB: 1, MainClass: "org.apache.spark.deploy.InProcessSparkSubmit",
			JarURL: "https://ann:secret@h/etl.py?signature=a/b"},
			[]string{"driver driver-20260102030405-0001 submitted (etl.py) false"}},
	} {
		r := m.Apply(uint64(i+1), 7, c.cmd)
		var got []string
		for _, e := range r.Events {
			text := fmt.Sprintln(e.Kind, e.Subject, e.Message, "("+e.Reason+")", e.Failure, e.Name, e.User)
			got = append(got, strings.TrimSpace(text))
			assert.Greater(t, e.Seq, last, "event %+v", e)
			assert.EqualValues(t, 1234, e.TimeMillis, "event %+v", e)
			assert.EqualValues(t, 7, e.Term, "event %+v", e)
			last = e.Seq
		}
		assert.NoError(t, r.Err, "apply %T", c.cmd)
		assert.Equal(t, c.want, got, "events of %T", c.cmd)
	}
}

func TestActionsAreBoundedAndInSnapshots(t *testing.T) {
	var commands []fsm.Command
	for i := range fsm.MaxActions + 5 {
		commands = append(commands, action(fmt.Sprint(i, " ", strings.Repeat("é", 2000))),
			fsm.RecordEvent{Event: fsm.Event{Kind: "leader"}})
	}
	m := machineOf(t, commands)
	actions := m.View().Actions()
	require.Len(t, actions, fsm.MaxActions)
	require.Regexp(t, `^5 `, actions[0].Subject)
	require.LessOrEqual(t, len(actions[0].Subject), 512)
	restored, err := fsm.Restore(bytes.NewReader(snapshotOf(t, m)))
	require.NoError(t, err)
	assert.Equal(t, actions, restored.View().Actions(), "the actions did not survive a snapshot")
}

// A cluster that restores a snapshot keeps its own actions.
func TestActionsAfterRestore(t *testing.T) {
	data := snapshotOf(t, machineOf(t, []fsm.Command{fsm.CheckDigest{}, action("old")}))
	v := machineOf(t, []fsm.Command{action("own"), fsm.StageRestore{RestoreID: "r", Data: data},
		fsm.CommitRestore{RestoreID: "r", Chunks: 1}}).View()
	got := v.Actions()
	require.Len(t, got, 1)
	assert.Equal(t, "own", got[0].Subject)
	assert.Equal(t, v.Digest(), fsm.RecomputeDigest(v))
}
