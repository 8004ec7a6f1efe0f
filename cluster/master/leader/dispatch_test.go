package leader

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
		assert.NotEqual(t, err == nil, answer == nil,
			"%s: answer %+v, error %v; want one of them", m.MessageName(), answer, err)
	}
	require.Empty(t, w.proposed, "commands")
}

// Submission clients skip a master whose text has this prefix, and exit on any other text.
func TestB134_StandbyRefusalHasSparksPrefix(t *testing.T) {
	const prefix = "Current state is not alive: STANDBY."
	w := newStandby(t)
	text := func(m sparkmsg.Message) string {
		answer, err := w.ask(nil, m)()
		require.NoError(t, err, "%s failed", m.MessageName())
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
			assert.Equal(t, expected, text(m), m.MessageName())
		}
	}
}

func TestLeaderWithoutLeaseAnswersAsStandby(t *testing.T) {
	w := newWorld(t)
	*w.lease = false
	w.held = true // No commit succeeds.
	for _, m := range standbyAsks() {
		answer, err := w.ask(nil, m)()
		if r, ok := answer.(*sparkmsg.SubmitDriverResponse); ok {
			assert.Regexp(t, `^Current state is not alive: STANDBY`, r.Message)
		}
		if b, ok := answer.(*sparkmsg.Boolean); ok && b.Value {
			t.Errorf("%s was answered with true", m.MessageName())
		}
		if answer == nil && err == nil {
			t.Errorf("%s was not answered", m.MessageName())
		}
	}
	assert.False(t, w.core.Status().Leading, "Status.Leading is true without a lease")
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
	require.Empty(t, errs, "responses before the commit")
	w.fail(errors.New("no quorum"))
	require.Empty(t, errs, "responses while leadership is unclear")
	w.held, *w.lease = false, true
	w.advance(retryDelay)
	require.Len(t, errs, 1, "responses")
	assert.NoError(t, errs[0])
	fw.report(a.id, 0, sparkmsg.ExecutorRunning, nil)
}

// An error makes the worker retry, so the update is not lost.
func TestS37_StandbyFailsExecutorUpdates(t *testing.T) {
	w := newStandby(t)
	_, err := w.ask(nil, &sparkmsg.ExecutorStateChanged{AppID: "app-1",
		State: sparkmsg.ExecutorExited})()
	assert.ErrorIs(t, err, errNotLeader)
}

func TestB142_ClearCompletedRemovesFinishedApplications(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	b := w.joinedApp(2)
	a.send(&sparkmsg.UnregisterApplication{AppID: a.id})
	assert.True(t, w.askBool(nil, &sparkmsg.RequestClearCompletedDriversAndApps{}), "response is false")
	assert.Nil(t, a.entry())
	assert.NotNil(t, b.entry())
}

// Unlike in Spark, ready means that requests are served (G-73).
func TestB143_OnlyLeaderIsReady(t *testing.T) {
	assert.False(t, newStandby(t).readyz(), "a standby is ready")
	assert.True(t, newWorld(t).readyz(), "a leader is not ready")
}

func (w *world) readyz() bool { return w.askBool(nil, &sparkmsg.RequestReadyz{}) }

// An unsupported request gets an error, and an unsupported one-way message is ignored.
func TestB002_UnsupportedMessages(t *testing.T) {
	w := newWorld(t)
	answer, err := w.ask(nil, &sparkmsg.RegisterWorker{})()
	assert.ErrorIs(t, err, errUnsupported)
	assert.Nil(t, answer)
	fw := w.worker(1)
	for _, m := range []sparkmsg.Message{&sparkmsg.KillDriver{DriverID: "d"}, &sparkmsg.RequestReadyz{},
		&sparkmsg.DriverStateChanged{DriverID: "d"}} {
		fw.send(m)
	}
	require.Empty(t, fw.conn.pushes, "pushes")
	require.Empty(t, w.net.order, "messages")
}

func TestRejectedCommandFailsRequest(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1, initialLimit(0))
	_, err := w.ask(&a.addr, &sparkmsg.RequestExecutors{AppID: a.id,
		ResourceProfileToTotalExecs: []sparkmsg.ProfileTotal{{Profile: a.desc.DefaultProfile, Total: -1}}})()
	assert.ErrorIs(t, err, fsm.ErrInvalidCommand, "a target of -1")
	p, _ := a.entry().Profile(0)
	assert.Zero(t, p.Target)
}

func TestObserverReceivesCommits(t *testing.T) {
	w := newWorld(t)
	o := &recordingObserver{}
	w.observer.Observer = o
	w.joined(1)
	w.joinedApp(1)
	for _, want := range []string{"committed RegisterWorker", "committed RegisterApplication",
		"committed PlaceExecutors"} {
		assert.Contains(t, o.text.String(), want+"\n")
	}
}
