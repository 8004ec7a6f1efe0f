package sparkmsg

import (
	"fmt"
	"reflect"

	"raftmaster/transport/spark/frame"
	"raftmaster/transport/spark/javaser"
)

// Message is a pointer to one of the message structs of this package.
type Message interface {
	// MessageName returns Spark's simple class name, such as "RegisterWorker".
	MessageName() string
}

// message implements Message for the struct T that embeds it.
type message[T any] struct{}

// MessageName returns the name of the struct. It is Spark's simple class name, except that ExecutorHeartbeat is
// distinguished from a worker's Heartbeat.
func (*message[T]) MessageName() string { return reflect.TypeFor[T]().Name() }

// Address is org.apache.spark.rpc.RpcAddress.
type Address = frame.Address

// EndpointRef is a reference to an RPC endpoint (NettyRpcEndpointRef). Its ask timeout is ignored when decoding and
// encoded as Spark's default of 120 s.
type EndpointRef struct {
	Name    string   // "Master", "Worker", "AppClient"...
	Address *Address // nil if the process does not listen
}

// URI returns the reference in the format of Spark's RpcEndpointAddress.toString.
func (r EndpointRef) URI() string {
	if r.Address == nil {
		return "spark-client://" + r.Name
	}
	return "spark://" + r.Name + "@" + r.Address.String()
}

// ResourceInformation lists the addresses of one kind of resource, such as gpu. Spark uses maps keyed by Name; this
// package represents them as slices in wire order.
type ResourceInformation struct {
	Name      string
	Addresses []string
}

// ResourceRequirement is an amount of a custom resource that a driver or executor needs
// (org.apache.spark.resource.ResourceRequirement).
type ResourceRequirement struct {
	ResourceName string `spark:"resourceName"`
	Amount       int32  `spark:"amount"`
	NumParts     int32  `spark:"numParts"` // 1 unless a fractional amount is requested
}

// ExecutorState is org.apache.spark.deploy.ExecutorState; the numbers are its ordinals.
type ExecutorState uint8

// The states of an executor.
const (
	ExecutorLaunching ExecutorState = iota
	ExecutorRunning
	ExecutorKilled
	ExecutorFailed
	ExecutorLost
	ExecutorExited
	ExecutorDecommissioned
	executorStates
)

var executorStateNames = [executorStates]string{"LAUNCHING", "RUNNING", "KILLED", "FAILED", "LOST", "EXITED",
	"DECOMMISSIONED"}

// String returns Spark's name of the state.
func (s ExecutorState) String() string {
	if s >= executorStates {
		return fmt.Sprintf("ExecutorState(%d)", uint8(s))
	}
	return executorStateNames[s]
}

// GoString is like String, so that a failed test does not print a number.
func (s ExecutorState) GoString() string { return s.String() }

// Finished reports whether the state is final, like ExecutorState.isFinished. DECOMMISSIONED is not.
func (s ExecutorState) Finished() bool {
	return s == ExecutorKilled || s == ExecutorFailed || s == ExecutorLost || s == ExecutorExited
}

// DriverState is org.apache.spark.deploy.master.DriverState; the numbers are its ordinals.
type DriverState uint8

// The states of a driver.
const (
	DriverSubmitted DriverState = iota
	DriverRunning
	DriverFinished
	DriverRelaunching
	DriverUnknown
	DriverKilled
	DriverFailed
	DriverError
	driverStates
)

var driverStateNames = [driverStates]string{"SUBMITTED", "RUNNING", "FINISHED", "RELAUNCHING", "UNKNOWN", "KILLED",
	"FAILED", "ERROR"}

// String returns Spark's name of the state.
func (s DriverState) String() string {
	if s >= driverStates {
		return fmt.Sprintf("DriverState(%d)", uint8(s))
	}
	return driverStateNames[s]
}

// GoString is like String, so that a failed test does not print a number.
func (s DriverState) GoString() string { return s.String() }

// Finished reports whether the state is final: FINISHED, KILLED, FAILED or ERROR.
func (s DriverState) Finished() bool {
	return s == DriverFinished || s == DriverKilled || s == DriverFailed || s == DriverError
}

// Exception is a Java throwable.
type Exception struct {
	Class   string // ignored when encoding without Graph, which writes a java.lang.Exception
	Message string // the result of getMessage, or ""
	// Graph is the throwable as received, or nil for one created in Go. Encode writes it if it is set.
	Graph *javaser.Object
}

// Error returns Class: Message, as Throwable.toString does.
func (e *Exception) Error() string {
	if e.Message == "" {
		return e.Class
	}
	return e.Class + ": " + e.Message
}
