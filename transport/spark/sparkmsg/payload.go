package sparkmsg

import (
	"errors"
	"fmt"

	"raftmaster/transport/spark/javaser"
)

// MaxPayload is the maximum size in bytes of a payload encoded as a Java stream of its own.
const MaxPayload = 512 << 10

// PayloadTooLargeError reports a payload over MaxPayload.
type PayloadTooLargeError struct {
	Class string
	Size  int // bytes
}

func (e *PayloadTooLargeError) Error() string {
	return fmt.Sprintf("sparkmsg: %s of %d bytes exceeds the limit of %d", e.Class, e.Size, MaxPayload)
}

// ErrNoGraph is returned by MarshalPayload for a description that has only typed fields. See Bind.
var ErrNoGraph = errors.New("sparkmsg: description is not bound to a wire version")

// ExecutorResourceRequest is one entry of ResourceProfile.ExecutorResources.
type ExecutorResourceRequest struct {
	ResourceName    string `spark:"resourceName"` // "cores", "memory", "offHeap", "gpu"...
	Amount          int64  `spark:"amount"`       // MiB for memory kinds, else a count
	DiscoveryScript string `spark:"discoveryScript"`
	Vendor          string `spark:"vendor"`
}

// TaskResourceRequest is one entry of ResourceProfile.TaskResources.
type TaskResourceRequest struct {
	ResourceName string  `spark:"resourceName"`
	Amount       float64 `spark:"amount"`
}

// ResourceProfile is org.apache.spark.resource.ResourceProfile. Lists are in wire order.
type ResourceProfile struct {
	ID                int32                     `spark:"_id"`
	ExecutorResources []ExecutorResourceRequest `spark:"executorResources,map"`
	TaskResources     []TaskResourceRequest     `spark:"taskResources,map"`
	// TaskOnly marks a TaskResourceProfile, whose executors are those of the default profile.
	TaskOnly bool
	// Graph is the profile as received, or nil if it was created in Go or synthesized for wire version A or F. Encode
	// writes it if it is set.
	Graph *javaser.Object
}

// EnvVar is one entry of Command.Environment.
type EnvVar struct{ Name, Value string }

// Command is org.apache.spark.deploy.Command.
type Command struct {
	MainClass          string   `spark:"mainClass"`
	Arguments          []string `spark:"arguments"`
	Environment        []EnvVar // in wire order
	ClassPathEntries   []string `spark:"classPathEntries"`
	LibraryPathEntries []string `spark:"libraryPathEntries"`
	JavaOpts           []string `spark:"javaOpts"`
	// Unread lists the fields that have an unknown Scala collection class. They are empty in this struct but are
	// preserved in the description's graph.
	Unread []string
}

// ApplicationDescription is org.apache.spark.deploy.ApplicationDescription. Wire versions A and F have memory and cores
// as plain fields; for them DefaultProfile is synthesized with ID 0.
type ApplicationDescription struct {
	Name                 string  `spark:"name"`
	User                 string  `spark:"user"`
	AppUIURL             string  `spark:"appUiUrl"`
	MaxCores             *int32  `spark:"maxCores"`
	InitialExecutorLimit *int32  `spark:"initialExecutorLimit"`
	EventLogDir          *string // a URI
	EventLogCodec        *string `spark:"eventLogCodec"`
	DefaultProfile       ResourceProfile
	Command              Command `spark:"command"`
	// Graph is the description as received or as built by Bind. Encode writes it if it is set.
	Graph *javaser.Object

	packed *packedGraph // set in place of Graph; see packed.go
}

// DriverDescription is org.apache.spark.deploy.DriverDescription.
type DriverDescription struct {
	JarURL       string                `spark:"jarUrl"`
	Mem          int32                 `spark:"mem"` // MiB
	Cores        int32                 `spark:"cores"`
	Supervise    bool                  `spark:"supervise"`
	Command      Command               `spark:"command"`
	ResourceReqs []ResourceRequirement `spark:"resourceReqs"`
	// Graph is the description as received or as built by Bind. Encode writes it if it is set.
	Graph *javaser.Object `json:"-"`

	packed *packedGraph // set in place of Graph; see packed.go
}

// MemoryPerExecutorMB returns the memory of one executor in MiB, or Spark's default of 1024 if the profile does not set
// it (ResourceProfile.getExecutorMemory).
func (p *ResourceProfile) MemoryPerExecutorMB() int32 {
	for _, r := range p.ExecutorResources {
		if r.ResourceName == "memory" {
			return int32(r.Amount)
		}
	}
	return 1024
}

// CoresPerExecutor returns the cores of one executor, or nil if the profile does not set them.
func (p *ResourceProfile) CoresPerExecutor() *int32 {
	for _, r := range p.ExecutorResources {
		if r.ResourceName == "cores" {
			n := int32(r.Amount)
			return &n
		}
	}
	return nil
}
