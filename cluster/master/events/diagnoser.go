package events

import (
	"context"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"raftmaster/cluster/master/admin"
	"raftmaster/fsm"
	"raftmaster/transport/adminapi"
	"raftmaster/transport/wait"
)

const (
	diagnoseInterval = 500 * time.Millisecond
	// diagnosisPause is the least time between two diagnoses of an application whose executors keep failing.
	diagnosisPause = 20 * time.Second
	// repeatAfter is the age at which an unchanged diagnosis is recorded again, so that it explains new failures.
	repeatAfter = adminapi.DiagnosisLifetime / 2
	// maxDiagnoses limits the diagnoses that are made at a time. One can take seconds if a worker is slow to serve its
	// logs, and it no longer explains an executor's failure after a minute.
	maxDiagnoses = 8
)

// Diagnoser records why applications fail while their workers still have the logs. It finds its work in the journal, so
// a new leader continues where the old one ended. All exported fields are required, and their functions
// must be safe for concurrent use.
type Diagnoser struct {
	Journal *admin.Journal
	// Leading reports whether this master is the leader.
	Leading func() bool
	// Diagnose returns the diagnosis of an application, or "", and advice. It may read logs.
	Diagnose func(ctx context.Context, appID string) (diagnosis, next string)
	// Record replicates an event.
	Record func(fsm.Event)

	seen uint64              // the Seq of the last event that was read
	apps map[string]*trouble // by ID, for the applications with a recent failure
}

// trouble is what the Diagnoser knows about an application.
type trouble struct {
	failedAt time.Time // of the last failure
	// pending is set if there was a failure since the last attempt. The next attempt is not before pausedUntil.
	pending     bool
	pausedUntil time.Time
	recorded    string // the last diagnosis
	recordedAt  time.Time
}

// Run records diagnoses until ctx is done.
func (d *Diagnoser) Run(ctx context.Context) {
	for wait.Sleep(ctx, diagnoseInterval) {
		d.round(ctx, time.Now())
	}
}

func (d *Diagnoser) round(ctx context.Context, now time.Time) {
	d.readJournal(now)
	var diagnoses errgroup.Group
	diagnoses.SetLimit(maxDiagnoses)
	for _, id := range slices.Sorted(maps.Keys(d.apps)) {
		t := d.apps[id]
		if !t.pending || now.Before(t.pausedUntil) || !d.Leading() || ctx.Err() != nil {
			continue
		}
		diagnoses.Go(func() error {
			d.diagnose(ctx, id, t, now)
			return nil
		})
	}
	_ = diagnoses.Wait() // none returns an error
}

// diagnose records the diagnosis of one application, if it is news.
func (d *Diagnoser) diagnose(ctx context.Context, id string, t *trouble, now time.Time) {
	t.pending = false
	diagnosis, next := d.Diagnose(ctx, id)
	if diagnosis == "" {
		return
	}
	t.pausedUntil = now.Add(diagnosisPause)
	if diagnosis != t.recorded || now.Sub(t.recordedAt) >= repeatAfter {
		d.Record(fsm.Event{
			Kind: fsm.EventDiagnosis, Subject: id, Message: "is failing", Failure: true,
			Diagnosis: diagnosis, Next: next,
		})
	}
}

// readJournal notes the new failures and diagnoses, and forgets the applications whose failures are old.
func (d *Diagnoser) readJournal(now time.Time) {
	if d.apps == nil {
		d.apps = map[string]*trouble{}
	}
	for _, e := range d.Journal.After(d.seen) {
		d.seen = e.Seq
		at := time.UnixMilli(e.TimeMillis)
		t := d.apps[e.JobID()]
		switch {
		case e.Kind == fsm.EventDiagnosis && t != nil:
			t.recorded = e.Diagnosis
			t.recordedAt = at
		case e.Failure && (e.Kind == fsm.EventApp || e.Kind == fsm.EventExecutor):
			if t == nil {
				t = &trouble{}
				d.apps[e.JobID()] = t
			}
			t.failedAt = at
			t.pending = true
		}
	}
	maps.DeleteFunc(d.apps, func(_ string, t *trouble) bool { return now.Sub(t.failedAt) > adminapi.DiagnosisLifetime })
}
