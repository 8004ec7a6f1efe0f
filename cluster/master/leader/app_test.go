package leader

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

// Only one master may respond to a driver (B-107).
func TestB100_StandbyIgnoresRegisterApplication(t *testing.T) {
	w := newStandby(t)
	a := w.app(1)
	a.register()
	wantLen(t, "messages", w.net.order, 0)
	wantLen(t, "pushes", a.conn.pushes, 0)
	wantLen(t, "commands", w.proposed, 0)
}

func TestB100_LeaderWithoutLeaseIgnoresRegisterApplication(t *testing.T) {
	w := newWorld(t)
	*w.lease = false
	a := w.app(1)
	a.register()
	wantLen(t, "messages", w.net.order, 0)
	wantLen(t, "pushes", a.conn.pushes, 0)
}

// The response goes to the address in the endpoint reference.
func TestB101_RegisterApplicationIsStoredAnsweredAndScheduled(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.app(1)
	w.held = true
	a.register()
	wantLen(t, "messages before the commit", w.net.outbox[a.addr], 0)
	w.held = false
	w.settle()
	msgs := w.net.outbox[a.addr]
	first, ok := msgs[0].msg.(*sparkmsg.RegisteredApplication)
	require.True(t, ok, "ok")
	require.Equal(t, "AppClient", msgs[0].endpoint)
	require.Equal(t, "master1:7077", first.Master.Address.String())
	a.id = first.AppID
	e := a.entry()
	require.NotNil(t, e)
	require.Equal(t, "app 1", e.Name)
	require.Equal(t, "etl", e.User)
	require.Equal(t, toFSMAddress(a.addr), e.Driver)
	require.Equal(t, fsm.WireVersionSet(wireE), e.WireVersions)
	wantLen(t, "launches", fw.launches(), 4)
	l := asReceived(t, fw.launches()[0], sparkmsg.WireE)
	assert.Equal(t, a.desc.Command.MainClass, l.AppDesc.Command.MainClass, "the launch")
	assert.EqualValues(t, 1024, l.Memory)
	assert.EqualValues(t, 1, l.Cores)
	assert.True(t, a.conn.trusted, "frame limit was not lifted for a registered driver")
}

func TestB101_InvalidApplicationIsRejected(t *testing.T) {
	w := newWorld(t)
	a := w.app(1, func(d *sparkmsg.ApplicationDescription) { d.Name = strings.Repeat("n", fsm.MaxTextBytes+1) })
	a.register()
	wantLen(t, "RegisteredApplication", a.ids(), 0)
	wantLen(t, "ApplicationRemoved", pushed[*sparkmsg.ApplicationRemoved](a.conn), 1)
}

func TestB101_RegistrationWithoutReferenceOrDescriptionIsDropped(t *testing.T) {
	w := newWorld(t)
	a := w.app(1)
	a.send(&sparkmsg.RegisterApplication{AppDescription: a.desc, Driver: sparkmsg.EndpointRef{Name: "AppClient"}})
	addr := a.addr
	a.send(&sparkmsg.RegisterApplication{Driver: sparkmsg.EndpointRef{Name: "AppClient", Address: &addr}})
	wantLen(t, "RegisterApplication commands", committed[fsm.RegisterApplication](w), 0)
}

// A failed commit is no reason to reject the application. The driver retries by itself (B-106).
func TestB101_UncommittedRegistrationIsSilent(t *testing.T) {
	w := newWorld(t)
	w.held = true
	a := w.app(1)
	a.register()
	w.held = false
	w.fail(errors.New("outcome unknown"))
	wantLen(t, "pushes", a.conn.pushes, 0)
	a.register()
	wantLen(t, "ids", a.ids(), 1)
}

func TestB102_G01_RepeatedRegistrationOnSameConnectionKeepsID(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1)
	id := a.id
	require.True(t, a.target(2), "RequestExecutors was answered with false")
	require.True(t, a.entry().Confirmed, "application is not confirmed after its driver used the ID")
	a.register()
	wantLen(t, "responses", a.ids(), 2)
	require.Equal(t, id, a.id, "the driver has ID")
	a.wantState(fsm.AppRunning)
	wantLen(t, "executors", a.executors(), 4)
	wantLen(t, "kills", fw.kills(), 0)
	assert.Equal(t, 1, w.machine.View().Totals().AppsWaiting+w.machine.View().Totals().AppsRunning,
		"applications are active")
}

