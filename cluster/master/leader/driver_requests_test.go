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

// The response has Spark's wording and follows the commit.
func TestB134_SubmissionIsStoredAnsweredAndScheduled(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	w.held = true
	var answer sparkmsg.Message
	desc := bound(t, driverDesc(), sparkmsg.WireE)
	w.core.Ask(clientConn(), nil,
		&sparkmsg.RequestSubmitDriver{DriverDescription: desc}, func(m sparkmsg.Message, err error) {
			assert.NoError(t, err, "the submission failed")
			answer = m
		})
	w.settle()
	require.Nil(t, answer, "it was answered before it was committed")
	w.held = false
	w.settle()
	const id = "driver-20260301123045-0000" // B-203
	r := answer.(*sparkmsg.SubmitDriverResponse)
	assert.True(t, r.Success, "response: %s", r.Message)
	assert.Equal(t, new(id), r.DriverID)
	assert.Equal(t, "Driver successfully submitted as "+id, r.Message)
	assert.Nil(t, r.Master, "response contains a master reference, which clients of other releases cannot decode")
	d := w.wantDriver(id, fsm.DriverStateRunning) // RUNNING from its placement on (B-140)
	assert.Equal(t, "com.example.Job", d.MainClass)
	assert.Equal(t, "file:/jobs/job.jar", d.JarURL)
	assert.Equal(t, 1, d.Cores)
	assert.Equal(t, 1024, d.MemoryMB)
	assert.Equal(t, "job", d.Name)
	assert.Equal(t, "etl", d.User)
	launches := fw.driverLaunches()
	require.Len(t, launches, 1, "B-140: launches")
	l := launches[0]
	assert.Equal(t, id, l.DriverID)
	assert.Equal(t, desc.JarURL, l.DriverDesc.JarURL)
	assert.Equal(t, "7", l.DriverDesc.Command.Arguments[3])
	assert.True(t, d.Delivered, "receipt was not committed")
	e := fw.entry()
	assert.Equal(t, 1, e.CoresUsed)
	assert.Equal(t, 1024, e.MemoryUsedMB)
	assert.Equal(t, 1, e.DriverCount)
}

// The refusal gives a reason and must not look like a standby's.
func TestB134_InvalidSubmissionsAreRefused(t *testing.T) {
	w := newWorld(t)
	bad := bound(t, driverDesc(driverSize(-1, 1024)), sparkmsg.WireE)
	none := bound(t, driverDesc(driverSize(1, 0)), sparkmsg.WireE)
	long := bound(t, driverDesc(func(d *sparkmsg.DriverDescription) {
		d.Command.JavaOpts = []string{strings.Repeat("x", 600<<10)}
	}), sparkmsg.WireE)
	for name, desc := range map[string]*sparkmsg.DriverDescription{
		"nothing": nil, "negative cores": bad, "too long": long, "no memory": none,
	} {
		answer, err := w.ask(nil, &sparkmsg.RequestSubmitDriver{DriverDescription: desc})()
		require.NoError(t, err, name)
		require.IsType(t, &sparkmsg.SubmitDriverResponse{}, answer)
		r := answer.(*sparkmsg.SubmitDriverResponse)
		assert.False(t, r.Success, "%s was accepted", name)
		assert.Nil(t, r.DriverID, name)
		assert.NotEmpty(t, r.Message, name)
		assert.NotRegexp(t, `^Current state is not alive`, r.Message, name)
	}
}

// The leader's URL follows the text that clients match.
func TestG74_StandbyNamesLeader(t *testing.T) {
	w := newStandby(t)
	w.core.deps.Leader = func() (sparkmsg.Address, bool) { return sparkmsg.Address{Host: "other", Port: 7077}, true }
	answer, _ := w.ask(nil, &sparkmsg.RequestKillDriver{DriverID: "d"})()
	const want = "Current state is not alive: STANDBY. Can only kill drivers in ALIVE state. The leader is " +
		"spark://other:7077."
	assert.Equal(t, want, answer.(*sparkmsg.KillDriverResponse).Message)
	w.core.deps.Leader = func() (sparkmsg.Address, bool) { return w.core.cfg.Self, true } // deposed a moment ago
	e := w.core.notLeaderError()
	assert.NotContains(t, e.Error(), "leader is", "a standby names itself")
}

