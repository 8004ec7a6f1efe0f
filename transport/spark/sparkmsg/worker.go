package sparkmsg

import "raftmaster/transport/spark/javaser"

// Messages between workers and the master.

// RegisterWorker announces a worker (worker to master, one-way).
type RegisterWorker struct {
	message[RegisterWorker]
	ID             string                `spark:"id"`
	Host           string                `spark:"host"`
	Port           int32                 `spark:"port"`
	Worker         EndpointRef           `spark:"worker"`
	Cores          int32                 `spark:"cores"`
	Memory         int32                 `spark:"memory"` // MiB
	WorkerWebUIURL string                `spark:"workerWebUiUrl"`
	MasterAddress  Address               `spark:"masterAddress"` // as dialed; echoed in RegisteredWorker
	Resources      []ResourceInformation `spark:"resources"`
}

// RegisteredWorker accepts a worker (master to worker, one-way).
type RegisteredWorker struct {
	message[RegisteredWorker]
	Master         EndpointRef `spark:"master"`
	MasterWebUIURL string      `spark:"masterWebUiUrl"`
	MasterAddress  Address     `spark:"masterAddress"`
	Duplicate      bool        `spark:"duplicate"`
}

// RegisterWorkerFailed rejects a worker, which then exits (master to worker, one-way).
type RegisterWorkerFailed struct {
	message[RegisterWorkerFailed]
	Message string `spark:"message"`
}

// MasterInStandby informs a worker that this master is not the leader (master to worker, one-way).
type MasterInStandby struct{ message[MasterInStandby] }

// Heartbeat shows that a worker is alive (worker to master, one-way).
type Heartbeat struct {
	message[Heartbeat]
	WorkerID string      `spark:"workerId"`
	Worker   EndpointRef `spark:"worker"`
}

// ReconnectWorker asks a worker to register again (master to worker, one-way).
type ReconnectWorker struct {
	message[ReconnectWorker]
	MasterURL string `spark:"masterUrl"`
}

// ExecutorDescription is a worker's record of an executor. Wire versions A and F lack RPID and MemoryMB, which decode
// as 0.
type ExecutorDescription struct {
	AppID    string        `spark:"appId"`
	ExecID   int32         `spark:"execId"`
	RPID     int32         `spark:"rpId,optional"`
	Cores    int32         `spark:"cores"`
	MemoryMB int32         `spark:"memoryMb,optional"`
	State    ExecutorState `spark:"state"`
}

// WorkerLatestState lists a worker's executors and drivers after each RegisteredWorker (worker to master, one-way).
type WorkerLatestState struct {
	message[WorkerLatestState]
	ID        string                `spark:"id"`
	Executors []ExecutorDescription `spark:"executors"`
	DriverIDs []string              `spark:"driverIds"`
}

// LaunchExecutor starts an executor (master to worker, one-way). Wire versions A and F lack RPID.
type LaunchExecutor struct {
	message[LaunchExecutor]
	MasterURL string                  `spark:"masterUrl"`
	AppID     string                  `spark:"appId"`
	ExecID    int32                   `spark:"execId"`
	RPID      int32                   `spark:"rpId,optional"`
	AppDesc   *ApplicationDescription `spark:"appDesc"`
	Cores     int32                   `spark:"cores"`
	Memory    int32                   `spark:"memory"` // MiB
	Resources []ResourceInformation   `spark:"resources"`
}

// KillExecutor stops an executor (master to worker, one-way).
type KillExecutor struct {
	message[KillExecutor]
	MasterURL string `spark:"masterUrl"`
	AppID     string `spark:"appId"`
	ExecID    int32  `spark:"execId"`
}

// ApplicationFinished lets a worker clean up after an application (master to worker, one-way).
type ApplicationFinished struct {
	message[ApplicationFinished]
	ID string `spark:"id"`
}

// ExecutorStateChanged reports an executor's state (worker to master, ask; the response is Boolean true).
type ExecutorStateChanged struct {
	message[ExecutorStateChanged]
	AppID      string        `spark:"appId"`
	ExecID     int32         `spark:"execId"`
	State      ExecutorState `spark:"state"`
	Message    *string       `spark:"message"`
	ExitStatus *int32        `spark:"exitStatus"`
}

