package sparkmsg

import "raftmaster/transport/spark/javaser"

// Messages between executors and their driver (org.apache.spark.scheduler.cluster.CoarseGrainedClusterMessages,
// org.apache.spark.storage.BlockManagerMessages, org.apache.spark.HeartbeatReceiver). Executors do not listen, so their
// references have no address and they can be reached only on connections that they opened.

// Property is one entry of SparkAppConfig.SparkProperties.
type Property struct{ Key, Value string }

// StringPair is one entry of a map of strings, in wire order.
type StringPair struct{ Key, Value string }

// RetrieveSparkAppConfig asks for the configuration (executor to driver, ask; SparkAppConfig).
type RetrieveSparkAppConfig struct {
	message[RetrieveSparkAppConfig]
	ResourceProfileID int32 `spark:"resourceProfileId"`
}

// SparkAppConfig answers RetrieveSparkAppConfig.
type SparkAppConfig struct {
	message[SparkAppConfig]
	SparkProperties       []Property      // spark.driver.host and spark.driver.port are needed
	IOEncryptionKey       []byte          `spark:"ioEncryptionKey"`       // nil: None
	HadoopDelegationCreds []byte          `spark:"hadoopDelegationCreds"` // nil: None
	ResourceProfile       ResourceProfile `spark:"resourceProfile"`
	LogLevel              *string         `spark:"logLevel,optional"` // Spark 4 only
}

// RegisterExecutor announces an executor to its driver (ask; any Boolean accepts it, a failure rejects it). Maps of an
// unknown class decode as empty, because a driver does not need them.
type RegisterExecutor struct {
	message[RegisterExecutor]
	ExecutorID        string                `spark:"executorId"`
	Executor          EndpointRef           `spark:"executorRef"` // name "Executor", no address
	Hostname          string                `spark:"hostname"`
	Cores             int32                 `spark:"cores"`
	LogURLs           []StringPair          `spark:"logUrls"`
	Attributes        []StringPair          `spark:"attributes"`
	Resources         []ResourceInformation `spark:"resources"`
	ResourceProfileID int32                 `spark:"resourceProfileId"`
}

// LaunchedExecutor reports that an executor is ready for tasks (executor to driver, one-way).
type LaunchedExecutor struct {
	message[LaunchedExecutor]
	ExecutorID string `spark:"executorId"`
}

// RemoveExecutor asks the driver to remove an executor that failed to start or has finished decommissioning (executor
// to driver, one-way).
type RemoveExecutor struct {
	message[RemoveExecutor]
	ExecutorID string `spark:"executorId"`
	Reason     string // ExecutorLossReason.message
	// ReasonClass is the class of the decoded reason. Encode always writes an ExecutorLossReason.
	ReasonClass string
}

// StopExecutor makes an executor exit with status 0 (driver to executor, one-way).
type StopExecutor struct{ message[StopExecutor] }

// DecommissionExecutor makes an executor migrate its blocks and then send RemoveExecutor (driver to executor, one-way).
type DecommissionExecutor struct{ message[DecommissionExecutor] }

// ExecutorDecommissioning reports that an executor began decommissioning after a signal (executor to driver, ask;
// Boolean).
type ExecutorDecommissioning struct {
	message[ExecutorDecommissioning]
	ExecutorID string `spark:"executorId"`
}

// BlockManagerID is org.apache.spark.storage.BlockManagerId.
type BlockManagerID struct {
	ExecutorID string
	Host       string
	Port       int32
	Topology   *string
	// Graph is the object as received. Encode writes only this.
	Graph *javaser.Object
}

// RegisterBlockManager announces an executor's block manager (ask; RegisteredBlockManager). It can only be decoded:
// its class is not in the catalogues, because early releases of Spark 3.3 lack one field, and is read by field name.
type RegisterBlockManager struct {
	message[RegisterBlockManager]
	ID     BlockManagerID `spark:"blockManagerId"`
	Sender EndpointRef    `spark:"sender"`
}

// RegisteredBlockManager answers RegisterBlockManager. On the wire it is just the BlockManagerId.
type RegisteredBlockManager struct{ ID BlockManagerID }

// ExecutorHeartbeat is org.apache.spark.Heartbeat (executor to driver, ask; HeartbeatResponse). Its task metrics are
// not decoded. Encode writes it for tests only: the other fields are null.
type ExecutorHeartbeat struct {
	message[ExecutorHeartbeat]
	ExecutorID string `spark:"executorId"`
}

// HeartbeatResponse answers ExecutorHeartbeat.
type HeartbeatResponse struct {
	message[HeartbeatResponse]
	ReregisterBlockManager bool `spark:"reregisterBlockManager"`
}

// TriggerThreadDump asks for the stack traces of an executor (driver to block manager endpoint, ask; ThreadDump).
type TriggerThreadDump struct{ message[TriggerThreadDump] }

// ThreadDump answers TriggerThreadDump. On the wire it is an array of ThreadStackTrace, whose classes differ between
// releases of one wire version, so the elements are only counted.
type ThreadDump struct{ Threads int }

// MessageName returns Spark's simple class name.
func (*RegisteredBlockManager) MessageName() string { return "BlockManagerId" }

// MessageName returns the simple name of Spark's array class.
func (*ThreadDump) MessageName() string { return "ThreadStackTrace[]" }