func TestB102_ConcurrentRegistrationsGetOneID(t *testing.T) {
	w := newWorld(t)
	a := w.app(1)
	w.held = true
	a.register()
	a.register()
	w.held = false
	w.settle()
	ids := a.ids()
	wantLen(t, "responses", ids, 2)
	assert.Equal(t, ids[1], ids[0], "the driver was given")
}

// The first response was lost, and the driver registers again on another connection.
func TestB102_RepeatedRegistrationBeforeConfirmationKeepsID(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	id := a.id
	a.conn = w.conn(a.addr)
	a.register()
	require.Equal(t, id, a.id, "the driver has ID")
	w.failover() // The same holds on a leader that has not seen the first registration.
	a.online()
	a.register()
	require.Equal(t, id, a.id, "after a takeover the driver has ID")
}

// The old application fails, and its removal is not sent to the new driver.
func TestB102_NewDriverOnReusedPortGetsNewID(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	old := w.joinedApp(1)
	old.target(4)
	fw.runAll()
	newcomer := w.app(1)
	newcomer.register()
	newcomer.send(&sparkmsg.MasterChangeAcknowledged{}) // The new driver has no ID.
	require.NotEqual(t, old.id, newcomer.id, "both drivers have ID")
	old.wantState(fsm.AppFailed)
	newcomer.wantState(fsm.AppRunning)
	wantLen(t, "executors of the old driver", old.executors(), 0)
	wantLen(t, "kills", fw.kills(), 4)
	wantLen(t, "ApplicationRemoved", got[*sparkmsg.ApplicationRemoved](w.net, newcomer.addr), 0)
	_, ok := w.core.term.apps.sessions[old.id]
	assert.False(t, ok, "old application still has a session")
}

func TestB103_InitialApplicationState(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.DefaultCores = 3 })
	a := w.joinedApp(1)
	e := a.entry()
	p, _ := e.Profile(fsm.DefaultProfileID)
	assert.Equal(t, fsm.AppWaiting, e.State)
	assert.Zero(t, e.CoresGranted)
	assert.Zero(t, e.EndMillis)
	assert.Zero(t, e.NextExecutorID)
	assert.Equal(t, fsm.UnlimitedExecutors, p.Target)
	assert.Equal(t, 3, e.RequestedCores, "without spark.cores.max it may have %d cores", e.RequestedCores)
	b := w.joinedApp(2, maxCores(7), initialLimit(2))
	p, _ = b.entry().Profile(fsm.DefaultProfileID)
	assert.Equal(t, 7, b.entry().RequestedCores)
	assert.Equal(t, 2, p.Target)
	if c := newWorld(t).joinedApp(1); c.entry().RequestedCores != fsm.UnlimitedCores {
		t.Errorf("without any limit it may have %d cores", c.entry().RequestedCores)
	}
}

func TestB103_DefaultProfileUsesSparksDefaultMemory(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1, func(d *sparkmsg.ApplicationDescription) { d.DefaultProfile.ExecutorResources = nil })
	p, _ := a.entry().Profile(fsm.DefaultProfileID)
	assert.Equal(t, 1024, p.Profile.MemoryMB)
	assert.Nil(t, p.Profile.Cores)
}

// An application is RUNNING from its first allocation.
func TestB104_StateFollowsExecutors(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1, maxCores(1))
	a.wantState(fsm.AppWaiting)
	fw := w.joined(1)
	a.wantState(fsm.AppRunning)
	fw.wantState(fsm.WorkerAlive)
}

func TestB105_ApplicationIDsAreStampedAndNumbered(t *testing.T) {
	w := newWorld(t, func(c *Config) { c.Location = time.FixedZone("east", 2*3600) })
	a, b := w.joinedApp(1), w.joinedApp(2)
	assert.Equal(t, "app-20260301143045-0000", a.id)
	assert.Equal(t, "app-20260301143045-0001", b.id)
}

// A driver registers three times, 20 s apart.
func TestB106_ThreeAttemptsGetOneID(t *testing.T) {
	w := newWorld(t)
	a := w.app(1)
	for range 3 {
		a.register()
		w.advance(20 * time.Second)
	}
	ids := a.ids()
	wantLen(t, "responses", ids, 3)
	assert.Equal(t, ids[1], ids[0])
	assert.Equal(t, ids[2], ids[1])
	wantLen(t, "executors", a.executors(), 0)
}

func TestB106_AttemptsWithoutLeaderCommitNothing(t *testing.T) {
	w := newStandby(t)
	a := w.app(1)
	a.register()
	w.advance(20 * time.Second)
	w.core.ConnClosed(a.addr, true) // This drops the buffered registration.
	w.elect()
	wantLen(t, "responses before the second attempt", a.ids(), 0)
	a.register()
	wantLen(t, "responses", a.ids(), 1)
	assert.Equal(t, "app-20260301123105-0000", a.id, "ID")
}

