package leader

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

const (
	noDirectory = "java.io.IOException: Failed to create directory /work/app-1/0"
	noJava      = `java.io.IOException: Cannot run program "/jdk/bin/java" (in directory "/work/app-1/0"): `
)

func TestWhoIsChargedForAFailedStart(t *testing.T) {
	ownJava := func(d *sparkmsg.ApplicationDescription) {
		d.Command.Environment = []sparkmsg.EnvVar{{Name: "JAVA_HOME", Value: "/jdk"}}
	}
	for _, c := range []struct {
		message                    string
		ownJava, nameAsID, machine bool
	}{
		{message: noDirectory, machine: true},
		{message: "java.io.IOException: No subfolder can be created in /scratch.", machine: true},
		{message: "Error running executor: java.io.IOException: No space left on device", machine: true},
		{message: "java.io.FileNotFoundException: /work/app-1/0/stderr (Read-only file system)", machine: true},
		{message: "java.nio.file.FileSystemException: /work/app-1/0/r.json: Disk quota exceeded", machine: true},
		{message: "java.lang.IllegalStateException: Library directory '/spark/jars' does not exist; x", machine: true},
		{message: noJava + "error=2, No such file or directory", machine: true},
		{message: sparkmsg.MachineFaultPrefix + "the disk is full", ownJava: true, machine: true},

		{message: noJava + "error=2, No such file or directory", ownJava: true},
		{message: noJava + "error=7, Argument list too long"},
		{message: noDirectory, nameAsID: true},
		{message: "java.lang.IllegalArgumentException: " + noDirectory},
		{message: "cannot run Java from /" + sparkmsg.MachineFaultPrefix},
		{message: "java.io.FileNotFoundException: /jars/app.jar (Permission denied)"},
		{message: "java.io.FileNotFoundException: File does not exist: /: No space left on device"},
	} {
		w := newWorld(t, func(cfg *Config) { cfg.UseAppNameAsAppID = c.nameAsID })
		fw := w.joined(1)
		changes := []func(*sparkmsg.ApplicationDescription){maxCores(1)}
		if c.ownJava {
			changes = append(changes, ownJava)
		}
		a := w.joinedApp(1, changes...)
		fw.reportFailure(a.id, 0, c.message)
		fault, failures := fw.entry().Fault, a.entry().RetryCount
		assert.Equal(t, c.machine, fault != nil, "%+v: the worker has the fault %+v", c, fault)
		assert.Equal(t, c.machine, failures == 0, "%+v: the application has %d failures", c, failures)
	}
}

func TestFaultyWorkerIsTriedAgainAndRepaired(t *testing.T) {
	w := newWorld(t)
	fw := w.joined(1)
	a := w.joinedApp(1, maxCores(1))
	for i := range 9 { // one less than spark.deploy.maxExecutorRetries
		fw.awaitLaunch(i)
		fw.reportFailure(a.id, i, noDirectory)
	}
	a.wantState(fsm.AppWaiting)
	w.advance(time.Second)
	require.Len(t, fw.launches(), 9, "launches during the back-off")

	fw.register()
	assert.Nil(t, fw.entry().Fault, "fault after the registration")
	require.Len(t, fw.launches(), 10, "launches after the repair")
}

func TestDriverThatAFaultyWorkerCannotStartMovesOn(t *testing.T) {
	for _, c := range []struct {
		class, message string
		want           sparkmsg.DriverState
		fault          bool
	}{
		{"java.io.IOException", "Failed to create directory /work/driver-1", sparkmsg.DriverRunning, true},
		{"java.lang.Exception", sparkmsg.MachineFaultPrefix + "the disk is full", sparkmsg.DriverRunning, true},
		// Without a stack trace, this may be the write that follows the start of the process.
		{"java.io.IOException", "No space left on device", sparkmsg.DriverError, true},
		{"java.nio.file.NoSuchFileException", "/jars/app.jar", sparkmsg.DriverError, false},
	} {
		w := newWorld(t)
		faulty := w.joined(1)
		id := w.submitted()
		healthy := w.joined(2)
		faulty.send(&sparkmsg.DriverStateChanged{DriverID: id, State: sparkmsg.DriverError,
			Exception: &sparkmsg.Exception{Class: c.class, Message: c.message}})
		moved := len(healthy.driverLaunches()) == 1
		assert.Equal(t, c.want, *w.status(id, nil).State, c.message)
		assert.Equal(t, c.want == sparkmsg.DriverRunning, moved, c.message)
		fault := faulty.entry().Fault
		assert.Equal(t, c.fault, fault != nil, "%s: the worker has the fault %+v", c.message, fault)
	}
}
