package sparkmsg

import "raftmaster/transport/spark/javaser"

// Messages between submission clients and the master, and responses common to all asks.

// CheckExistence asks whether a process has an endpoint (anyone to "endpoint-verifier", ask; Boolean).
// It is RpcEndpointVerifier.CheckExistence.
type CheckExistence struct {
	Name string `spark:"name"`
}

// RequestSubmitDriver submits a driver in cluster mode (client to master, ask).
type RequestSubmitDriver struct {
	DriverDescription *DriverDescription `spark:"driverDescription"`
}

// SubmitDriverResponse answers RequestSubmitDriver. Master may be nil (null): clients accept that, and the encoding is
// then the same in more wire versions.
type SubmitDriverResponse struct {
	Master   *EndpointRef `spark:"master"`
	Success  bool         `spark:"success"`
	DriverID *string      `spark:"driverId"`
	Message  string       `spark:"message"`
}

// RequestKillDriver kills a driver (client to master, ask).
type RequestKillDriver struct {
	DriverID string `spark:"driverId"`
}

// KillDriverResponse answers RequestKillDriver. Master is nil for null.
type KillDriverResponse struct {
	Master   *EndpointRef `spark:"master"`
	DriverID string       `spark:"driverId"`
	Success  bool         `spark:"success"`
	Message  string       `spark:"message"`
}

// RequestDriverStatus requests a driver's state (client to master, ask).
type RequestDriverStatus struct {
	DriverID string `spark:"driverId"`
}

// DriverStatusResponse answers RequestDriverStatus.
type DriverStatusResponse struct {
	Found          bool         `spark:"found"`
	State          *DriverState `spark:"state"`
	WorkerID       *string      `spark:"workerId"`
	WorkerHostPort *string      `spark:"workerHostPort"`
	Exception      *Exception   `spark:"exception"`
}

// RequestKillAllDrivers kills all drivers (ask; Spark 4 only).
type RequestKillAllDrivers struct{}

// KillAllDriversResponse answers RequestKillAllDrivers (Spark 4 only). Master is nil for null.
type KillAllDriversResponse struct {
	Master  *EndpointRef `spark:"master"`
	Success bool         `spark:"success"`
	Message string       `spark:"message"`
}

// RequestClearCompletedDriversAndApps clears the master's history (ask; Boolean; Spark 4 only).
type RequestClearCompletedDriversAndApps struct{}

// RequestReadyz asks whether the master is ready (ask; Boolean; Spark 4 only).
type RequestReadyz struct{}

// RpcFailure is the response to an ask that failed (org.apache.spark.rpc.netty.RpcFailure). Encode ignores Class and
// writes a java.lang.Exception with Message.
type RpcFailure struct { //nolint:revive // message types keep the names of their Spark classes
	Class   string
	Message string
}

// Boolean is a java.lang.Boolean, the response to most asks. It is the same in all wire versions.
type Boolean struct {
	Value bool `spark:"value"`
}

// MessageName returns Spark's simple class name.
func (*CheckExistence) MessageName() string { return "CheckExistence" }

// MessageName returns Spark's simple class name.
func (*RequestSubmitDriver) MessageName() string { return "RequestSubmitDriver" }

// MessageName returns Spark's simple class name.
func (*SubmitDriverResponse) MessageName() string { return "SubmitDriverResponse" }

// MessageName returns Spark's simple class name.
func (*RequestKillDriver) MessageName() string { return "RequestKillDriver" }

// MessageName returns Spark's simple class name.
func (*KillDriverResponse) MessageName() string { return "KillDriverResponse" }

// MessageName returns Spark's simple class name.
func (*RequestDriverStatus) MessageName() string { return "RequestDriverStatus" }

// MessageName returns Spark's simple class name.
func (*DriverStatusResponse) MessageName() string { return "DriverStatusResponse" }

// MessageName returns Spark's simple class name.
func (*RequestKillAllDrivers) MessageName() string { return "RequestKillAllDrivers" }

// MessageName returns Spark's simple class name.
func (*KillAllDriversResponse) MessageName() string { return "KillAllDriversResponse" }

// MessageName returns Spark's simple class name.
func (*RequestClearCompletedDriversAndApps) MessageName() string {
	return "RequestClearCompletedDriversAndApps"
}

// MessageName returns Spark's simple class name.
func (*RequestReadyz) MessageName() string { return "RequestReadyz" }

// MessageName returns Spark's simple class name.
func (*RpcFailure) MessageName() string { return "RpcFailure" }

// MessageName returns Spark's simple class name.
func (*Boolean) MessageName() string { return "Boolean" }

func (m *DriverStatusResponse) build(b *builder) javaser.Node {
	if m.Exception != nil {
		b.adopt(m.Exception.Graph)
	}
	return b.tagged(m).node()
}

func (m *RpcFailure) read(r record) {
	if o, ok := r.object("e"); ok {
		e := o.throwable()
		m.Class, m.Message = e.Class, e.Message
	}
}

func (m *RpcFailure) build(b *builder) javaser.Node {
	return b.tagged(m).ref("e", b.exception(Exception{Message: m.Message})).node()
}
