package sparkmsg

import "raftmaster/transport/spark/javaser"

// Messages between submission clients and the master, and responses common to all asks.

// CheckExistence asks whether a process has an endpoint (anyone to "endpoint-verifier", ask; Boolean).
// It is RpcEndpointVerifier.CheckExistence.
type CheckExistence struct {
	message[CheckExistence]
	Name string `spark:"name"`
}

// RequestSubmitDriver submits a driver in cluster mode (client to master, ask).
type RequestSubmitDriver struct {
	message[RequestSubmitDriver]
	DriverDescription *DriverDescription `spark:"driverDescription"`
}

// SubmitDriverResponse answers RequestSubmitDriver. Master may be nil (null): clients accept that, and the encoding is
// then the same in more wire versions.
type SubmitDriverResponse struct {
	message[SubmitDriverResponse]
	Master   *EndpointRef `spark:"master"`
	Success  bool         `spark:"success"`
	DriverID *string      `spark:"driverId"`
	Message  string       `spark:"message"`
}

// RequestKillDriver kills a driver (client to master, ask).
type RequestKillDriver struct {
	message[RequestKillDriver]
	DriverID string `spark:"driverId"`
}

// KillDriverResponse answers RequestKillDriver. Master is nil for null.
type KillDriverResponse struct {
	message[KillDriverResponse]
	Master   *EndpointRef `spark:"master"`
	DriverID string       `spark:"driverId"`
	Success  bool         `spark:"success"`
	Message  string       `spark:"message"`
}

// RequestDriverStatus requests a driver's state (client to master, ask).
type RequestDriverStatus struct {
	message[RequestDriverStatus]
	DriverID string `spark:"driverId"`
}

// DriverStatusResponse answers RequestDriverStatus.
type DriverStatusResponse struct {
	message[DriverStatusResponse]
	Found          bool         `spark:"found"`
	State          *DriverState `spark:"state"`
	WorkerID       *string      `spark:"workerId"`
	WorkerHostPort *string      `spark:"workerHostPort"`
	Exception      *Exception   `spark:"exception"`
}

// RequestKillAllDrivers kills all drivers (ask; Spark 4 only).
type RequestKillAllDrivers struct{ message[RequestKillAllDrivers] }

// KillAllDriversResponse answers RequestKillAllDrivers (Spark 4 only). Master is nil for null.
type KillAllDriversResponse struct {
	message[KillAllDriversResponse]
	Master  *EndpointRef `spark:"master"`
	Success bool         `spark:"success"`
	Message string       `spark:"message"`
}

// RequestClearCompletedDriversAndApps clears the master's history (ask; Boolean; Spark 4 only).
type RequestClearCompletedDriversAndApps struct {
	message[RequestClearCompletedDriversAndApps]
}

// RequestReadyz asks whether the master is ready (ask; Boolean; Spark 4 only).
type RequestReadyz struct{ message[RequestReadyz] }

// RpcFailure is the response to an ask that failed (org.apache.spark.rpc.netty.RpcFailure). Encode ignores Class and
// writes a java.lang.Exception with Message.
type RpcFailure struct { //nolint:revive // message types keep the names of their Spark classes
	message[RpcFailure]
	Class   string
	Message string
}

// Boolean is a java.lang.Boolean, the response to most asks. It is the same in all wire versions.
type Boolean struct {
	message[Boolean]
	Value bool `spark:"value"`
}

func (m *DriverStatusResponse) build(b *builder) javaser.Node {
	if m.Exception != nil {
		b.adopt(m.Exception.Graph)
	}
	return b.tagged(m).node()
}

func (m *RpcFailure) read(r record) {
	if o, ok := r.object("e"); ok {
		e := o.throwable()
		m.Class = e.Class
		m.Message = e.Message
	}
}

func (m *RpcFailure) build(b *builder) javaser.Node {
	return b.tagged(m).ref("e", b.exception(Exception{Message: m.Message})).node()
}
