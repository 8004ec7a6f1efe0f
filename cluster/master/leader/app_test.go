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
	require.Empty(t, w.net.order, "messages")
	require.Empty(t, a.conn.pushes, "pushes")
	require.Empty(t, w.proposed, "commands")
}

func TestB100_LeaderWithoutLeaseIgnoresRegisterApplication(t *testing.T) {
	w := newWorld(t)
	*w.lease = false
	a := w.app(1)
	a.register()
	require.Empty(t, w.net.order, "messages")
	require.Empty(t, a.conn.pushes, "pushes")
}

// The response goes to the address in the endpoint reference.
func TestB101_RegisterApplicationIsStoredAnsweredAndScheduled(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.app(1)
	w.held = true
	a.register()
	require.Empty(t, w.net.outbox[a.addr], "messages before the commit")
	w.held = false
	w.settle()
	msgs := w.net.outbox[a.addr]
	first, ok := msgs[0].msg.(*sparkmsg.RegisteredApplication)
	require.True(t, ok, "the first message is a %T, want RegisteredApplication", msgs[0].msg)
	require.Equal(t, "AppClient", msgs[0].endpoint)
	require.Equal(t, "master1:7077", first.Master.Address.String())
	a.id = first.AppID
	e := a.entry()
	require.NotNil(t, e)
	require.Equal(t, "app 1", e.Name)
	require.Equal(t, "etl", e.User)
	require.Equal(t, toFSMAddress(a.addr), e.Driver)
	require.Equal(t, fsm.WireVersionSet(wireE), e.WireVersions)
	require.Len(t, fw.launches(), 4, "launches")
	l := asReceived(t, fw.launches()[0], sparkmsg.WireE)
	assert.Equal(t, a.desc.Command.MainClass, l.AppDesc.Command.MainClass)
	assert.EqualValues(t, 1024, l.Memory)
	assert.EqualValues(t, 1, l.Cores)
	assert.True(t, a.conn.trusted, "frame limit was not lifted for a registered driver")
}

func TestB101_InvalidApplicationIsRejected(t *testing.T) {
	w := newWorld(t)
	a := w.app(1, func(d *sparkmsg.ApplicationDescription) { d.Name = strings.Repeat("n", fsm.MaxTextBytes+1) })
	a.register()
	require.Empty(t, a.ids(), "RegisteredApplication")
	require.Len(t, pushed[*sparkmsg.ApplicationRemoved](a.conn), 1, "ApplicationRemoved")
}

func TestB101_RegistrationWithoutReferenceOrDescriptionIsDropped(t *testing.T) {
	w := newWorld(t)
	a := w.app(1)
	a.send(&sparkmsg.RegisterApplication{AppDescription: a.desc, Driver: sparkmsg.EndpointRef{Name: "AppClient"}})
	addr := a.addr
	a.send(&sparkmsg.RegisterApplication{Driver: sparkmsg.EndpointRef{Name: "AppClient", Address: &addr}})
	require.Empty(t, committed[fsm.RegisterApplication](w), "RegisterApplication commands")
}

// A failed commit is no reason to reject the application. The driver retries by itself (B-106).
func TestB101_UncommittedRegistrationIsSilent(t *testing.T) {
	w := newWorld(t)
	w.held = true
	a := w.app(1)
	a.register()
	w.held = false
	w.fail(errors.New("outcome unknown"))
	require.Empty(t, a.conn.pushes, "pushes")
	a.register()
	require.Len(t, a.ids(), 1, "ids")
}

func TestB102_G01_RepeatedRegistrationOnSameConnectionKeepsID(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1)
	id := a.id
	require.True(t, a.target(2), "RequestExecutors was answered with false")
	require.True(t, a.entry().Confirmed, "application is not confirmed after its driver used the ID")
	a.register()
	require.Len(t, a.ids(), 2, "responses")
	require.Equal(t, id, a.id, "the driver's ID has changed")
	a.wantState(fsm.AppRunning)
	require.Len(t, a.executors(), 4, "executors")
	require.Empty(t, fw.kills(), "kills")
	assert.Equal(t, 1, w.machine.View().Totals().AppsWaiting+w.machine.View().Totals().AppsRunning,
		"applications active")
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
	require.Len(t, ids, 2, "responses")
	assert.Equal(t, ids[1], ids[0])
}

// The first response was lost, and the driver registers again on another connection.
func TestB102_RepeatedRegistrationBeforeConfirmationKeepsID(t *testing.T) {
	w := newWorld(t)
	a := w.joinedApp(1)
	id := a.id
	a.conn = w.conn(a.addr)
	a.register()
	require.Equal(t, id, a.id, "the driver's ID has changed")
	w.failover() // The same holds on a leader that has not seen the first registration.
	a.online()
	a.register()
	require.Equal(t, id, a.id, "the driver's ID has changed in a takeover")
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
	require.NotEqual(t, old.id, newcomer.id, "both drivers have the same ID")
	old.wantState(fsm.AppFailed)
	newcomer.wantState(fsm.AppRunning)
	require.Empty(t, old.executors(), "executors of the old driver")
	require.Len(t, fw.kills(), 4, "kills")
	require.Empty(t, got[*sparkmsg.ApplicationRemoved](w.net, newcomer.addr))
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
	assert.Equal(t, 3, e.RequestedCores, "without spark.cores.max, spark.deploy.defaultCores applies")
	b := w.joinedApp(2, maxCores(7), initialLimit(2))
	p, _ = b.entry().Profile(fsm.DefaultProfileID)
	assert.Equal(t, 7, b.entry().RequestedCores)
	assert.Equal(t, 2, p.Target)
	assert.Equal(t, fsm.UnlimitedCores, newWorld(t).joinedApp(1).entry().RequestedCores, "without any limit")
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
	require.Len(t, ids, 3, "responses")
	assert.Equal(t, []string{ids[0], ids[0], ids[0]}, ids)
	require.Empty(t, a.executors(), "executors")
}

func TestB106_AttemptsWithoutLeaderCommitNothing(t *testing.T) {
	w := newStandby(t)
	a := w.app(1)
	a.register()
	w.advance(20 * time.Second)
	w.core.ConnClosed(a.addr, true, false) // This drops the buffered registration.
	w.elect()
	require.Empty(t, a.ids(), "responses before the second attempt")
	a.register()
	require.Len(t, a.ids(), 1, "responses")
	assert.Equal(t, "app-20260301123105-0000", a.id)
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
	require.Empty(t, oldNet.order[before:], "the old leader answered")
	// The new leader gets it too, before and after its MasterChanged is acknowledged.
	a.register()
	a.acknowledge()
	a.register()
	for _, id := range a.ids() {
		assert.Equal(t, first, id)
	}
	require.Len(t, a.ids(), 2, "responses of the new leader")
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
	require.Len(t, ids, 1, "RegisteredApplication")
	assert.Equal(t, first, ids[0])
	require.Empty(t, w.core.Status().Awaited, "awaited")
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
	require.Empty(t, w.net.order, "messages")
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
	assert.Contains(t, seen, "app-20260301123045-0000")
	assert.Contains(t, seen, "app-20260301113045-0039")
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
	assert.Equal(t, "app-20260301123045-10001", w.joinedApp(1).id)
}

// By default an application's name does not become its ID.
func TestB202_NameIsNotUsedAsID(t *testing.T) {
	w := newWorld(t)
	named := func(d *sparkmsg.ApplicationDescription) { d.Name = "same name" }
	a, b := w.joinedApp(1, named), w.joinedApp(2, named)
	assert.NotEqual(t, b.id, a.id)
	assert.Regexp(t, `^app-`, a.id)
}
