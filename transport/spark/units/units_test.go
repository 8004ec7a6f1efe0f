package units

import (
	"testing"
	"time"
)

func TestUnits(t *testing.T) {
	for v, want := range map[string]int64{"0": 0, "7": 7, "7b": 7, " 2K ": 2 << 10, "3gb": 3 << 30, "1p": 1 << 50} {
		if n, ok := Bytes(v); !ok || n != want {
			t.Errorf("Bytes(%q) = %d, %t; want %d", v, n, ok, want)
		}
	}
	for v, want := range map[string]time.Duration{"2": 2 * time.Second, "2m": 2 * time.Minute, "2us": 2000} {
		if d, ok := Duration(v, time.Second); !ok || d != want {
			t.Errorf("Duration(%q) = %v, %t; want %v", v, d, ok, want)
		}
	}
	for _, v := range []string{"", "m", "-1", "1.5g", "1x", "1 g", "8192p"} {
		if n, ok := Bytes(v); ok {
			t.Errorf("Bytes(%q) = %d, want a failure", v, n)
		}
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
