package fsm_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftmaster/fsm"
)

// nextVersion stands for a future release.
const nextVersion = fsm.CurrentProtocolVersion + 1

func TestR10_ProtocolVersionNeverDecreases(t *testing.T) {
	m := fsm.NewMachine()
	require.Equal(t, fsm.FirstProtocolVersion, m.View().ProtocolVersion(), "version of a new cluster")
	digest := m.View().Digest()
	for i, c := range []struct{ raise, want fsm.ProtocolVersion }{{1, 1}, {2, 2}, {1, 2}, {2, 2}} {
		r := m.Apply(uint64(i+1), 1, fsm.RaiseProtocolVersion{Version: c.raise})
		require.NoError(t, r.Err, "raise to %d", c.raise)
		assert.Equal(t, c.want, r.Value, "raise to %d", c.raise)
		assert.Equal(t, c.want, m.View().ProtocolVersion(), "raise to %d", c.raise)
		if i == 0 && m.View().Digest() != digest {
			t.Error("raising to the current version changed the state")
		}
	}
	assert.ErrorIs(t, m.Apply(9, 1, fsm.RaiseProtocolVersion{}).Err, fsm.ErrInvalidCommand, "version 0")
	restored, err := fsm.RestoreAt(bytes.NewReader(snapshotOf(t, m)), 2)
	require.NoError(t, err)
	assert.EqualValues(t, 2, restored.View().ProtocolVersion(), "the version did not survive a snapshot")
}

func TestR10_OlderReleaseRefusesNewerLogAndSnapshot(t *testing.T) {
	raise := fsm.RaiseProtocolVersion{Version: nextVersion}
	entry, err := fsm.EncodeCommand(raise)
	require.NoError(t, err)
	_, err = fsm.DecodeCommandAt(entry, nextVersion)
	assert.NoError(t, err, "newer release")
	_, logErr := fsm.DecodeCommand(entry)
	_, snapshotErr := fsm.Restore(bytes.NewReader(snapshotOf(t, machineOf(t, []fsm.Command{raise}))))
	for name, err := range map[string]error{"log": logErr, "snapshot": snapshotErr} {
		var got *fsm.ProtocolVersionError
		require.ErrorAs(t, err, &got, name)
		assert.Equal(t, nextVersion, got.Needed, name)
		assert.Equal(t, fsm.CurrentProtocolVersion, got.Known, name)
		assert.ErrorContains(t, err, "install the release", name)
	}
}

// Whether a snapshot can be restored depends on the cluster's version alone, so replicas of different releases agree.
func TestRestoreOfNewerVersionIsRejected(t *testing.T) {
	upgraded := machineOf(t, []fsm.Command{fsm.RaiseProtocolVersion{Version: nextVersion}})
	data := snapshotOf(t, upgraded)
	var tooNew *fsm.ProtocolVersionError
	assert.ErrorAs(t, fsm.CheckRestore(fsm.View{}, bytes.NewReader(data)), &tooNew)
	assert.NoError(t, fsm.CheckRestore(upgraded.View(), bytes.NewReader(data)))
}