// A client sends its request to all masters, and one that reads it late may be the leader by then.
func TestB134_RepeatedSubmissionRunsOnce(t *testing.T) {
	w := newWorld(t)
	client := sparkmsg.Address{Host: "client", Port: 50001}
	var ids []string
	ask := func(from sparkmsg.Address) {
		w.core.Ask(clientConn(), &from,
			&sparkmsg.RequestSubmitDriver{DriverDescription: bound(t, driverDesc(), sparkmsg.WireE)},
			func(m sparkmsg.Message, err error) {
				require.NoError(t, err)
				ids = append(ids, *m.(*sparkmsg.SubmitDriverResponse).DriverID)
			})
	}
	ask(client)
	ask(client)
	w.settle()
	ask(client)
	w.settle()
	require.Len(t, ids, 3)
	require.Equal(t, []string{ids[0], ids[0], ids[0]}, ids)
	w.failover()
	ask(client) // A slow master reads the request after its election.
	w.settle()
	assert.Equal(t, ids[0], ids[3], "the next leader")
	other := bound(t, driverDesc(driverSize(2, 512)), sparkmsg.WireE)
	answer, err := w.ask(&client, &sparkmsg.RequestSubmitDriver{DriverDescription: other})()
	require.NoError(t, err)
	assert.NotEqual(t, ids[0], *answer.(*sparkmsg.SubmitDriverResponse).DriverID, "another driver of that client")
	ask(sparkmsg.Address{Host: "client", Port: 50002})
	w.settle()
	require.Len(t, ids, 5)
	assert.NotEqual(t, ids[0], ids[4])
	w.advance(DuplicateWindow + time.Second)
	ask(client)
	w.settle()
	assert.NotEqual(t, ids[0], ids[5], "a submission after the duplicate window was treated as a duplicate")
}

func TestB134_FailedSubmissionCanBeRepeated(t *testing.T) {
	w := newWorld(t)
	client := sparkmsg.Address{Host: "client", Port: 50001}
	req := func() *sparkmsg.RequestSubmitDriver {
		return &sparkmsg.RequestSubmitDriver{DriverDescription: bound(t, driverDesc(), sparkmsg.WireE)}
	}
	w.held = true
	var failures []error
	for range 2 {
		w.core.Ask(clientConn(), &client, req(),
			func(_ sparkmsg.Message, err error) { failures = append(failures, err) })
	}
	w.fail(errors.New("no quorum"))
	require.Len(t, failures, 2, "responses")
	require.Error(t, failures[0])
	require.Error(t, failures[1])
	w.held = false
	answer, err := w.ask(&client, req())()
	require.NoError(t, err, "the repetition was answered with %+v", answer)
	require.IsType(t, &sparkmsg.SubmitDriverResponse{}, answer)
	r := answer.(*sparkmsg.SubmitDriverResponse)
	assert.True(t, r.Success, "the repetition was answered with %+v", answer)
}

func TestG60_FullQueueIsDistinguishedFromInvalidDriver(t *testing.T) {
	w := newWorld(t, budgetOf(100_000))
	for full, change := range map[bool]func(*sparkmsg.DriverDescription){true: hugeDriver, false: driverSize(-1, 1)} {
		var got *DriverSubmission
		w.core.SubmitDriver(DriverRequest{Desc: bound(t, driverDesc(change), sparkmsg.WireE),
			WireVersions: sparkmsg.AllWireVersions}, func(s DriverSubmission, _ error) {
			got = &s
		})
		w.settle()
		require.NotNil(t, got)
		assert.False(t, got.Success, "the submission was accepted")
		assert.Equal(t, full, got.Full)
		assert.NotEmpty(t, got.Message)
	}
}

