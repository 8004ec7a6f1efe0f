package node

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/raft"

	"raftmaster/transport/raftnet"
)

// restarts resets what this node knows about a member when it finds another process there, and notices if that process
// lacks committed entries that an earlier one had stored.
//
// Raft assumes that no member forgets an entry or a vote, which a restored disk image or virtual machine does. Every
// master remembers how far the others were, because the leader may change while a member is down.
type restarts struct {
	*env
	cluster  *clusterState
	alarms   *alarmSet
	lease    *lease
	progress *progress

	mu   sync.Mutex
	byID map[raft.ServerID]memberHistory
}

// memberHistory is all that is remembered about a member across its restarts.
type memberHistory struct {
	bootID string // of the process that Raft dialed last
	stored uint64 // the last committed entry that it is known to have stored
	loss   string // describes the entries that it lacks since; empty if there are none
}

// reported records the commit index in a member's report. A member that has all its entries again is no longer a risk.
func (r *restarts) reported(id raft.ServerID, commit uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.byID[id]
	if commit < h.stored {
		return
	}
	r.byID[id] = memberHistory{bootID: h.bootID, stored: commit}
	if h.loss != "" {
		r.log.Info("master has its lost entries again", "node_id", id, "commit_index", commit)
		r.updateAlarm()
	}
}

// stored returns an index below which the member's log cannot end from now on.
func (r *restarts) stored(id raft.ServerID) uint64 {
	var acknowledged uint64
	if in := r.cluster.instance.Load(); in != nil { // Raft can dial before startRaft has returned
		term := r.cluster.leaderTerm.Load()
		commit := in.raft.CommitIndex()
		if in.leadsIn(term) {
			f, _ := r.progress.follower(id, term, in.raft.LastIndex())
			acknowledged = min(f.match, commit) // a later leader may replace the entries that are not committed
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return max(r.byID[id].stored, acknowledged)
}

// dialed takes the handshake of a Raft connection, which precedes all acknowledgements of that process. stored must
// have been read before the dial.
func (r *restarts) dialed(address string, remote raftnet.Hello, stored uint64) {
	id := raft.ServerID(remote.NodeID)
	r.mu.Lock()
	h := r.byID[id]
	restarted := h.bootID != "" && h.bootID != remote.BootID
	// A virtual machine that is restored with its memory keeps its boot ID.
	lost := remote.LastIndex < stored && h.loss == ""
	detail := fmt.Sprintf("returned with a log that ends at entry %d, but had stored entry %d",
		remote.LastIndex, stored)
	h.bootID = remote.BootID
	h.stored = max(h.stored, stored)
	if lost {
		h.loss = address + " " + detail
	}
	r.byID[id] = h
	r.updateAlarm()
	r.mu.Unlock()

	if restarted || lost {
		r.lease.forget(id)
		r.progress.forget(id)
	}
	if lost {
		r.log.Error("master has lost committed entries", "master", address,
			"last_index", remote.LastIndex, "stored_index", stored)
		r.cluster.emit(EventEntriesLost, address, detail) // stored is 0 before there is an instance
	}
}

// forgetRemoved drops the nodes that are no longer members.
func (r *restarts) forgetRemoved() {
	members := r.cluster.members()
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.byID, func(id raft.ServerID, _ memberHistory) bool { return !members.has(string(id)) })
	r.updateAlarm()
}

// updateAlarm raises or clears AlarmEntriesLost. The caller holds mu.
func (r *restarts) updateAlarm() {
	var losses []string
	for _, h := range r.byID {
		if h.loss != "" {
			losses = append(losses, h.loss)
		}
	}
	if len(losses) == 0 {
		r.alarms.set(AlarmEntriesLost, "")
		return
	}
	slices.Sort(losses)
	r.alarms.set(AlarmEntriesLost, strings.Join(losses, "; ")+"; its disk was probably restored from an image: "+
		"stop no other master until it has caught up, or acknowledged changes can be lost")
}
