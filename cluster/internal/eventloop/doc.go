// Package eventloop runs a single-threaded state machine, such as the core of the leader or of the worker, on one
// goroutine.
//
// A Loop has two queues. Messages from peers go through a bounded queue (Submit): when it is full the connection's
// reader blocks, and TCP passes the backpressure on to the peer. Internal events, such as results from Raft, the
// network or child processes, go through an unbounded queue (Post), because their goroutines must never wait for the
// loop. Each queue is FIFO. Timers belong to the state machine; the loop only wakes it at its next deadline.
//
// A turn of the loop runs the queued events, calls Tick once, and handles a batch of messages, each after the events
// that were posted before it. Every step is bounded by what was queued when it began, so none can starve another.
//
// The package starts no goroutines. One mutex guards both queues and is never held while a callback runs.
package eventloop