func TestB135_KillOfWaitingRunningEndedAndUnknownDrivers(t *testing.T) {
	w := newWorld(t)
	waiting := w.submitted()
	r := w.killDriver(waiting)
	assert.True(t, r.Success, "response: %s", r.Message)
	assert.Equal(t, "Kill request for "+waiting+" submitted", r.Message)
	w.wantDriver(waiting, fsm.DriverStateKilled)
	fw := w.joined(1)
	require.Empty(t, fw.driverLaunches(), "launches of a killed driver")
	runs := w.submitted()
	r = w.killDriver(runs)
	assert.True(t, r.Success, "response: %s", r.Message)
	assert.Equal(t, "Kill request for "+runs+" submitted", r.Message)
	kills := fw.driverKills()
	require.Len(t, kills, 1, "KillDriver")
	assert.Equal(t, runs, kills[0].DriverID)
	w.wantDriver(runs, fsm.DriverStateRunning) // until the worker reports the exit
	fw.driverExits(runs, sparkmsg.DriverKilled)
	w.wantDriver(runs, fsm.DriverStateKilled)
	commands := len(w.proposed)
	for _, id := range []string{runs, "driver-unknown", ""} {
		r := w.killDriver(id)
		assert.False(t, r.Success, "response: %s", r.Message)
		assert.Equal(t, "Driver "+id+" has already finished or does not exist", r.Message)
	}
	assert.Len(t, w.proposed, commands, "a kill without effect was proposed")
}

func TestB136_KillAllDrivers(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	runs, waits := w.submitted(), w.submitted(driverSize(64, 1024))
	answer, err := w.ask(nil, &sparkmsg.RequestKillAllDrivers{})()
	require.NoError(t, err)
	require.IsType(t, &sparkmsg.KillAllDriversResponse{}, answer)
	r := answer.(*sparkmsg.KillAllDriversResponse)
	assert.True(t, r.Success, "the kill was refused")
	assert.Equal(t, "Kill request for all drivers submitted", r.Message)
	w.wantDriver(waits, fsm.DriverStateKilled)
	require.Len(t, fw.driverKills(), 1, "KillDriver")
	assert.Equal(t, runs, fw.driverKills()[0].DriverID, "another driver was killed")
}

func TestB141_DriverStatus(t *testing.T) {
	w := newWorld(t)
	r := w.status("driver-unknown", nil)
	assert.False(t, r.Found, "an unknown driver was found")
	assert.Nil(t, r.State)
	assert.Nil(t, r.Exception)
	assert.Nil(t, r.WorkerID)
	id := w.submitted()
	r = w.status(id, nil)
	require.True(t, r.Found, "the driver was not found")
	require.Equal(t, sparkmsg.DriverSubmitted, *r.State)
	assert.Nil(t, r.WorkerID)
	assert.Nil(t, r.WorkerHostPort)
	fw := w.joined(1)
	r = w.status(id, nil)
	require.Equal(t, sparkmsg.DriverRunning, *r.State)
	assert.Equal(t, fw.id, *r.WorkerID)
	assert.Equal(t, "host1:7001", *r.WorkerHostPort)
	fw.driverExits(id, sparkmsg.DriverFinished)
	r = w.status(id, nil)
	require.Equal(t, sparkmsg.DriverFinished, *r.State)
	assert.Equal(t, fw.id, *r.WorkerID)
	assert.Equal(t, "host1:7001", *r.WorkerHostPort)
	assert.Nil(t, r.Exception)
	w.failover()
	r = w.status(id, nil)
	require.True(t, r.Found, "G-28: the driver is unknown after a failover")
	require.Equal(t, sparkmsg.DriverFinished, *r.State)
	assert.Equal(t, fw.id, *r.WorkerID)
}

