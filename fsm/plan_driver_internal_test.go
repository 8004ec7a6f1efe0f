package fsm

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// G-56: a few largest workers suffice to decide whether a driver fits anywhere.
func TestG56_LargestWorkers(t *testing.T) {
	m := NewMachine()
	index := uint64(0)
	register := func(cores, memory int, gpus ...string) {
		t.Helper()
		index++
		host := fmt.Sprintf("host%d", index)
		cmd := RegisterWorker{
			ID: host, Host: host, Port: 7000, Address: Address{Host: host, Port: 7000}, Cores: cores, MemoryMB: memory,
		}
		if len(gpus) > 0 {
			cmd.Resources = []Resource{{Name: "gpu", Addresses: gpus}}
		}
		require.NoError(t, m.Apply(index, 1, cmd).Err)
	}
	for n := range 500 {
		register(1+n%8, 8192)
		register(4, 1024*(1+n%16))
	}
	register(2, 1024, "0", "1")
	register(2, 1024, "0")
	p := &pass{view: m.View()}
	assert.Len(t, p.survey().largest, 3, "largest workers") // 8 cores, 16 GiB, two gpus
	empty := &pass{view: NewMachine().View()}
	assert.Empty(t, empty.survey().largest, "largest workers in an empty cluster")
	for _, c := range []struct {
		need Demand
		fits bool
	}{
		{Demand{Cores: 8, MemoryMB: 8192}, true},
		{Demand{Cores: 8, MemoryMB: 8193}, false},
		{Demand{Cores: 4, MemoryMB: 16384}, true},
		{Demand{Cores: 5, MemoryMB: 16384}, false},
		{Demand{Cores: 2, MemoryMB: 1024, Resources: []ResourceAmount{{Name: "gpu", Amount: 2}}}, true},
		{Demand{Cores: 3, MemoryMB: 1024, Resources: []ResourceAmount{{Name: "gpu", Amount: 1}}}, false},
		{Demand{Cores: 1, MemoryMB: 1, Resources: []ResourceAmount{{Name: "fpga", Amount: 1}}}, false},
	} {
		assert.Equal(t, c.fits, p.fitsIdle(&c.need), "%+v fits", c.need)
	}
}
