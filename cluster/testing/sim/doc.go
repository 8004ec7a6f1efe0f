// Package sim is a deterministic simulator of whole clusters: masters, workers, applications, submission clients and
// the network between them.
//
// # Real and modelled parts
//
// Each master runs the real leader.Core and fsm.Machine. The peers are the models of package synthetic; peer.go,
// worker.go, driver.go, app.go and client.go connect them to the simulation and control their processes. The
// rest is modelled here:
//
//   - raft.go and disk.go: Raft as package node provides it, with leases, elections, proposals of unknown outcome,
//     and snapshots.
//   - rpc.go: package sparkrpc, with ordered outboxes, receipts and the lease check before each write.
//   - forward.go: standbys that forward the registrations of applications, so that copies arrive late.
//   - net.go: TCP, with latency, resets, half-open connections and one-way partitions.
//   - inbox.go: the message loop of a peer, which may block and then answers late.
//   - faults.go and operator.go: failures, and calls of the admin API.
//
// An "application" is the process that runs a SparkContext. A "driver" is a cluster-mode driver on a worker; the
// simulated ones register no application.
//
// # Determinism
//
// A [Sim] has one event queue, one clock and one random source, and starts no goroutine. The seed and the [Options]
// therefore determine a run, and a failed seed is run again with tracing.
//
// # Checks
//
// The check files and workload.go check safety properties as events happen. settle.go and settle_drivers.go check that
// the cluster converges after the faults are healed. plant.go injects bugs, with which the tests show that the checks
// can fail.
package sim
