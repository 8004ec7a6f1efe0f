package raftstore

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A cluster keeps its ID for life, with one exception. When an operator rewrites the voters after a majority is lost,
// the lost masters still have the old configuration and may come back. The recovered cluster therefore gets a new ID,
// so that both sides reject each other. The ID keeps its origin and adds a generation and a discriminator:
//
//	6d0570d09195689f             as bootstrapped
//	6d0570d09195689f.2-90c1e2aa  after the second recovery

// recoveredID returns the ID of a cluster after its recovery with the given voters (node IDs) and cut. It depends on
// nothing else, so all survivors compute the same ID even if their old configurations differ.
func recoveredID(id string, voters []string, cut string) string {
	origin, generation := parseClusterID(id)
	sum := sha256.Sum256([]byte(id + cut + "\n" + strings.Join(slices.Sorted(slices.Values(voters)), "\n")))
	return fmt.Sprintf("%s.%d-%x", origin, generation+1, sum[:4])
}

func parseClusterID(id string) (origin string, generation int64) {
	origin, rest, _ := strings.Cut(id, ".")
	number, _, _ := strings.Cut(rest, "-")
	generation, _ = strconv.ParseInt(number, 10, 64) // 0 if the cluster was never recovered
	return origin, generation
}

// SameOrigin reports whether two cluster IDs derive from the same bootstrap.
func SameOrigin(a, b string) bool {
	x, _ := parseClusterID(a)
	y, _ := parseClusterID(b)
	return x == y && x != ""
}

// RecoveredSince reports whether id is a later generation of the cluster older.
func RecoveredSince(id, older string) bool {
	_, x := parseClusterID(id)
	_, y := parseClusterID(older)
	return SameOrigin(id, older) && x > y
}

// Supersedes reports whether the cluster id, which has restored backups of the clusters restoredFrom, has taken the
// place of the cluster other. A recovery of a backup's cluster after the backup was taken may be older or newer than
// the restore, so neither of those supersedes the other.
func Supersedes(id string, restoredFrom []string, other string) bool {
	continues := func(source string) bool { return source == other || RecoveredSince(source, other) }
	return RecoveredSince(id, other) || slices.ContainsFunc(restoredFrom, continues)
}

// MarkRestoredFrom adds cluster IDs to Identity.RestoredFrom. It writes nothing if all are there already.
func (s *Store) MarkRestoredFrom(clusterIDs ...string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := s.identity
	id.RestoredFrom = slices.Concat(id.RestoredFrom, clusterIDs)
	slices.Sort(id.RestoredFrom)
	id.RestoredFrom = slices.Compact(id.RestoredFrom)
	if slices.Equal(id.RestoredFrom, s.identity.RestoredFrom) {
		return nil
	}
	return s.saveIdentity(id)
}

// Recovery records an offline recovery, so that a repetition can be recognized.
type Recovery struct {
	// Before is the previous cluster ID.
	Before string `json:"before"`
	// Voters are the node IDs of the new voters.
	Voters []string `json:"voters"`
	// LastIndex is the last log index at the time. The log grows past it once the recovered cluster has a leader.
	LastIndex uint64 `json:"last_index"`
	// Cut identifies the state that was kept, if the end of the log was discarded.
	Cut string `json:"cut,omitempty"`
}

// AfterRecovery returns the identity after a recovery with the given voters (node IDs) of a log ending at lastIndex.
// If entries were discarded, cut identifies the remaining state. It is part of the ID, so masters that kept different
// states reject each other.
//
// Repeating a recovery, because it was interrupted or had a wrong address, does not start another generation: the
// other survivors may have run it only once. A recovery is a repetition if no leader was elected since the previous
// one and it keeps all of that one's voters.
func (id Identity) AfterRecovery(voters []string, lastIndex uint64, cut string) Identity {
	before := id.ClusterID
	dropped := func(voter string) bool { return !slices.Contains(voters, voter) }
	if r := id.Recovery; r != nil && lastIndex <= r.LastIndex && !slices.ContainsFunc(r.Voters, dropped) {
		before = r.Before
		if cut == "" {
			cut = r.Cut
		}
	}
	id.ClusterID = recoveredID(before, voters, cut)
	id.Bootstrap = nil
	id.Recovery = &Recovery{Before: before, Voters: voters, LastIndex: lastIndex, Cut: cut}
	return id
}

// MarkRecovered saves the identity that Identity.AfterRecovery returns.
func (s *Store) MarkRecovered(voters []string, lastIndex uint64, cut string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.saveIdentity(s.identity.AfterRecovery(voters, lastIndex, cut))
}

// ConflictsWithLeaderSnapshot reports whether the leader's snapshot is older than the one that a recovery wrote here.
// That happens if the other survivors had shorter logs and elected a leader among themselves. Raft would keep the local
// snapshot as the newer one and restore it at the next start, so the caller must use DiscardState.
func (s *Store) ConflictsWithLeaderSnapshot(index, term uint64) (bool, error) {
	r := s.Identity().Recovery
	own, err := s.NewestSnapshot()
	return r != nil && own.Index == r.LastIndex && (index < own.Index || term < own.Term), err
}

// DiscardState empties the log and sets all snapshots aside, so that the node gets its whole state from the leader.
// Raft must not be running.
func (s *Store) DiscardState() error {
	// The log goes first: after a crash in between, the conflict is detected again.
	if err := s.TruncateFrom(1); err != nil {
		return err
	}
	names, err := s.listSnapshotDir()
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := s.setAside(name.id); err != nil {
			return err
		}
	}
	return nil
}
