// Package runner manages the processes and files of a worker. It starts and kills executors and drivers, kills the
// orphans of a previous worker process, and maintains their directories. Package worker decides what to run.
//
// # Processes
//
// Each child leads its own process session and group, so that its descendants (such as Python workers) can be found
// and killed with it. A child appends directly to its stdout and stderr files; pipes are used only for log rolling.
// It inherits no other descriptor and receives exactly the environment in its [Spec].
//
// Children receive SIGTERM when the worker dies (PR_SET_PDEATHSIG), which lets a JVM remove its temporary files. The
// kernel ties this signal to the forking thread, not the process, and the Go runtime may terminate threads at any
// time. All forks therefore run on one locked thread that lives as long as the [Runner].
//
// An exited child is reported at once but reaped only after the rest of its process session is gone. While the zombie
// exists, its ID cannot be reused, so its group is safe to signal. The runner does not reap processes that it did not
// start: in a container, run the worker under an init process (docker run --init).
//
// This describes Linux. system_darwin.go lists what differs on macOS.
//
// # Ledger
//
// A Runner locks the first free directory .raftmaster-worker-UID/host-NAME/NUMBER in the work directory, so any number
// of workers, users and hosts may share a work directory. The ledger holds one record per child, the list of local
// directories and the files with secrets. A ledger without a lock belongs to a worker that is gone: the user's next
// worker with the same host name or on the same running kernel takes over its content. On a file system without locks,
// each worker creates a ledger of its own, which is free once the process recorded in it has ended.
//
// [Runner.KillOrphans] matches the recorded boot ID, PID namespace, PID and start time, so it never signals a process
// that reuses a PID. Children carry no marker in their environment, because it must equal the one that Spark's worker
// provides.
//
// # Files
//
// [LocalDirs] manages the directories for shuffle and spill data, [Cleaner] removes the directories of finished
// processes, and [Fetch] downloads a driver's jar. None of them follows a symbolic link out of its directory. An
// [ExitFile], beside the ledgers, carries the exits of drivers over a restart.
//
// # Goroutines and locks
//
// There is one goroutine for the forking thread, one per child (parked on a pidfd in the network poller), and two more
// per child with log rolling. [Runner.Shutdown] stops them all. Runner.mu guards the set of children and is taken
// before Process.mu.
package runner