// LaunchDriver starts a driver in cluster mode (master to worker, one-way).
type LaunchDriver struct {
	message[LaunchDriver]
	DriverID   string                `spark:"driverId"`
	DriverDesc *DriverDescription    `spark:"driverDesc"`
	Resources  []ResourceInformation `spark:"resources"`
}

// KillDriver stops a driver (master to worker, one-way).
type KillDriver struct {
	message[KillDriver]
	DriverID string `spark:"driverId"`
}

// DriverStateChanged reports a driver's state (worker to master, one-way).
type DriverStateChanged struct {
	message[DriverStateChanged]
	DriverID  string      `spark:"driverId"`
	State     DriverState `spark:"state"`
	Exception *Exception  `spark:"exception"`
}

// WorkerDecommissioning reports that a worker is being decommissioned (worker to master, one-way).
type WorkerDecommissioning struct {
	message[WorkerDecommissioning]
	ID        string      `spark:"id"`
	WorkerRef EndpointRef `spark:"workerRef"`
}

// DecommissionWorker asks a worker to decommission itself (master to worker, one-way).
type DecommissionWorker struct{ message[DecommissionWorker] }

// MasterChanged announces a new leader (master to worker and to application client, one-way).
type MasterChanged struct {
	message[MasterChanged]
	Master         EndpointRef `spark:"master"`
	MasterWebUIURL string      `spark:"masterWebUiUrl"`
}

// WorkerExecutorStateResponse is an executor in WorkerSchedulerStateResponse.
type WorkerExecutorStateResponse struct {
	Desc      ExecutorDescription   `spark:"desc"`
	Resources []ResourceInformation `spark:"resources"`
}

// WorkerDriverStateResponse is a driver in WorkerSchedulerStateResponse.
type WorkerDriverStateResponse struct {
	DriverID  string                `spark:"driverId"`
	Resources []ResourceInformation `spark:"resources"`
}

// WorkerSchedulerStateResponse answers MasterChanged (worker to master, one-way).
type WorkerSchedulerStateResponse struct {
	message[WorkerSchedulerStateResponse]
	ID              string                        `spark:"id"`
	ExecResponses   []WorkerExecutorStateResponse `spark:"execResponses"`
	DriverResponses []WorkerDriverStateResponse   `spark:"driverResponses"`
}

// The build methods below share instances as Spark does, which matters only for matching its bytes.

func (m *RegisterWorker) build(b *builder) javaser.Node {
	host := &javaser.String{Value: m.Host} // a worker uses the same instance in both places
	return b.tagged(m).ref("host", host).ref("worker", b.endpointRefAt(m.Worker, host)).
		ref("resources", b.resources(m.Resources, keyIsName)).node()
}

func (m *LaunchExecutor) build(b *builder) javaser.Node {
	if m.AppDesc == nil || m.AppDesc.Graph == nil {
		return b.tagged(m).node()
	}
	b.adopt(m.AppDesc.Graph)
	f := b.tagged(m)
	if len(m.Resources) > 0 && m.RPID == 0 {
		f.ref("resources", b.resources(m.Resources, keysOf(executorRequests(m.AppDesc.Graph))))
	}
	return f.node()
}

// executorRequests returns the resource requests in an application's graph, or nil if their encoding is unknown.
func executorRequests(app *javaser.Object) []javaser.Node {
	profile, ok := field(app, "defaultProfile").Ref.(*javaser.Object)
	if !ok { // before Spark 3.4
		items, _ := readSeq(field(app, "resourceReqsPerExecutor").Ref)
		return items
	}
	entries, _ := readMap(field(profile, "executorResources").Ref)
	return values(entries)
}

func (m *LaunchDriver) build(b *builder) javaser.Node {
	if m.DriverDesc == nil || m.DriverDesc.Graph == nil {
		return b.tagged(m).node()
	}
	b.adopt(m.DriverDesc.Graph)
	requests, _ := readSeq(field(m.DriverDesc.Graph, "resourceReqs").Ref)
	return b.tagged(m).ref("resources", b.resources(m.Resources, keysOf(requests))).node()
}
