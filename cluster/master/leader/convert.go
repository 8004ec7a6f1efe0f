package leader

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"raftmaster/fsm"
	"raftmaster/transport/spark/sparkmsg"
)

var errNoReference = errors.New("endpoint reference has no address")

// refAddress returns the listening address in an endpoint reference. Peers are reached there, not at the address that
// their connection comes from (B-212).
func refAddress(ref sparkmsg.EndpointRef) (sparkmsg.Address, error) {
	if ref.Address == nil || ref.Address.Host == "" {
		return sparkmsg.Address{}, errNoReference
	}
	return *ref.Address, checkPort(ref.Address.Port)
}

func checkPort(port int32) error {
	if port <= 0 || port > math.MaxUint16 {
		return fmt.Errorf("invalid port %d: must be 1 to 65535", port)
	}
	return nil
}

func toFSMAddress(a sparkmsg.Address) fsm.Address {
	return fsm.Address{Host: a.Host, Port: int(a.Port)}
}

func fromFSMAddress(a fsm.Address) sparkmsg.Address {
	return sparkmsg.Address{Host: a.Host, Port: int32(a.Port)}
}

// convertOptional converts an optional integer.
func convertOptional[To, From int | int32](p *From) *To {
	if p == nil {
		return nil
	}
	return new(To(*p))
}

func toFSMResources(in []sparkmsg.ResourceInformation) (out []fsm.Resource) {
	for _, r := range in {
		out = append(out, fsm.Resource{Name: r.Name, Addresses: r.Addresses})
	}
	return out
}

func fromFSMResources(in []fsm.Resource) (out []sparkmsg.ResourceInformation) {
	for _, r := range in {
		out = append(out, sparkmsg.ResourceInformation{Name: r.Name, Addresses: r.Addresses})
	}
	return out
}

// toFSMProfile keeps the parts of a profile that scheduling uses: cores, memory and custom resources. Like Spark, it
// ignores overhead, off-heap and PySpark memory (B-181). The version is the cluster's.
func toFSMProfile(p *sparkmsg.ResourceProfile, version fsm.ProtocolVersion) fsm.Profile {
	out := fsm.Profile{ID: int(p.ID)}
	for _, r := range p.TaskResources {
		if isTaskCPUs(r) && version >= fsm.OvercommitVersion {
			out.TaskCores = int(math.Ceil(r.Amount))
		}
	}
	for _, r := range p.ExecutorResources {
		switch amount := int(r.Amount); r.ResourceName {
		case "cores":
			out.Cores = &amount
		case "memory":
			out.MemoryMB = amount
		case "memoryOverhead", "pyspark.memory", "offHeap":
		default:
			out.Resources = append(out.Resources, fsm.ResourceAmount{Name: r.ResourceName, Amount: amount})
		}
	}
	slices.SortFunc(out.Resources, func(a, b fsm.ResourceAmount) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// isTaskCPUs reports whether r is a valid spark.task.cpus. Another value is ignored, as Spark's master ignores all.
func isTaskCPUs(r sparkmsg.TaskResourceRequest) bool {
	return r.ResourceName == "cpus" && r.Amount > 0 && r.Amount <= math.MaxInt32
}

func toReportedExecutor(d sparkmsg.ExecutorDescription, resources []sparkmsg.ResourceInformation) fsm.ReportedExecutor {
	return fsm.ReportedExecutor{
		AppID: d.AppID, ExecID: int(d.ExecID), ProfileID: int(d.RPID), Cores: int(d.Cores), MemoryMB: int(d.MemoryMB),
		State: fsm.ExecutorState(d.State), Resources: toFSMResources(resources),
	}
}

// sortedKeys gives map iteration a fixed order, which the simulator needs to reproduce a run.
func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
