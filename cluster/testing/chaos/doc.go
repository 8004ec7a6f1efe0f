// Package chaos injects random faults into a cluster of real master processes and checks these promises:
//
//   - Liveness. While a majority of masters is running, connected and able to write, a submission succeeds within 10 s.
//     A fault is not healed before that. After healing, every follower catches up.
//   - Consistency. The responses to submissions, kills and status requests are linearizable. Each master has its own
//     clients, so a deposed leader keeps receiving requests.
//   - Durability. A power loss of one master or of all discards what was not synced (volume.go). No acknowledged
//     submission is lost, and every master starts again by itself.
//   - Honesty. If "raftctl health" exits 0 with a tolerance of at least 1, a master is stopped, and a submission
//     must succeed within 5 s.
//   - At most once. Workers run a stand-in for java that records every start. No worker fails and no supervised driver
//     exits with an error, so no driver may start twice.
//   - Survival of work. If a leader loses only its workers, leadership moves, and no worker or driver is lost.
//   - Fair sharing, in the runs that turn it on (sharing.go). Applications come and go beside one that wants all cores.
//     After the faults it has them all, gives half to a newcomer, and gets them back.
//
// A run is divided into phases (phase.go), each with conditions drawn from the seed (conditions.go): slow syncs on all
// masters (disks.go), delay on all links (package netns), a dead name server (names.go) and a leader that loses its
// workers (workers.go). With syncs above 30 ms or round trips above 50 ms, the limits of liveness and honesty are 60 s
// and 30 s.
//
// A phase is a sequence of episodes (run.go). An episode injects up to three overlapping faults (faults.go) and heals
// them. The seed determines the faults and the ranks of their targets, but not the timing of the processes.
//
// Time limits are measured on a clock that runs slower while the machine is overloaded (clock.go). Reported times are
// real ones.
//
// The tests run in private network, mount and PID namespaces (isolate.go), so nothing outlives them. Where the machine
// does not permit that, they run on loopback with signals, membership changes and the drill hooks, and print a line
// that starts with "LEFT OUT" for each missing capability, or fail if package capability requires all.
//
// The programs differ from a release only in three constants that make snapshots frequent, and in a way to block the
// event loop. They are patched with "go build -overlay" (patch.go), as are the bugs that the tests plant.
//
// The load runs on its own goroutines. Everything else must be used from the test's goroutine.
package chaos
