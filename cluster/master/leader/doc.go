// Package leader makes the decisions of the leading master. It turns messages from workers, applications and clients
// into commands for the replicated state machine, and committed commands into messages to those peers.
//
// # Core and Service
//
// [Core] holds all the logic. It runs on one goroutine, takes no locks and does no I/O: the clock, the network, the
// Raft log and the state are injected through [Deps], so the simulator can run a whole cluster from one seed.
// [Service] runs a Core on an event loop, which is the package's only goroutine and holds its only queues.
//
// # Life of a message
//
// A worker's registration (worker_registration.go) shows the path that every change takes:
//
//  1. A connection's reader calls [Service.OneWay], and [Core.OneWay] dispatches the message (dispatch.go).
//  2. workerRegistry.register validates it.
//  3. workerRegistry.commit proposes fsm.RegisterWorker to Raft.
//  4. Raft commits the command, the state machine applies it, and [Core.Applied] runs the proposal's callback.
//  5. workerRegistry.accept sends RegisteredWorker, and then the command's effects are sent.
//
// Scheduling works the same way: the planner proposes placements, the state machine validates them, and only the
// placements that it accepts are launched. No message that only a leader may send is written without a valid lease. A
// response that does not follow from a commit, and a message that would do harm coming from a deposed leader, also wait
// until a majority has confirmed the leader.
//
// # Parts
//
// Everything that a leader knows beyond the replicated state lives in the parts of a term, which is created on election
// and discarded on step-down. The first fields of each part name the others that it uses, and term.go connects them. A
// part uses only those above it in this list. (The one exception is the callback driverMonitor.requeue.)
//
// Three parts belong to the Core and outlive terms, because a standby uses them too:
//
//	logger              log lines and events, with the address that caused them    log.go
//	registrationBuffer  application registrations that wait for a leader           buffer.go
//	reachability        the peers that this master has been able to dial           reachability.go
//
// Nearly all others use these:
//
//	termClock           the time and the term's timers                             clock.go
//	leadership          the lease, and confirmations by a majority                 leadership.go
//	budgetTracker       charges waiting messages to their source address           budget.go
//	reportDates         dates the requests for worker reports                      report_date.go
//	messenger           messages, receipts and single probes to peers              messenger.go
//	proposer            proposes commands, runs their callbacks, retries           propose.go
//	workerTable         the worker sessions                                        worker_session.go
//	appTable            the application sessions                                   app_session.go
//	releaseMix          whether the workers run several Spark releases             release.go
//	parkReminder        repeats to drivers that a young executor is parked         sharing.go
//	planner             runs the scheduler when another part calls replan          planner.go
//
// These establish and keep contact with peers:
//
//	claimArbiter        decides which connection may act for a peer                claim.go
//	refusalChecker      asks the standbys whether a refused connection misleads    refusal.go
//	dialChecker         probes unreached workers again, for a note to operators    dial_check.go
//	prober              probes a peer until it is back or proven to be gone        prober.go
//	announcer           repeats MasterChanged until a peer attaches                announcer.go
//	removalNotifier     makes sure that a driver learns of its removal             removal.go
//
// These follow peers and processes over time:
//
//	driverMonitor       exits, outcomes and status of cluster-mode drivers         driver_exit.go
//	workerMonitor       heartbeats, timeouts, decommission and removal of workers  worker_monitor.go
//	launcher            sends launches and tracks them until their outcome         launch.go
//	appMonitor          pings, timeouts and the end of applications                app_monitor.go
//	releaseFinder       finds out the Spark release of each peer                   release.go
//	unrunnableMonitor   fails the jobs that no worker can run                      unrunnable.go
//
// These turn requests and reports into commands:
//
//	workerRegistry      registers workers                                          worker_registration.go
//	appRegistry         registers, reattaches and unregisters applications         app_registration.go
//	driverRegistry      submits and kills cluster-mode drivers                     driver_submit.go
//	executorHandler     executor targets, kills and state changes                  app_executors.go
//	reconciler          compares what a worker runs with the replicated state      reconcile.go
//
// These drive the rest:
//
//	effectSender        sends the messages that a committed command calls for      effects.go
//	takeover            announces a new leader and repeats lost notifications      takeover.go
//	isolationMonitor    moves leadership to a standby that reaches more peers      isolation.go
//	scanner             checks all timeouts about once a second                    scan.go
//
// # A worker's session
//
// A session has four fields that change independently: state, link, life and release. Each starts at the top left of
// its diagram. A worker gets new work only while it is in sessionActive, linkUp and releaseSettled, and has not
// revealed that it is shutting down. Whether it is ALIVE, DECOMMISSIONED or DEAD is part of the replicated state.
//
// The state says whether the worker follows this leader, and whether the leader knows what it runs:
//
//	sessionNew ---------- asked ----------> sessionAwaited
//	    |                                       |
//	    | registered, reported                  | registered, reported
//	    v                                       v
//	sessionActive <-----------------------------+
//	    ^      |                                ^
//	    |      |                                | registered, reported
//	    |      +--------- asked ----------> sessionQueried
//	    |                                       ^
//	    | registered, reported                  |
//	    |                                       |
//	sessionUnreconciled - asked ----------------+
//	    ^
//	    | registered in doubt
//	(any state)
//
//	asked                The leader starts to repeat MasterChanged: in a takeover, after a positive probe, or when it
//	                     needs a report because of an unconfirmed launch or kill, a failed commit or a conflict.
//	reported             A worker report has been reconciled with the replicated state.
//	registered           fsm.RegisterWorker has added the worker. A repeated registration leaves the state as it is.
//	registered in doubt  The same, but the worker was DEAD before, or the message did not come on its own connection.
//
// The link says whether messages reach the worker. It is probed while the link is down.
//
//	linkUp ---- it has no connection left, or is silent for 5 s of a takeover ----> linkDown
//	       <--- heartbeat, RegisteredWorker sent, or reported ---------------------
//
// The life says whether the worker is being removed. After a timeout it gets a new session in sessionAwaited, so that
// it can return.
//
//	lifeOpen ---- timeout, or a probe proves it gone: RemoveWorker proposed ----> lifeEnding
//	    |    <--- the proposal has failed ---------------------------------------     |
//	    |                                                                             | applied
//	    +-------- replaced by another worker, or its DEAD entry has expired ----> lifeEnded
//
// The release says whether the worker's Spark release has been looked up. A result, from the worker's web UI or from
// the replicated state, is accepted in any of these states. The lookup fails at once for a worker without a web UI.
//
//	releaseUnasked ---- attached or inherited ----> releasePending ---- timeout or failure ----> releaseSettled
//	(any state) ------- a supported release is found ------------------------------------------> releaseSettled
//	(any state) ------- an unsupported release is found ---------------------------------------> releaseUnsupported
//
// # An application's session
//
// An application has the same four fields. It gets executors while it is in sessionActive or sessionQueried, and in
// linkUp. If the workers run several releases, it also waits while it is in releasePending. One without a web UI never
// enters that state.
//
//	sessionNew ---------- asked ----------> sessionAwaited
//	    |                                       |
//	    | attached                              | attached
//	    v                                       v
//	sessionActive <-----------------------------+<----------------------------------+
//	    |                                       ^                                   ^
//	    |                                       | attached                          | attached
//	    +---------------- asked ----------> sessionQueried ---- recalled ----> sessionDetached
//
//	asked     The leader starts to repeat MasterChanged: in a takeover, when one of several connections closes, after
//	          a positive probe, after a ping that succeeds outside linkUp, or because of a conflict.
//	recalled  A probe is positive, so the driver is alive but may have lost this leader.
//	attached  Its registration has been applied, or the driver has acknowledged MasterChanged.
//
// A driver is probed when it becomes unresponsive or has no connection left. Messages to it are withheld in linkDown.
// While a ping is overdue on an open connection, the driver is paused: it is sent nothing and does not time out.
// After Config.offlineTimeout without a sign of life it is offline. The stop of its executors then leads to linkDown.
// If its side has closed the connection, it is gone once it is offline or its executors have exited.
//
//	linkUp ---- a ping fails, or it has not attached after 5 s of a takeover ----> linkUnresponsive
//	 ^  |                                                                              |      |
//	 |  +------ a connection closes, or a registration contests its address ----+------+      |
//	 |                                                                          v             |
//	 +--------- attached -------------------------------------------------- linkDown          |
//	 +--------- attached ---------------------------------------------------------------------+
//
//	lifeOpen ---- unregistered, gone or timed out: FinishApplication proposed ----> lifeEnding
//	    |    <--- the proposal has failed, unless it had unregistered -------------     |
//	    |                                                                               | applied
//	    +-------- killed, failed, refused or replaced ----------------------------> lifeEnded
//
//	releaseUnasked ---- attached or inherited ----> releasePending ---- result, failure or timeout ----> releaseSettled
//	releaseUnasked ---- an earlier leader has found the release ---------------------------------------> releaseSettled
//
// # A launch
//
// launch.go owns a launch from the commit of its placement to its outcome, and launch_state.go decides. A launch is
// sent at most once. It leaves every state when its process ends.
//
//	placed ---- a driver cannot be sent ----> launchUnsent ---- absent ----> queued again
//	   |
//	   v
//	launchSent ---- timeout ----> launchOverdue ---- absent ----> ended, and the worker is excluded
//	   |  |    <--- starting ----      |
//	   |  +-------- running -----------+----> launchConfirmed ---- absent ----> ended
//	   +----------- absent ---------------------------------------------------> ended
//
//	launchUntracked (of an earlier leader) ---- absent, or an undelivered executor ----> ended
//
//	(any sent driver) ---- undelivered ----> launchInFlight ---- timeout ----> launchExpired ---- absent ----> ended
//	                                                +---------- running ----------+----> launchUntracked
//
//	running      A report lists the process, or the worker sends its state.
//	starting     A report lists an executor that is still LAUNCHING.
//	timeout      The leader asks for a report. If the worker had no chance to start the process, an executor is
//	             withdrawn instead, and a driver gets more time.
//	absent       A report lacks the process, and its date shows that it was requested after the launch, or after the
//	             launch has expired. An earlier report changes nothing.
//	undelivered  A report lacks it, but the launch took another connection and has no receipt.
//	ended        An executor is LOST. A driver gets the outcome on its worker's page, or else is UNKNOWN. It is queued
//	             again only from launchExpired, and only if that page proves that it never started (ADR 0036).
//
// # Terms
//
// A worker report is a worker's list of its executors and drivers (WorkerLatestState or
// WorkerSchedulerStateResponse). A receipt is the response to a request sent right after other messages on the same
// connection; it proves that the peer has read them, not that it has handled them. A probe checks on a new connection
// whether a peer is alive, and a ping does so on an existing one. A refused probe proves nothing about a peer that a
// standby reaches. A peer is attached once it has registered with this leader or responded to its MasterChanged. A
// claim is a connection's assertion that it speaks for a peer's address.
//
// Numbers such as B-013, G-05 and S22 are rows of docs/CONFORMANCE.md.
package leader
