// Package sparkmsgtest builds the messages of fake executors that package sparkmsg can only decode.
package sparkmsgtest

import (
	"encoding/binary"

	"raftmaster/transport/spark/javaser"
	"raftmaster/transport/spark/sparkmsg"
)

// BlockManagerPort is the port in the result of RegisterBlockManager.
const BlockManagerPort = 4711

var (
	blockManagerIDClass = javaser.NewClass("org.apache.spark.storage.BlockManagerId", 0x7992ec051ad0c958,
		javaser.FlagExternalizable|javaser.FlagBlockData, nil, nil)
	// registerClass has only the fields that sparkmsg reads.
	registerClass = javaser.NewClass("org.apache.spark.storage.BlockManagerMessages$RegisterBlockManager", 1,
		javaser.FlagSerializable, []javaser.Field{objectField("blockManagerId"), objectField("sender")}, nil)
)

func objectField(name string) javaser.Field {
	return javaser.Field{Type: 'L', Name: name, Signature: &javaser.String{Value: "Ljava/lang/Object;"}}
}

// RegisterBlockManager returns the registration of an executor's block manager on 127.0.0.1. executorID must be ASCII.
// It panics if version is invalid.
func RegisterBlockManager(executorID string, version sparkmsg.WireVersion) sparkmsg.Message {
	var data []byte
	for _, s := range []string{executorID, "127.0.0.1"} {
		data = append(binary.BigEndian.AppendUint16(data, uint16(len(s))), s...)
	}
	data = append(binary.BigEndian.AppendUint32(data, BlockManagerPort), 0) // no topology
	id := &javaser.Object{Class: blockManagerIDClass, Annotations: []javaser.Annotation{
		{Class: blockManagerIDClass, Items: []javaser.Node{&javaser.Block{Data: data}}},
	}}
	return &sparkmsg.Object{Graph: &javaser.Object{
		Class: registerClass, Fields: []javaser.Value{{Ref: id}, endpointRef("BlockManagerEndpoint1", version)},
	}}
}

// endpointRef takes the graph of a reference from another message.
func endpointRef(name string, version sparkmsg.WireVersion) javaser.Value {
	stream, err := sparkmsg.Encode(&sparkmsg.Heartbeat{Worker: sparkmsg.EndpointRef{Name: name}}, version)
	if err != nil {
		panic(err)
	}
	graph, err := javaser.Decode(stream, javaser.Limits{}, nil)
	if err != nil {
		panic(err)
	}
	ref, _, _ := graph.Root.(*javaser.Object).Get("worker")
	return ref
}
