package sparkmsg

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The benchmarks use recordings of the most frequent messages of Spark 4.3.0.
func BenchmarkDecode(b *testing.B) {
	for _, name := range []string{"RegisterWorker", "Heartbeat", "ExecutorStateChanged", "WorkerLatestState"} {
		b.Run(name, func(b *testing.B) { benchmarkDecode(b, find(b, "worker-to-master-"+name, WireE).stream) })
	}
	b.Run("RegisterApplication", func(b *testing.B) {
		benchmarkDecode(b, find(b, "driver-to-master-RegisterApplication", WireE).stream)
	})
}

func benchmarkDecode(b *testing.B, stream []byte) {
	b.ReportAllocs()
	b.SetBytes(int64(len(stream)))
	for b.Loop() {
		if _, err := Decode(stream); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkEncode(b *testing.B) {
	for _, name := range []string{"master-to-worker-LaunchExecutor", "master-to-worker-RegisteredWorker",
		"master-to-driver-ExecutorAdded"} {
		d, err := Decode(find(b, name, WireE).stream)
		require.NoError(b, err)
		b.Run(d.Msg.MessageName(), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := Encode(d.Msg, WireE); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
