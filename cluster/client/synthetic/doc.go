// Package synthetic models Spark's side of the Standalone deploy protocol, for load generation and tests:
//
//   - [Worker] follows org.apache.spark.deploy.worker.Worker.
//   - [App] follows org.apache.spark.deploy.client.StandaloneAppClient.
//
// The models reproduce Spark's behaviour including its flaws, because a master has to cope with them. For example, a
// worker sends a driver's final state only once, and an application never registers again after it loses its master.
// For that reason they share no code with this project's own worker and clients.
//
// Each model is a state machine without I/O, goroutines, locks or randomness. It reaches the clock and the network
// through an [Env], and it must be called from one goroutine at a time. There are two environments: the simulator in
// cluster/testing/sim, and [Process], which uses real timers and TCP. A Process serializes all calls into its model
// with one mutex; its goroutines are those of its sparkrpc.Endpoint.
package synthetic
