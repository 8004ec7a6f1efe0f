package units

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestUnits(t *testing.T) {
	for v, want := range map[string]int64{"0": 0, "7": 7, "7b": 7, " 2K ": 2 << 10, "3gb": 3 << 30, "1p": 1 << 50} {
		n, ok := Bytes(v)
		require.True(t, ok, "Bytes(%q)", v)
		assert.Equal(t, want, n, "Bytes(%q)", v)
	}
	for v, want := range map[string]time.Duration{"2": 2 * time.Second, "2m": 2 * time.Minute, "2us": 2000} {
		d, ok := Duration(v, time.Second)
		require.True(t, ok, "Duration(%q)", v)
		assert.Equal(t, want, d, "Duration(%q)", v)
	}
	for _, v := range []string{"", "m", "-1", "1.5g", "1x", "1 g", "8192p"} {
		n, ok := Bytes(v)
		assert.False(t, ok, "Bytes(%q) = %d, want a failure", v, n)
	}
}

func FuzzBytes(f *testing.F) {
	f.Add("8191p")
	f.Fuzz(func(t *testing.T, v string) {
		if n, ok := Bytes(v); ok && n < 0 {
			t.Errorf("Bytes(%q) = %d", v, n)
		}
	})
}
