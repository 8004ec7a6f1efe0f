package leader

import (
	"errors"
	"strings"
	"testing"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// standbyAsks returns one of each request that a master receives.
func standbyAsks() []sparkmsg.Message {
	return []sparkmsg.Message{
		&sparkmsg.RequestSubmitDriver{DriverDescription: &sparkmsg.DriverDescription{}},
		&sparkmsg.RequestKillDriver{DriverID: "driver-1"},
		&sparkmsg.RequestKillAllDrivers{}, &sparkmsg.RequestDriverStatus{DriverID: "driver-1"},
		&sparkmsg.RequestReadyz{},
		&sparkmsg.RequestClearCompletedDriversAndApps{}, &sparkmsg.ExecutorStateChanged{AppID: "app-1"},
		&sparkmsg.RequestExecutors{AppID: "app-1"}, &sparkmsg.KillExecutors{AppID: "app-1"},
	}
}

// An unanswered request would cost the peer its connection after 120 s.
func TestStandbyAnswersEveryRequest(t *testing.T) {
	w := newStandby(t)
	for _, m := range standbyAsks() {
		answer, err := w.ask(nil, m)()
		if (answer == nil) == (err == nil) {
			t.Errorf("%s: answer %+v, error %v; want one of them", m.MessageName(), answer, err)
		}
	}
	wantLen(t, "commands", w.proposed, 0)
}

// Submission clients skip a master whose text has this prefix, and exit on any other text.
func TestB134_StandbyRefusalHasSparksPrefix(t *testing.T) {
	const prefix = "Current state is not alive: STANDBY."
	w := newStandby(t)
	text := func(m sparkmsg.Message) string {
		answer, err := w.ask(nil, m)()
		if err != nil {
			t.Fatalf("%s failed: %v", m.MessageName(), err)
		}
		switch r := answer.(type) {
		case *sparkmsg.SubmitDriverResponse:
			if !r.Success && r.DriverID == nil {
				return r.Message
			}
		case *sparkmsg.KillDriverResponse:
			if !r.Success && r.DriverID == "driver-1" {
				return r.Message
			}
		case *sparkmsg.KillAllDriversResponse:
			if !r.Success {
				return r.Message
			}
		case *sparkmsg.DriverStatusResponse:
			if !r.Found && r.State == nil && r.Exception != nil {
				return r.Exception.Message
			}
		}
		t.Fatalf("%s was answered with %+v", m.MessageName(), answer)
		return ""
	}
	want := map[string]string{
		"RequestSubmitDriver":   prefix + " Can only accept driver submissions in ALIVE state.",
		"RequestKillDriver":     prefix + " Can only kill drivers in ALIVE state.",
		"RequestKillAllDrivers": prefix + " Can only kill drivers in ALIVE state.",
		"RequestDriverStatus":   prefix + " Can only request driver status in ALIVE state.",
	}
	for _, m := range standbyAsks() {
		if expected, ok := want[m.MessageName()]; ok {
			if s := text(m); s != expected {
				t.Errorf("%s: %q, want %q", m.MessageName(), s, expected)
			}
		}
	}
}

func TestLeaderWithoutLeaseAnswersAsStandby(t *testing.T) {
	w := newWorld(t)
	*w.lease = false
	w.held = true // No commit succeeds.
	for _, m := range standbyAsks() {
		answer, err := w.ask(nil, m)()
		if r, ok := answer.(*sparkmsg.SubmitDriverResponse); ok &&
			!strings.HasPrefix(r.Message, "Current state is not alive: STANDBY") {
			t.Errorf("the text is %q", r.Message)
		}
		if b, ok := answer.(*sparkmsg.Boolean); ok && b.Value {
			t.Errorf("%s was answered with true", m.MessageName())
		}
		if answer == nil && err == nil {
			t.Errorf("%s was not answered", m.MessageName())
		}
	}
	if w.core.Status().Leading {
		t.Error("Status.Leading is true without a lease")
	}
}

// During a brief lease lapse a request that needs a commit is accepted, because the commit proves leadership.
func TestLeaderWithoutLeaseAnswersByCommit(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	*w.lease = false
	w.held = true
	report := &sparkmsg.ExecutorStateChanged{AppID: a.id, State: sparkmsg.ExecutorRunning}
	var errs []error
	w.core.Ask(fw.conn, &fw.addr, report, func(_ sparkmsg.Message, err error) { errs = append(errs, err) })
	wantLen(t, "responses before the commit", errs, 0)
	w.fail(errors.New("no quorum"))
	wantLen(t, "responses while leadership is unclear", errs, 0)
	w.held, *w.lease = false, true
	w.advance(retryDelay)
	if len(errs) != 1 || errs[0] != nil {
		t.Errorf("responses = %v, want one without a failure", errs)
	}
	fw.report(a.id, 0, sparkmsg.ExecutorRunning, nil)
}

// An error makes the worker retry, so the update is not lost.
func TestS37_StandbyFailsExecutorUpdates(t *testing.T) {
	w := newStandby(t)
	if _, err := w.ask(nil, &sparkmsg.ExecutorStateChanged{AppID: "app-1",
		State: sparkmsg.ExecutorExited})(); !errors.Is(err, errNotLeader) {
		t.Errorf("the failure is %v", err)
	}
}

func TestB142_ClearCompletedRemovesFinishedApplications(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	b := w.joinedApp(2)
	a.send(&sparkmsg.UnregisterApplication{AppID: a.id})
	if !w.askBool(nil, &sparkmsg.RequestClearCompletedDriversAndApps{}) {
		t.Error("response is false")
	}
	if a.entry() != nil || b.entry() == nil {
		t.Errorf("left: %+v and %+v", a.entry(), b.entry())
	}
}

// Unlike in Spark, ready means that requests are served (G-73).
func TestB143_OnlyLeaderIsReady(t *testing.T) {
	if newStandby(t).readyz() {
		t.Error("a standby is ready")
	}
	if !newWorld(t).readyz() {
		t.Error("a leader is not ready")
	}
}

func (w *world) readyz() bool { return w.askBool(nil, &sparkmsg.RequestReadyz{}) }

// An unsupported request gets an error, and an unsupported one-way message is ignored.
func TestB002_UnsupportedMessages(t *testing.T) {
	w := newWorld(t)
	if answer, err := w.ask(nil, &sparkmsg.RegisterWorker{})(); answer != nil || !errors.Is(err, errUnsupported) {
		t.Errorf("response is %+v, %v", answer, err)
	}
	fw := w.worker(1)
	for _, m := range []sparkmsg.Message{&sparkmsg.KillDriver{DriverID: "d"}, &sparkmsg.RequestReadyz{},
		&sparkmsg.DriverStateChanged{DriverID: "d"}} {
		fw.send(m)
	}
	wantLen(t, "pushes", fw.conn.pushes, 0)
	wantLen(t, "messages", w.net.order, 0)
}

func TestRejectedCommandFailsRequest(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1, initialLimit(0))
	_, err := w.ask(&a.addr, &sparkmsg.RequestExecutors{AppID: a.id,
		ResourceProfileToTotalExecs: []sparkmsg.ProfileTotal{{Profile: a.desc.DefaultProfile, Total: -1}}})()
	if !errors.Is(err, fsm.ErrInvalidCommand) {
		t.Errorf("a target of -1 returned %v", err)
	}
	if p, _ := a.entry().Profile(0); p.Target != 0 {
		t.Errorf("the target is %d", p.Target)
	}
}

func TestObserverReceivesCommits(t *testing.T) {
	w := newWorld(t)
	o := &recordingObserver{}
	w.observer.Observer = o
	w.joined(1)
	w.joinedApp(1)
	for _, want := range []string{"committed RegisterWorker", "committed RegisterApplication",
		"committed PlaceExecutors"} {
		if !strings.Contains(o.text.String(), want+"\n") {
			t.Errorf("%q is missing in:\n%s", want, o.text.String())
		}
	}
}
