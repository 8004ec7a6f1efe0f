// Package fsm is the replicated state machine of a raftmaster cluster. It holds the workers, applications, executors
// and drivers, the commands that change them, and the scheduler.
//
// # Determinism
//
// A Machine is a pure function of its log: the same commands at the same indexes yield the same state, results and
// digest on every replica. The package therefore reads no clock, time zone or random source, iterates over no map,
// starts no goroutine and does no I/O; lint_test.go enforces this. Time comes from the command (Meta).
//
// Registrations, state changes, executor targets, id counters, queue order, worker flags, drained hosts and a bounded
// history are replicated. Heartbeats and connections are not: they belong to the leader's sessions.
//
// # Concurrency
//
// Machine.Apply and Machine.ApplyBatch must be called from one goroutine, Raft's FSM goroutine. Tables are
// copy-on-write B-trees, so Machine.View and Machine.Snapshot take O(1), are safe for concurrent use and never block
// Apply. A View and everything reachable from it is immutable and may be kept; callers must not modify it.
//
// # From a log entry to a new state
//
// DecodeCommand decodes an entry. A higher protocol version, or an unknown type or field, is an error, so a replica
// halts and never diverges. Apply runs the command in a transaction (tx.go), which is discarded if the command is
// rejected. The Result holds a value for the proposer and the Effects, which are the messages the leader must send.
// Its Events describe the change for the history (event.go). Only those of RecordEvent are part of the log format.
//
// # Scheduling
//
// The log holds decisions, not intentions. The leader calls Plan, a pure function of a View, and proposes its output
// as PlaceDrivers and PlaceExecutors. Apply validates each placement against the state it finds. Those checks are part
// of the log format; the planner is not and may change in any release. Other judgements of the leader are revalidated
// in the same way: ReconcileWorker ends only what the worker still has, ExcludeWorker only an executor that is still
// LAUNCHING, and RegisterWorker replaces only the worker it names.
//
// Plan reproduces Spark's scheduler. Tests compare it with 600 recordings of a real master and with an independent
// model in package fsmtest. It stays fast on large clusters by using indexes of the applications that want executors
// and of the workers by their free cores, and by caching demands that no worker can meet.
//
// # Fair sharing
//
// With sharing on, each worker offers its cores several times (booking.go). Plan divides that larger cluster
// (share.go), serves applications up to their shares (plan_share.go), and makes room for those that remain short
// (plan_reclaim.go). ReclaimExecutors parks executors and later evicts them (sharing.go).
//
// # Budget
//
// The state keeps an account of the heap bytes that each source address has caused (budget.go). The leader refuses
// requests and the planner places no executors beyond a source's quota, and Apply trims its history (ADR 0040).
//
// # Drivers
//
// A driver of cluster deploy mode is SUBMITTED (queued), RUNNING (assigned to a worker) or in a final state. When its
// worker is lost, a supervised driver becomes RELAUNCHING and a successor with a new id is queued; any other becomes
// ERROR. A driver is queued again under its own id only if the leader has proof that it never started. One that may
// have run, with an outcome that cannot be learned, becomes UNKNOWN until a late report corrects that (ADR 0036).
//
// # Import
//
// Import.Snapshot builds a state from the entities of Spark's master, for a restore (ADR 0044).
//
// # Deliberate differences from Spark
//
// The numbers, here and throughout the package, are rows of docs/CONFORMANCE.md.
//
//   - A repeated RegisterApplication keeps its id or fails the old application; Spark leaves a ghost (G-01).
//   - Id counters are replicated and never decrease (G-06, G-15). An id made from a name or a wrapped number can recur,
//     but only after its previous owner has been deleted from the history.
//   - An application is WAITING exactly while it wants an executor and has none (S05, S06).
//   - Decommissioning survives a failover, and exits free the worker's resources (G-29, G-41). Executors on
//     decommissioned workers are killed when their application finishes.
//   - ApplicationFinished goes only to the workers on the hosts that had an executor, if those are known (hosts.go).
//   - Repeated executor and worker reports are harmless (G-16, G-17).
//   - Histories and the driver queue are bounded and replicated (G-28, G-60). Waiting drivers keep their id and
//     position across a failover (G-12, S17).
//   - Executors that crash right after RUNNING are counted and back off (G-44, crashloop.go), and workers that keep
//     failing come last (plan_failing.go). A fault of a machine is charged to its worker (crashloop.go).
//   - Drivers are spread in a deterministic order (G-48), reconciled with their workers (G-35), and not relaunched
//     after a kill request.
//
// # Changing the format
//
// During an upgrade, and until the operator finalizes it, the cluster keeps its protocol version: a new release must
// write the same entries and compute the same states as the old one. Each change therefore belongs to a new version.
// If CurrentProtocolVersion has been released, add a constant for the next one in version.go and make it the current
// one. The steps below call it V.
//
// To add a field to a command:
//
//  1. Add the field with the tag `codec:",omitempty"`. Its zero value must mean what the command meant before.
//  2. In RequiredVersion, return V for the command if the field is set.
//  3. Where the leader builds the command, set the field only if View.ProtocolVersion is at least V. Otherwise the
//     command fails with ErrNotFinalized. The leader's tests run at FirstProtocolVersion, so they notice a missing
//     check if one of them supplies a value for the field.
//  4. Set the field in sampleCommands in codec_test.go, and run go test ./fsm -run Golden -update. That adds a file to
//     testdata/commands/vV. The test fails if step 1 or 2 is missing.
//  5. Set the field in the command's generator in fsmtest. Otherwise the property tests never apply it.
//
// To store a new field of RegisterWorker, RegisterApplication or SubmitDriver, also:
//
//  1. Add an omitempty field to the record, and copy it in registration.go. A worker that registers again is compared
//     and updated through that copy. A repeated application or driver is recognized by its payload and keeps the field.
//     A relaunched driver gets it from Driver.resubmitted.
//  2. Limit a text or list in checkWorker, checkApplication or checkSubmission. Count it in the record's HeapBytes and,
//     if it belongs to an application or a resource, in weight.go.
//  3. Run go test ./fsm ./cluster/master/leader -run RegistrationFields, which names each function that lacks it.
//
// To add a command:
//
//  1. Define a struct that embeds Meta, and its apply function: validate first, then edit. In command_type.go, give it
//     an unused number in commandSpecs.
//  2. In RequiredVersion, return V for it. Add it to sampleCommands and update the golden files as above.
//  3. Add a generator to fsmtest, a script to testdata/scripts, and a fixture of a data directory (see
//     TestDataDirectoryFixtures in package node).
//
// To store something new:
//
//  1. Add an omitempty field to a record, or a record kind known to state.records, Restore and Check. A field of struct
//     type that contains slices must be a pointer, or it is never omitted.
//  2. Fill it only in a command that requires V.
//  3. Check that Restore keeps the field (snapshot_read.go), and that a deletion subtracts the stored record from the
//     digest. Some records, such as drainedHost, are rebuilt from their key in both places. TestRandomCommands in
//     fsmtest checks this, provided that a generator sets the field.
//
// Any other change to what Apply does must depend on tx.globals.ProtocolVersion being at least V. That includes the
// wording of a text that Apply stores, such as the reason for an application's end.
//
// Do not raise SnapshotFormat, raftstore.DataFormat or raftnet.ProtocolVersion for such a change. A release accepts
// only its own value of each, so raising one rules out a rolling upgrade and its rollback.
//
// testdata/released.sha256 lists the golden files of the released versions. The tests fail if one of them changes, or
// if such a version gets another. Delete any other file to have -update write it again. Package cluster/testing/upgrade
// follows the first recipe to build a next release, and runs it in one cluster with this one.
package fsm
