package launcher

import "raftmaster/transport/spark/sparkmsg"

// ShuffleService builds the command of Spark's external shuffle service. Spark runs the service in the JVM of its
// worker, so it gets that JVM's memory and class path (SparkClassCommandBuilder.java), and the given options. It reads
// its properties from spark-defaults.conf in confDir.
func (w *Worker) ShuffleService(options []string, confDir string) (Command, error) {
	env := newEnviron(w.Env)
	heap := env.get("SPARK_DAEMON_MEMORY")
	if heap == "" {
		heap = "1g"
	}
	a, err := w.assemble(sparkmsg.Command{
		MainClass:        "org.apache.spark.deploy.ExternalShuffleService",
		ClassPathEntries: []string{env.get("SPARK_DAEMON_CLASSPATH")},
		JavaOpts:         options,
	}, heap, nil)
	if err != nil {
		return Command{}, err
	}
	a.env.set("SPARK_CONF_DIR", confDir) // the class path keeps the operator's, for log4j2 and metrics
	c, err := w.finish(a, "", "")
	if err != nil {
		return Command{}, err
	}
	return w.Protect(c), nil
}
