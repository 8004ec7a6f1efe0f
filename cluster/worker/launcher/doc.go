// Package launcher builds the command lines of executors and drivers exactly as the worker of the installed Spark
// release would: arguments, environment, working directory and log header. It reads the Spark installation but does not
// start these processes. It runs only the operator's resource discovery scripts ([Resources]), and java and getent in
// [Worker.Check].
//
// Strings from the network become arguments and environment variables and never pass through a shell. Strings that
// execve cannot accept are rejected with an error that identifies them without quoting their value.
//
// The arguments equal those that Spark's CommandUtils.buildProcessBuilder produces. Golden files recorded from Spark,
// and a test in cluster/testing/realspark, verify this. [Worker.Protect] then takes credentials off the command line.
//
// Sources: Spark's deploy/worker/CommandUtils.scala, ExecutorRunner.scala, DriverRunner.scala,
// launcher/WorkerCommandBuilder.scala, launcher/AbstractCommandBuilder.java and deploy/StandaloneResourceUtils.scala.
package launcher
