// Benchload puts the load of package load on masters that it starts itself. By default it compares three raftmaster
// servers with Spark's master and a ZooKeeper server, in alternating rounds of one run. With --scale it measures a
// large cluster on raftmaster alone, and with --secure a failover with authenticated and encrypted workers.
//
// scripts/bench builds and runs it, and docs/PERFORMANCE.md explains the results. A ratio below its floor makes the
// comparison exit with status 1, except with --quick. A missed floor of --scale is only printed.
package main
