package leader

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// The driver has used up its three attempts when a master is elected.
func TestS22_G03_RegistrationDuringOutageIsResumed(t *testing.T) {
	w := newStandby(t)
	a := w.app(1)
	for range 3 { // at 0, 20 and 40 s
		a.register()
		w.advance(20 * time.Second)
	}
	w.clock.now = w.clock.now.Add(-15 * time.Second) // 45 s after the first
	w.elect()
	require.Empty(t, a.ids(), "responses before the driver acknowledged")
	require.Len(t, pushed[*sparkmsg.MasterChanged](a.conn), 1, "requests")
	a.acknowledgeQuery() // without an ID
	require.Len(t, a.ids(), 1, "responses")
	a.id = a.ids()[0]
	a.wantState(fsm.AppWaiting)
	a.acknowledge()
	require.Len(t, committed[fsm.RegisterApplication](w), 1, "registrations")
	assert.Empty(t, w.core.buffer.entries)
	assert.Zero(t, w.core.buffer.budget.total)
}

// An earlier leader may have queried the same driver, and its delayed MasterChanged would lead the driver away.
func TestBufferedDriverIsRemindedOfLeader(t *testing.T) {
	w := newStandby(t)
	a := w.app(1)
	a.register()
	w.elect()
	a.acknowledgeQuery()
	before := len(got[*sparkmsg.MasterChanged](w.net, a.addr))
	w.advance(defaultMaxMessageDelay)
	require.Len(t, got[*sparkmsg.MasterChanged](w.net, a.addr)[before:], 2, "reminders")
}

// commitRegistration commits an application's registration as a previous leader would have.
func commitRegistration(w *world, a *fakeApp) {
	w.t.Helper()
	payload, err := a.desc.MarshalPayload()
	require.NoError(w.t, err)
	w.commit(fsm.RegisterApplication{Meta: w.meta(), Name: a.desc.Name, Driver: toFSMAddress(a.addr),
		DefaultCores:   fsm.UnlimitedCores,
		DefaultProfile: fsm.Profile{MemoryMB: 1}, Payload: payload})
}

// Its buffered registration differs from that of the unconfirmed application at its address, so it gets a new ID and
// the old application fails.
func TestS22_NewDriverDoesNotInheritID(t *testing.T) {
	w := newStandby(t)
	first, second := w.app(1), w.app(2)
	commitRegistration(w, first)
	second.addr, second.conn = first.addr, w.conn(first.addr)
	second.register()
	w.elect()
	old := w.view().ApplicationAt(first.addr)
	require.NotNil(t, old)
	require.False(t, old.Confirmed, "the first application is confirmed")
	second.acknowledge()
	now := w.view().Application(old.ID)
	require.NotNil(t, now)
	assert.Equal(t, fsm.AppUnknown, now.State)
	ids := second.ids()
	require.Len(t, ids, 1, "responses")
	assert.NotEqual(t, old.ID, ids[0], "the new driver was given the id of the old one")
	assert.Empty(t, w.core.buffer.entries, "registrations still buffered")
}

// A driver gives up after 60 s, so a later acknowledgement without an ID must come from another one.
func TestB106_LateAcknowledgementWithoutIDIsFromNewDriver(t *testing.T) {
	for age, want := range map[time.Duration]int{registrationTimeout: 1,
		registrationTimeout + clockTolerance + time.Second: 0} {
		w := newStandby(t)
		a := w.app(1)
		commitRegistration(w, a)
		w.advance(age)
		a.online()
		w.elect()
		a.acknowledge()
		require.Len(t, a.ids(), want, "responses after %v", age)
	}
}

func TestS22_BufferedDriverGetsNoSecondID(t *testing.T) {
	for name, between := range map[string]func(w *world, a *fakeApp){
		"registered by another leader": func(w *world, a *fakeApp) {
			commitRegistration(w, a)
		},
		"finished and cleared": func(_ *world, a *fakeApp) { a.id = "app-cleared" },
		"connection closed":    func(w *world, a *fakeApp) { w.core.ConnClosed(a.addr, false, false) },
		"timed out":            func(w *world, _ *fakeApp) { w.advance(registrationTimeout) },
		"new connection":       func(_ *world, a *fakeApp) { a.online() },
	} {
		t.Run(name, func(t *testing.T) {
			w := newStandby(t)
			a := w.app(1)
			a.register()
			between(w, a)
			w.elect()
			a.acknowledge()
			require.Empty(t, committed[fsm.RegisterApplication](w), "registrations")
		})
	}
}

// The same master may win the next election.
func TestS22_UncommittedRegistrationIsBuffered(t *testing.T) {
	w := newWorld(t)
	a := w.app(1)
	w.held = true
	a.register()
	w.queue = nil
	w.core.Deposed(1)
	w.held = false
	w.term = 2
	w.elect()
	a.acknowledgeQuery()
	require.Len(t, a.ids(), 1, "responses")
	require.Len(t, activeIDs(w), 1, "applications")
}

// The buffered registration was committed after all.
func TestS22_RegistrationWithUnknownOutcomeGetsOneID(t *testing.T) {
	w := newWorld(t)
	a := w.app(1)
	w.held = true
	a.register()
	late := w.take()
	w.core.Deposed(1)
	w.commit(late...)
	w.held = false
	w.term = 2
	w.elect()
	a.acknowledgeQuery()
	require.Len(t, a.ids(), 1, "responses")
	require.Len(t, activeIDs(w), 1, "applications")
}

// acknowledgeQuery acknowledges the MasterChanged that arrived on the driver's own connection.
func (a *fakeApp) acknowledgeQuery() {
	a.queries = len(pushed[*sparkmsg.MasterChanged](a.conn))
	a.acknowledge()
}

func activeIDs(w *world) (ids []string) {
	w.view().ActiveApplications(func(a *fsm.Application) bool {
		ids = append(ids, a.ID)
		return true
	})
	return ids
}

func TestS22_LeaderBuffersNothing(t *testing.T) {
	w := newWorld(t)
	w.joinedApp(1)
	b := w.app(2)
	w.held = true
	b.register()
	w.fail(errors.New("overloaded"))
	assert.Empty(t, w.core.buffer.entries, "registrations buffered")
}

func TestS22_BufferIsBounded(t *testing.T) {
	w := newStandby(t)
	payload := make([]byte, fsm.MaxPayloadBytes)
	add := func(host string, n int) bool {
		reg := &appRegistration{src: source{conn: w.conn(sparkmsg.Address{Host: host})},
			driver: peer{addr: sparkmsg.Address{Host: fmt.Sprintf("d%d", n), Port: 1}},
			desc:   &sparkmsg.ApplicationDescription{}, payload: payload}
		w.core.buffer.add(reg)
		w.core.buffer.add(reg)
		return w.core.buffer.entries[reg.driver.addr] != nil
	}
	const fit = fsm.DefaultMaxStateBytes / 2 / fsm.MaxPayloadBytes
	for n := range 2 * fit {
		add(floodHost, n)
	}
	n := len(w.core.buffer.entries)
	assert.LessOrEqual(t, n, fit)
	assert.GreaterOrEqual(t, n, fit*3/4)
	assert.True(t, add("192.0.2.2", 2*fit), "registration from another address was not buffered")
	for addr, k := range w.core.buffer.entries {
		require.Nil(t, k.desc, "registration of %s keeps its decoded description", addr)
	}
	w.advance(registrationTimeout)
	assert.Empty(t, w.core.buffer.entries)
	assert.Zero(t, w.core.buffer.budget.total)
}
