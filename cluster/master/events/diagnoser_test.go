package events

import (
	"context"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/cluster/master/admin"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
)

func TestDiagnoserRecordsEachFindingOnce(t *testing.T) {
	journal := admin.OpenJournal(filepath.Join(t.TempDir(), "events.log"), hclog.NewNullLogger())
	now := time.Unix(1_000_000, 0)
	leading := false
	finding := "out of memory"
	var recorded []string
	d := &Diagnoser{
		Journal:  journal,
		Leading:  func() bool { return leading },
		Diagnose: func(context.Context, string) (string, string) { return finding, "" },
		Record: func(e fsm.Event) {
			e.TimeMillis = now.UnixMilli()
			journal.Add(e)
			recorded = append(recorded, e.Subject+": "+e.Diagnosis)
		},
	}
	fail := func() {
		journal.Add(fsm.Event{TimeMillis: now.UnixMilli(), Kind: fsm.EventExecutor, Subject: "app/1", Failure: true})
	}
	expect := func(when string, after time.Duration, want ...string) {
		t.Helper()
		recorded = nil
		now = now.Add(after)
		d.round(t.Context(), now)
		assert.Equal(t, want, recorded, when)
	}
	fail()
	expect("on a standby", time.Second)
	leading = true
	expect("after the election", time.Second, "app: out of memory")
	fail()
	expect("the same again", diagnosisPause)
	fail()
	finding = "disk full"
	expect("during the pause", time.Second)
	expect("after the pause", diagnosisPause, "app: disk full")
	expect("without a failure", repeatAfter)
	fail()
	expect("much later", time.Second, "app: disk full")
}

// A diagnosis that comes more than a minute after an executor's failure no longer explains it.
func TestSlowLogsDoNotCostDiagnoses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const apps, readTime = 100, 3 * time.Second
		journal := admin.OpenJournal("", hclog.NewNullLogger())
		for i := range apps {
			journal.Add(fsm.Event{
				TimeMillis: time.Now().UnixMilli(), Kind: fsm.EventExecutor, Subject: fmt.Sprint(i, "/0"),
				Failure: true,
			})
		}
		d := &Diagnoser{
			Journal: journal,
			Leading: func() bool { return true },
			Diagnose: func(context.Context, string) (string, string) {
				time.Sleep(readTime)
				return "out of memory", ""
			},
			Record: func(e fsm.Event) {
				e.TimeMillis = time.Now().UnixMilli()
				journal.Add(e)
			},
		}
		d.round(t.Context(), time.Now())
		page, err := adminapi.SelectEvents(journal.All(), url.Values{"kind": {fsm.EventExecutor}}, time.Now())
		require.NoError(t, err)
		explained := slices.DeleteFunc(page.Rows, func(e *adminapi.Event) bool { return e.Diagnosis == "" })
		assert.Len(t, explained, apps, "failures with a diagnosis")
	})
}
