package raftstore

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"raftmaster/cluster/disk"
)

// DataFormat is the version of the data directory's layout, recorded in identity.json. Open rejects any other.
const DataFormat = 1

// Server is a member of a Raft configuration.
type Server struct {
	ID      string `json:"id"`
	Address string `json:"address"`
}

// Identity is the content of identity.json. It identifies a node independently of its address, which may change.
type Identity struct {
	Format int    `json:"format"`
	NodeID string `json:"node_id"`
	// ClusterID is empty until the node joins a cluster.
	ClusterID string `json:"cluster_id"`
	// Bootstrap is set on the node that formed the cluster, so that it can finish an interrupted bootstrap.
	Bootstrap []Server `json:"bootstrap,omitempty"`
	// Recovery describes the last offline recovery, if any.
	Recovery *Recovery `json:"recovery,omitempty"`
	// RestoredFrom holds the IDs of the other clusters whose backups this cluster has restored.
	RestoredFrom []string `json:"restored_from,omitempty"`
}

// NewID returns a random identifier of 16 hex digits.
func NewID() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // documented never to fail
	return hex.EncodeToString(b[:])
}

// Identity returns the node's current identity. The caller must not modify its slices.
func (s *Store) Identity() Identity {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.identity
}

// JoinCluster records the cluster ID. bootstrap is nil except on the node that forms the cluster. Joining the same
// cluster again has no effect; joining another one fails with ErrOtherCluster.
func (s *Store) JoinCluster(clusterID string, bootstrap []Server) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := s.identity
	switch id.ClusterID {
	case clusterID:
		return nil
	case "":
		id.ClusterID = clusterID
		id.Bootstrap = bootstrap
		return s.saveIdentity(id)
	}
	return fmt.Errorf("%w: %s belongs to cluster %s, not to cluster %s",
		ErrOtherCluster, s.Dir(), id.ClusterID, clusterID)
}

// loadIdentity reads identity.json, or creates it in a new directory.
func (s *Store) loadIdentity() error {
	path := s.path(identityFile)
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		for _, name := range []string{LogFile, stableFile} {
			if _, err := os.Stat(s.path(name)); err == nil {
				return damagedError(path, "missing, although %s exists", name)
			}
		}
		if s.opts.ReadOnly {
			return fmt.Errorf("%w: %s is not a master's data directory: it has no %s",
				ErrForeign, s.Dir(), identityFile)
		}
		return s.saveIdentity(Identity{Format: DataFormat, NodeID: NewID()})
	}
	if err != nil {
		return storageError("read", path, err)
	}
	id := &s.identity
	if err := json.Unmarshal(raw, id); err != nil {
		return damagedError(path, "invalid JSON: %v", err)
	}
	switch {
	case id.Format == 0 || id.NodeID == "":
		return damagedError(path, "format or node_id is missing")
	case id.Format != DataFormat:
		return fmt.Errorf("%w: %s has format %d, this release reads format %d", ErrForeign, path, id.Format, DataFormat)
	}
	return nil
}

// saveIdentity replaces the identity on disk and in memory. Once the store is open, the caller must hold s.mu.
func (s *Store) saveIdentity(id Identity) error {
	if s.opts.InMemory {
		s.identity = id
		return nil
	}
	// Another directory may be at the path now, such as the real one, mounted late over the one this process created.
	if err := s.checkPresent(); err != nil {
		return err
	}
	path := s.path(identityFile)
	raw, err := json.MarshalIndent(id, "", "  ")
	if err != nil {
		return storageError("encode", path, err)
	}
	if err := disk.WriteFile(path, append(raw, '\n'), 0o600); err != nil {
		return storageError("write", path, err)
	}
	s.identity = id
	return nil
}
