package master

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// A flood of connections must leave file descriptors for the other masters and the log.
func TestConnLimitsReserveDescriptors(t *testing.T) {
	for files, want := range map[int]connLimits{
		1 << 30: {32768, 1024, 1024, 128}, 65536: {32768, 1024, 1024, 128}, 36864: {32768, 1024, 1024, 128},
		36863: {32767, 1024, 1024, 128},
		20000: {15904, 1024, 1024, 128}, 4096: {2048, 409, 409, 128}, 1024: {512, 102, 102, 64}, 512: {256, 51, 51, 32},
		256: {128, 25, 25, 16},
	} {
		got := connLimitsFor(files)
		assert.Equal(t, want, got, "%d files", files)
		left := int64(min(files, 1<<20)) - int64(got.spark+2*got.http+got.silent)
		assert.GreaterOrEqual(t, left, min(int64(files/5), 1024), "files left of %d", files)
		assert.LessOrEqual(t, int64(got.handshakes), left/3, "handshakes with %d files", files)
	}
}
