package sparkmsg

import (
	"sync"
	"weak"

	"raftmaster/transport/spark/javaser"
)

// packedGraph is the graph of a description in its encoded form. A graph can take thirty times the memory of its
// encoding, so it is decoded on demand and kept only until the next garbage collection.
type packedGraph struct {
	size   int // of the payload
	decode func() (*javaser.Object, error)

	mu      sync.Mutex
	decoded weak.Pointer[javaser.Object]
}

func (p *packedGraph) graph() (*javaser.Object, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if graph := p.decoded.Value(); graph != nil {
		return graph, nil
	}
	graph, err := p.decode()
	p.decoded = weak.Make(graph)
	return graph, err
}

// PackApplication returns a description that holds nothing but payload, a result of MarshalPayload. It is for
// LaunchExecutor messages, which decode the payload when they are encoded, and it may be shared between goroutines.
// edit may change the graph after each decoding.
func PackApplication(payload []byte, edit func(*ApplicationDescription)) *ApplicationDescription {
	return &ApplicationDescription{packed: &packedGraph{size: len(payload), decode: func() (*javaser.Object, error) {
		d, err := ParseApplicationDescription(payload)
		if err != nil {
			return nil, err
		}
		edit(d)
		return d.Graph, nil
	}}}
}

// Pack is like PackApplication for LaunchDriver. payload must be the encoding of d, of which the result keeps only the
// fields of a fixed size.
func (d *DriverDescription) Pack(payload []byte) *DriverDescription {
	packed := &packedGraph{size: len(payload), decode: func() (*javaser.Object, error) {
		return parsePayload(payload, driverDescriptionClass)
	}}
	return &DriverDescription{Mem: d.Mem, Cores: d.Cores, Supervise: d.Supervise, packed: packed}
}

// PackedSize returns the size of the packed payload in a LaunchExecutor or LaunchDriver, or 0 if msg has none.
func PackedSize(msg Message) int {
	switch m := msg.(type) {
	case *LaunchExecutor:
		if m.AppDesc != nil && m.AppDesc.packed != nil {
			return m.AppDesc.packed.size
		}
	case *LaunchDriver:
		if m.DriverDesc != nil && m.DriverDesc.packed != nil {
			return m.DriverDesc.packed.size
		}
	}
	return 0
}

// unpack returns a launch whose packed description has its Graph, and any other message unchanged.
func unpack(msg Message) (Message, error) {
	if PackedSize(msg) == 0 {
		return msg, nil
	}
	if m, ok := msg.(*LaunchDriver); ok {
		graph, err := m.DriverDesc.packed.graph()
		launch := *m
		launch.DriverDesc = &DriverDescription{Graph: graph}
		return &launch, err
	}
	launch := *msg.(*LaunchExecutor)
	graph, err := launch.AppDesc.packed.graph()
	launch.AppDesc = &ApplicationDescription{Graph: graph}
	return &launch, err
}
