package node

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"raftmaster/transport/raftnet"
)

// unlistedTTL is how long a refused dial counts. A master repeats it every maxRedialDelay.
const unlistedTTL = 3 * time.Second

// unlistedCodes are the refusals that a master gets if only its own --cluster lists it.
var unlistedCodes = []raftnet.RefusalCode{
	raftnet.RefusedNotMember, raftnet.RefusedCertificate, raftnet.RefusedClusterList,
}

// unlistedMasters remembers the masters that this node has refused because it does not know their addresses. It never
// dials them, so they are not in the peer table. The zero value is ready to use.
type unlistedMasters struct {
	mu        sync.Mutex
	refusedAt map[string]time.Time // by address; at most maxPeers
}

// observe notes the response to a Hello. A dialer without valid credentials does not get that far.
func (u *unlistedMasters) observe(remote raftnet.Hello, refusal *raftnet.Refusal) {
	if remote.Kind != raftnet.KindWatch {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.refusedAt, remote.Address)
	if refusal == nil || !slices.Contains(unlistedCodes, refusal.Code) {
		return
	}
	if u.refusedAt == nil {
		u.refusedAt = make(map[string]time.Time)
	}
	if len(u.refusedAt) < maxPeers {
		u.refusedAt[remote.Address] = time.Now()
	}
}

// conditions returns an alarm for each master that was refused a moment ago, unless its address is known by now.
func (u *unlistedMasters) conditions(known []string) map[alarmKey]string {
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.refusedAt, func(address string, at time.Time) bool {
		return time.Since(at) >= unlistedTTL || slices.Contains(known, address)
	})
	found := make(map[alarmKey]string)
	for address := range u.refusedAt {
		found[alarmKey{AlarmPeerRefused, address}] = fmt.Sprintf("the master at %s is being refused, because it is "+
			"neither a member nor in --cluster; add it with raftctl peers add %[1]s, or stop it", address)
	}
	return found
}
