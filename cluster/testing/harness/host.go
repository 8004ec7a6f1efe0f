package harness

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
)

// The ports of every master. They are below Linux's ephemeral range, so no outgoing connection can occupy them.
const (
	ClusterPort = 27077
	WebPort     = 27080
	RESTPort    = 26066

	reservationPort = 27000
	hostsPerSubnet  = 250
)

// subnets holds the /24 subnets of 127.0.0.0/8 that this process has reserved. A reservation is a listener on the
// subnet's last host, which stays open until the process exits and keeps other test processes out.
var subnets struct {
	sync.Mutex
	reservations []net.Listener
	prefix       string // of the current subnet, such as "127.31.7."
	free         int    // hosts left in it
}

// NewHost returns a loopback IP address that no other caller gets, in this or any other running test process.
func NewHost(t testing.TB) string {
	t.Helper()
	subnets.Lock()
	defer subnets.Unlock()
	for attempt := 0; subnets.free == 0; attempt++ {
		prefix := fmt.Sprintf("127.%d.%d.", 10+rand.IntN(240), rand.IntN(256))
		ln, err := net.Listen("tcp", fmt.Sprintf("%s254:%d", prefix, reservationPort))
		if err == nil {
			subnets.reservations = append(subnets.reservations, ln)
			subnets.prefix = prefix
			subnets.free = hostsPerSubnet
		} else if attempt == 100 {
			t.Fatalf("reserve a loopback subnet: %v", err)
		}
	}
	subnets.free--
	return fmt.Sprint(subnets.prefix, hostsPerSubnet-subnets.free)
}