// A client that has the exception's classes gets the original, and any other gets its text.
func TestB141_ExceptionIsPassedThrough(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	id := w.submitted()
	raw, err := sparkmsg.Encode(&sparkmsg.DriverStateChanged{DriverID: id, State: sparkmsg.DriverError,
		Exception: &sparkmsg.Exception{Class: "java.lang.Exception", Message: "no such jar"}}, sparkmsg.WireE)
	require.NoError(t, err)
	m, err := sparkmsg.Decode(raw)
	require.NoError(t, err)
	fw.send(m.Msg)
	assert.Equal(t, "java.lang.Exception: no such jar", w.wantDriver(id, fsm.DriverStateError).Exception)
	client := w.conn(sparkmsg.Address{Host: "client", Port: 1})
	client.versions = wireE
	e := w.status(id, client).Exception
	require.NotNil(t, e)
	assert.NotNil(t, e.Graph)
	assert.Equal(t, "no such jar", e.Message)
	e = w.status(id, nil).Exception
	require.NotNil(t, e)
	assert.Nil(t, e.Graph)
	assert.Contains(t, e.Message, "no such jar")
	w.failover()
	e = w.status(id, client).Exception
	require.NotNil(t, e)
	assert.Nil(t, e.Graph)
	assert.Contains(t, e.Message, "no such jar")
}

// Unlike Spark's, a standby does not report success.
func TestB142_G73_OnlyLeaderClearsCompletedDrivers(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	ended, runs := w.submitted(), w.submitted()
	fw.driverExits(ended, sparkmsg.DriverFailed)
	assert.True(t, w.askBool(nil, &sparkmsg.RequestClearCompletedDriversAndApps{}), "response is false")
	assert.Nil(t, w.view().Driver(ended), "the wrong drivers are left")
	assert.NotNil(t, w.view().Driver(runs))
	_, err := newStandby(t).ask(nil, &sparkmsg.RequestClearCompletedDriversAndApps{})()
	assert.ErrorAs(t, err, new(*NotLeaderError))
}

func TestB143_G73_ReadyRequiresLease(t *testing.T) {
	w := newWorld(t)
	ready := w.core.ready
	assert.True(t, ready(), "a leader is not ready")
	*w.lease = false
	assert.False(t, ready(), "a leader without a lease is ready")
	assert.False(t, w.readyz(), "a leader without a lease is ready")
	*w.lease = true
	w.core.PushesDropped()
	assert.False(t, ready(), "ready before the resynchronization")
	assert.False(t, w.readyz(), "ready before the resynchronization")
	w.advance(2 * time.Second)
	assert.True(t, ready(), "not ready after the resynchronization")
	assert.True(t, w.readyz(), "not ready after the resynchronization")
	w.core.Deposed(1)
	assert.False(t, ready(), "a deposed leader is ready")
}

func TestB201_B203_IDPatterns(t *testing.T) {
	w := newWorld(t, func(c *Config) {
		c.DriverIDPattern, c.AppIDPattern, c.AppNumberModulo = "job-%s-%05d", "run-%s-%06d", 1000
	})
	assert.Equal(t, "job-20260301123045-00000", w.submitted())
	assert.Equal(t, "run-20260301123045-000000", w.joinedApp(1).id)
}

func TestAllowedJarsApplyToRPCSubmissions(t *testing.T) {
	w := newWorld(t)
	w.core.cfg.AllowJar = func(url string) bool { return url == "file:/allowed.jar" }
	for jar, want := range map[string]bool{"file:/allowed.jar": true, "file:/other.jar": false} {
		desc := driverDesc()
		desc.JarURL = jar
		answer, err := w.ask(&sparkmsg.Address{Host: "client", Port: 50001},
			&sparkmsg.RequestSubmitDriver{DriverDescription: bound(t, desc, sparkmsg.WireE)})()
		require.NoError(t, err, "%s: %+v", jar, answer)
		require.IsType(t, &sparkmsg.SubmitDriverResponse{}, answer)
		r := answer.(*sparkmsg.SubmitDriverResponse)
		assert.Equal(t, want, r.Success, "%s: %+v", jar, answer)
		assert.NotEqual(t, want, strings.Contains(r.Message, "allowedAppResourcePatterns"), "%s: %+v", jar, answer)
	}
}
