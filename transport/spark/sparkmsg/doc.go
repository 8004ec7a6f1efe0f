// Package sparkmsg converts between Go structs and the messages of Spark's Standalone deploy protocol
// (org.apache.spark.deploy.DeployMessages). It also covers the messages that an executor without tasks exchanges with
// its driver (CoarseGrainedClusterMessages, BlockManagerMessages, HeartbeatReceiver), and the state and recovery
// store of Spark's own master.
//
// # Wire versions
//
// A cluster can run several Spark releases at once. Releases whose messages have identical class descriptors share a
// WireVersion. The package embeds one catalogue of descriptors per wire version, generated from the published jars.
// Decode reports which wire versions are consistent with a message; Encode uses the descriptors and the Scala
// collection encodings of one.
//
// For messages that a master sends, Encode produces the same bytes as Spark's master. Tests check this against
// recordings of wire versions B, E and G.
//
// # Structs and classes
//
// A struct tag such as `spark:"appId"` names the Java field, and one table lists the classes (codec.go). Only a struct
// whose class is irregular has code of its own for reading or building.
//
// # Payloads
//
// ApplicationDescription, DriverDescription and exceptions only pass through the master. They keep the object graph in
// which they arrived, next to typed fields for the master's own decisions. Encode attaches that graph to the new
// message, so the receiver gets the sender's exact objects, even of unknown classes. MarshalPayload and the Parse
// functions convert a graph to and from bytes for storage, at most MaxPayload of them.
//
// A description built in Go, as for a REST submission, has no graph. Encode builds a temporary one; Bind builds and
// keeps one.
//
// Null strings decode as "". The package starts no goroutines. The catalogues are parsed on first use.
package sparkmsg
