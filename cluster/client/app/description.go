package app

import (
	"fmt"
	"slices"

	"raftmaster/cluster/client/synthetic"
	"raftmaster/transport/spark/sparkmsg"
)

// Endpoint names in Spark's RPC.
const (
	clientEndpoint   = "AppClient"
	executorEndpoint = "Executor"
	masterEndpoint   = "Master"
)

const (
	hostProperty = "spark.driver.host"
	portProperty = "spark.driver.port"

	// runAttribute proves that an executor was started for this App. An executor sends all environment variables with
	// attributePrefix when it registers (CoarseGrainedExecutorBackend.extractAttributes).
	runAttribute    = "RAFTMASTER_RUN"
	attributePrefix = "SPARK_EXECUTOR_ATTRIBUTE_"
)

// javaOptions are those of Spark's launcher (JavaModuleOptions) that an executor needs to register; running tasks would
// need more.
var javaOptions = []string{
	"-XX:+IgnoreUnrecognizedVMOptions",             // makes older Java versions ignore the next option
	"--add-opens=java.base/sun.nio.ch=ALL-UNNAMED", // for Spark 3.5 on Java 17
	// Spark gives TLS no host name, so Netty 4.2's default check of the name rejects every certificate.
	"-Dio.netty.handler.ssl.defaultEndpointVerificationAlgorithm=NONE",
}

// description returns the equivalent of what StandaloneSchedulerBackend.start builds.
func (a *App) description() *sparkmsg.ApplicationDescription {
	c := &a.cfg
	d := synthetic.DescribeApp(c.Name, a.self, c.CoresPerExecutor, c.MemoryMB)
	d.User = c.User
	d.AppUIURL = c.UIURL
	d.InitialExecutorLimit = c.InitialExecutors
	cmd := &d.Command
	if !a.version.NamesProfiles() { // Older workers would not replace the placeholder.
		cmd.Arguments = cmd.Arguments[:slices.Index(cmd.Arguments, "--resourceProfileId")]
	}
	cmd.Environment = append([]sparkmsg.EnvVar{
		{Name: "SPARK_USER", Value: c.User}, {Name: attributePrefix + runAttribute, Value: a.runID},
	}, c.Environment...)
	cmd.JavaOpts = slices.Concat(javaOptions, c.JavaOpts)
	if c.MaxCores > 0 {
		d.MaxCores = &c.MaxCores
	}
	return d
}

// executorConfig returns the response to RetrieveSparkAppConfig: the minimum that an executor needs, followed by
// Config.Properties, which override it. The profile may be empty but must have the requested ID.
func (a *App) executorConfig(profileID int32) sparkmsg.Message {
	properties := append([]sparkmsg.Property{
		{Key: hostProperty, Value: a.self.Host},
		{Key: portProperty, Value: fmt.Sprint(a.self.Port)},
		{Key: "spark.executor.memory", Value: fmt.Sprintf("%dm", a.cfg.MemoryMB)},
		{Key: "spark.decommission.enabled", Value: "true"}, // Otherwise DecommissionExecutor is ignored.
	}, a.cfg.Properties...)
	return &sparkmsg.ForWireVersion{
		WireVersion: a.version,
		Message: &sparkmsg.SparkAppConfig{
			SparkProperties: properties, ResourceProfile: sparkmsg.ResourceProfile{ID: profileID},
		},
	}
}