// Standbys are silent, the old leader is stopped by its lease, and the new leader confirms the ID.
func TestB107_G02_SeveralMastersGiveDriverOneID(t *testing.T) {
	w := newWorld(t)
	a := w.app(1)
	a.register()
	first := a.id
	old, oldNet := w.failover()
	a.online()
	// The old leader, without a lease, receives the driver's second attempt.
	addr := a.addr
	again := &sparkmsg.RegisterApplication{AppDescription: a.desc,
		Driver: sparkmsg.EndpointRef{Name: "AppClient", Address: &addr}}
	before := len(oldNet.order)
	old.OneWay(w.conn(a.addr), &addr, endpointMaster, a.versions, again)
	if len(oldNet.order) != before {
		t.Fatalf("the old leader answered: %+v", oldNet.order[before:])
	}
	// The new leader gets it too, before and after its MasterChanged is acknowledged.
	a.register()
	a.acknowledge()
	a.register()
	for _, id := range a.ids() {
		assert.Equal(t, first, id)
	}
	wantLen(t, "responses of the new leader", a.ids(), 2)
}

// An acknowledgement without an ID shows that the old leader's response was lost.
func TestB107_AcknowledgementWithoutIDGetsSameID(t *testing.T) {
	w := newWorld(t)
	a := w.app(1)
	a.register()
	first := a.id
	w.failover()
	a.online()
	a.id = ""
	a.acknowledge()
	ids := a.ids()
	wantLen(t, "RegisteredApplication", ids, 1)
	assert.Equal(t, first, ids[0], "driver received ID")
	wantLen(t, "awaited", w.core.Status().Awaited, 0)
	assert.False(t, a.w.view().Application(first).Confirmed, "acknowledgement without an ID confirmed the application")
	a.id = first
	a.acknowledge()
	assert.True(t, a.entry().Confirmed, "acknowledgement with the ID did not confirm the application")
}

func TestB107_AcknowledgementWithoutIDFromUnknownDriverIsIgnored(t *testing.T) {
	w := newWorld(t)
	a := w.app(1)
	a.acknowledge()
	w.core.OneWay(a.conn, nil, endpointMaster, wireE, &sparkmsg.MasterChangeAcknowledged{})
	w.settle()
	wantLen(t, "messages", w.net.order, 0)
}

// Numbers come from a replicated counter, so IDs stay unique across leaders, even if a clock is an hour after.
func TestG06_S18_IdentifiersAreNeverReused(t *testing.T) {
	w := newWorld(t)
	seen := map[string]bool{}
	for i := range 40 {
		a := w.joinedApp(i)
		require.False(t, seen[a.id], "the ID %s was given twice", a.id)
		seen[a.id] = true
		w.failover()
		if i == 20 {
			w.clock.now = w.clock.now.Add(-time.Hour)
		}
	}
	if !seen["app-20260301123045-0000"] || !seen["app-20260301113045-0039"] {
		t.Errorf("IDs are %v", sortedKeys(seen))
	}
}

func TestB201_NumbersBeyondFourDigits(t *testing.T) {
	w := newWorld(t)
	w.machine.Apply(2, w.term, fsm.LeaderElected{
		Meta: w.meta(), NodeID: "m1", Settings: fsm.Settings{RetainedApplications: 1},
	})
	w.index = 2
	for range 10001 { // Each replaces the previous one, so the state stays small.
		w.index++
		w.machine.Apply(w.index, w.term, fsm.RegisterApplication{
			Meta: w.meta(), Name: "x", Driver: fsm.Address{Host: "d", Port: 1},
		})
		id, _ := w.machine.View().ApplicationByDriver(fsm.Address{Host: "d", Port: 1})
		w.index++
		w.machine.Apply(w.index, w.term, fsm.ConfirmApplication{Meta: w.meta(), AppID: id.ID})
	}
	assert.Equal(t, "app-20260301123045-10001", w.joinedApp(1).id, "the ID")
}

// By default an application's name does not become its ID.
func TestB202_NameIsNotUsedAsID(t *testing.T) {
	w := newWorld(t)
	named := func(d *sparkmsg.ApplicationDescription) { d.Name = "same name" }
	a, b := w.joinedApp(1, named), w.joinedApp(2, named)
	assert.NotEqual(t, b.id, a.id)
	assert.Regexp(t, `^app-`, a.id)
}
