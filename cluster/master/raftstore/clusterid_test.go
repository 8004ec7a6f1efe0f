package raftstore

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRecoveredID(t *testing.T) {
	t.Parallel()
	const formed = "6d0570d09195689f"
	first := recoveredID(formed, []string{"a", "b"}, "")
	assert.Equal(t, first, recoveredID(formed, []string{"b", "a"}, ""), "the order of the voters changes the ID")
	assert.Regexp(t, "^"+formed+`\.1-`, first)
	assert.NotEqual(t, first, recoveredID(formed, []string{"a", "b"}, "cut"),
		"masters that kept different states get the same ID")
	fork := recoveredID(formed, []string{"c"}, "")
	second := recoveredID(first, []string{"a", "b"}, "")
	for _, tc := range []struct {
		id, before  string
		same, since bool
	}{
		{first, formed, true, true},
		{formed, first, true, false},
		{second, first, true, true},
		{second, formed, true, true},
		{fork, first, true, false},
		{formed, formed, true, false},
		{first, "7d0570d09195689f", false, false},
		{"", "", false, false},
		{formed, "", false, false},
	} {
		assert.Equal(t, tc.same, SameOrigin(tc.id, tc.before), "SameOrigin(%q, %q)", tc.id, tc.before)
		assert.Equal(t, tc.since, RecoveredSince(tc.id, tc.before), "RecoveredSince(%q, %q)", tc.id, tc.before)
	}
	assert.NotEqual(t, first, fork, "IDs of different clusters are equal")
	assert.NotEqual(t, first, second)
}

func TestRecoveredIDIsPersisted(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := open(t, dir)
	require.NoError(t, s.JoinCluster("c1", []Server{{"n", "a:1"}}))
	id := recoveredID("c1", []string{"n"}, "")
	require.NoError(t, s.MarkRecovered([]string{"n"}, 7, ""))
	require.NoError(t, s.Close())
	got := open(t, dir).Identity()
	assert.Equal(t, id, got.ClusterID)
	assert.Nil(t, got.Bootstrap)
	assert.Equal(t, id, got.AfterRecovery([]string{"n"}, 7, "").ClusterID)
}

// One survivor may repeat a recovery that the others run once. A recovery that drops a voter, or that follows an
// election, is not a repetition.
func TestRepeatedRecoveryKeepsID(t *testing.T) {
	t.Parallel()
	formed := Identity{ClusterID: "6d0570d09195689f"}
	all, two := []string{"a", "b", "c"}, []string{"a", "b"}
	once := formed.AfterRecovery(all, 10, "")
	for name, tc := range map[string]struct {
		got, want Identity
	}{
		"repeated":       {once.AfterRecovery(all, 10, ""), once},
		"repeated twice": {once.AfterRecovery(all, 10, "").AfterRecovery([]string{"c", "b", "a"}, 10, ""), once},
		"voter added":    {formed.AfterRecovery(two, 10, "").AfterRecovery(all, 10, ""), once},
		"after an election": {once.AfterRecovery(all, 11, ""),
			Identity{ClusterID: recoveredID(once.ClusterID, all, "")}},
		"voter dropped": {once.AfterRecovery(two, 10, ""),
			Identity{ClusterID: recoveredID(once.ClusterID, two, "")}},
		"voter dropped, repeated": {once.AfterRecovery(two, 10, "").AfterRecovery(two, 10, ""),
			Identity{ClusterID: recoveredID(once.ClusterID, two, "")}},
		"cut, then repeated without the cut": {formed.AfterRecovery(all, 10, "x").AfterRecovery(all, 10, ""),
			Identity{ClusterID: recoveredID(formed.ClusterID, all, "x")}},
		"shorter log": {formed.AfterRecovery(all, 4, ""), once},
	} {
		assert.Equal(t, tc.want.ClusterID, tc.got.ClusterID, name)
	}
}

func TestSupersedes(t *testing.T) {
	for other, want := range map[string]bool{
		"new":     true,  // before this cluster's recovery
		"new.1-a": false, // this cluster
		"old.1-b": true,  // the source of the backup
		"old":     true,  // before the source's recovery
		"old.2-c": false, // recovered after the backup, and perhaps after the restore
		"other":   false,
		"":        false,
	} {
		assert.Equal(t, want, Supersedes("new.1-a", []string{"old.1-b"}, other), "Supersedes(%q)", other)
	}
}
