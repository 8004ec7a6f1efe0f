// Package drills is a master's side of `raftctl drill` (ADR 0023): it injects faults on request, and provides the state
// and the recent commands from which cluster/ops/drill judges their effect. It is used only with --enable-drills.
//
// Hooks sit in the master's network and disk paths, and are created before the node starts. Backend serves /v1/drill.
// A drill first takes the drill lock of every master and keeps renewing it. A master has at most one fault at a time,
// which ends when its duration is over, on request, or when the drill lock expires.
//
// A master with a process of its own exits by SIGKILL and pauses by SIGSTOP, for which it starts two helper processes
// (process.go). One that shares its process, as in `raftmaster dev`, simulates both.
//
// # Concurrency
//
// Backend.mu guards the drill lock and the fault; timers take it too. The drill history has its own mutex, because the
// node's apply goroutine writes to it. One goroutine waits for each helper process.
package drills
