package sparkmsg

import "raftmaster/transport/spark/javaser"

// Messages between application clients (inside drivers) and the master.

// RegisterApplication announces an application (driver to master, one-way).
type RegisterApplication struct {
	message[RegisterApplication]
	AppDescription *ApplicationDescription `spark:"appDescription"`
	Driver         EndpointRef             `spark:"driver"`
}

// RegisteredApplication accepts an application (master to driver, one-way).
type RegisteredApplication struct {
	message[RegisteredApplication]
	AppID  string      `spark:"appId"`
	Master EndpointRef `spark:"master"`
}

// ExecutorAdded notifies a driver of a launched executor (master to driver, one-way).
type ExecutorAdded struct {
	message[ExecutorAdded]
	ID       int32  `spark:"id"`
	WorkerID string `spark:"workerId"`
	HostPort string `spark:"hostPort"` // host:port of the worker's RPC server
	Cores    int32  `spark:"cores"`
	Memory   int32  `spark:"memory"` // MiB
}

// ExecutorUpdated notifies a driver of an executor's new state (master to driver, one-way).
type ExecutorUpdated struct {
	message[ExecutorUpdated]
	ID         int32         `spark:"id"`
	State      ExecutorState `spark:"state"`
	Message    *string       `spark:"message"`
	ExitStatus *int32        `spark:"exitStatus"`
	WorkerHost *string       `spark:"workerHost"` // set only for executors of lost or decommissioned workers
}

// ApplicationRemoved notifies a driver that the master has removed its application (master to driver, one-way).
type ApplicationRemoved struct {
	message[ApplicationRemoved]
	Message string `spark:"message"` // the name of the final state: FAILED or KILLED
}

// WorkerRemoved notifies a driver of a lost worker (master to driver, one-way).
type WorkerRemoved struct {
	message[WorkerRemoved]
	ID      string `spark:"id"`
	Host    string `spark:"host"`
	Message string `spark:"message"`
}

// UnregisterApplication finishes an application normally (driver to master, one-way). AppID is "" (null on the wire) if
// the driver never received one.
type UnregisterApplication struct {
	message[UnregisterApplication]
	AppID string `spark:"appId,null"`
}

// MasterChangeAcknowledged answers MasterChanged (driver to master, one-way). AppID is "" (null on the wire) if the
// driver never got its RegisteredApplication.
type MasterChangeAcknowledged struct {
	message[MasterChangeAcknowledged]
	AppID string `spark:"appId,null"`
}

// ProfileTotal is one entry of RequestExecutors.
type ProfileTotal struct {
	Profile ResourceProfile
	Total   int32 // the desired total, not an increment
}

// RequestExecutors sets the number of executors of an application (driver to master, ask; Boolean). Wire versions A and
// F have a single total, which decodes as one entry with profile ID 0.
type RequestExecutors struct {
	message[RequestExecutors]
	AppID                       string         `spark:"appId"`
	ResourceProfileToTotalExecs []ProfileTotal // in wire order
}

// KillExecutors asks for executors to be killed (driver to master, ask; Boolean).
type KillExecutors struct {
	message[KillExecutors]
	AppID       string   `spark:"appId"`
	ExecutorIDs []string `spark:"executorIds"`
}

func (m *RequestExecutors) read(r record) {
	r.tagged(m)
	if r.has("requestedTotal") { // before Spark 3.4
		m.ResourceProfileToTotalExecs = []ProfileTotal{{Total: r.i32("requestedTotal")}}
		return
	}
	const field = "resourceProfileToTotalExecs"
	for _, e := range r.pairs(field) {
		if o, ok := r.asObject(field, e.key, false); ok {
			t := ProfileTotal{Total: r.integer(field, e.value)}
			t.Profile.read(o)
			m.ResourceProfileToTotalExecs = append(m.ResourceProfileToTotalExecs, t)
		}
	}
}

func (m *RequestExecutors) build(b *builder) javaser.Node {
	f := b.tagged(m)
	if !b.cat.version.NamesProfiles() {
		if len(m.ResourceProfileToTotalExecs) != 1 {
			b.fail("exactly one total is required")
			return nil
		}
		return f.i32("requestedTotal", m.ResourceProfileToTotalExecs[0].Total).node()
	}
	entries := make([]pair, len(m.ResourceProfileToTotalExecs))
	for i, e := range m.ResourceProfileToTotalExecs {
		entries[i] = pair{e.Profile.build(b), b.integer(e.Total)}
	}
	return f.ref("resourceProfileToTotalExecs", b.mapOf(entries)).node()
}
