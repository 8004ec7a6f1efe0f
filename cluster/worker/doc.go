// Package worker implements a Spark Standalone worker. It registers with the masters, starts and kills executors and
// drivers for the active one, and reports their state. It works with raftmaster and with unmodified Spark masters.
//
// # Structure
//
// [Core] makes all decisions. It runs on one goroutine, has no locks and does no I/O. Its clock, network and processes
// are injected ([Deps]), so tests can simulate minutes of retries in milliseconds. [Worker] owns the RPC port, the web
// UI, the processes and the event loop that runs the Core.
//
// Each executor and driver has a goroutine that starts it and waits for it. These goroutines and the RPC callbacks post
// their results to the loop without blocking. Messages from peers use the loop's bounded queue.
//
// With spark.shuffle.service.enabled, the Worker also runs Spark's shuffle service (shuffle.go). It starts before the
// first registration and stops after the last executor.
//
// # The active master
//
// The worker knows the configured masters and the members of the cluster that one of them has named (members.go).
//
// Messages count only on connections that lead to a master: those that the worker has dialed, and those on which a
// master has returned the worker's token (verify.go). A master becomes active by sending RegisteredWorker or
// MasterChanged. Launches, kills, ApplicationFinished and DecommissionWorker are accepted only from its address and
// on a connection that carried one of those two messages. LaunchExecutor and KillExecutor must also contain its URL. A
// deposed master therefore cannot start a second copy of a driver. Spark's worker accepts all these from any sender.
//
// The link to the masters has three states:
//
//	         RegisteredWorker               last connection closes
//	         or MasterChanged              ----------------------->
//	linkNone ----------------> linkConnected                        linkLost
//	                                       <-----------------------
//	                                   RegisteredWorker or MasterChanged
//
// The worker tries to register in linkNone, in linkLost (after CoreConfig.ReconnectDelay if it runs processes), and in
// linkConnected if the master asks for it or has changed its connection.
//
// raftctl migrate never becomes the active master. It only reads the list of processes (migration.go).
//
// # Ordering
//
// CheckExistence("Worker") is answered after all earlier messages on the connection have been queued for the Core. A
// list of executors requested afterwards therefore includes every earlier launch. Masters use this as a receipt (ADR
// 0008).
//
// # State reports
//
// An executor's state changes are requests, sent in order and retried until a master responds, across master changes. A
// driver's final state is a one-way message, so it is kept on disk and resent to every new master until a leader's
// response to RequestDriverStatus shows it committed. A supervised driver that the worker stops for lack of a leader
// (driver_lease.go) is reported as RELAUNCHING, which only raftmaster accepts.
//
// A restarted worker returns to the address of the saved states (listen.go). The leader sends MasterChanged there
// before it replaces the previous worker, so the states arrive while they still count as that worker's (ADR 0036).
//
// # Instances
//
// A master that lost its state may launch an executor under an ID that is still running here. The Core therefore
// identifies processes by an instance number of its own.
package worker
