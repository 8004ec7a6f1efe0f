package raftstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"go.etcd.io/bbolt"
)

// Keys that hashicorp/raft uses (raft.go). It saves a vote in two calls, the term first, and acts on the vote only
// after the second has returned.
const (
	KeyCurrentTerm   = "CurrentTerm"
	keyVoteTerm      = "LastVoteTerm"
	keyVoteCandidate = "LastVoteCand"
)

const (
	stableBucket = "conf"
	// stableReserveBytes are allocated when the file is opened, so that later writes fit into existing pages.
	stableReserveBytes = 64 << 10
)

// errNotFound has the exact text by which Raft recognizes a missing key.
var errNotFound = errors.New("not found")

// stableStore is the raft.StableStore. It has its own file, which never grows, so a full disk does not keep a node from
// voting. It writes both halves of a vote in one transaction, which shortens elections.
type stableStore struct {
	store *Store
	db    *bbolt.DB

	mu         sync.Mutex
	term       []byte // the current term as last synced; after a failed sync, bbolt may return a newer one
	voteTerm   []byte // the first half of a vote, waiting for the second
	voteFailed bool   // the last vote was not synced, and so not granted, even if bbolt returns it
}

func (s *Store) openStable() error {
	db, err := bbolt.Open(s.path(stableFile), 0o600, boltOptions(false))
	if err != nil {
		return boltError(s.path(stableFile), err)
	}
	st := &stableStore{store: s, db: db}
	s.stable = st
	// Rewrite the term. If the previous process failed to sync it, it may exist only in the page cache.
	err = st.update(func(b *bbolt.Bucket) error {
		st.term = bytes.Clone(b.Get([]byte(KeyCurrentTerm)))
		if st.term == nil {
			st.term = make([]byte, 8)
		}
		return b.Put([]byte(KeyCurrentTerm), st.term)
	})
	if err != nil {
		return err
	}
	key := []byte("reserve")
	if _, err := st.Get(key); !errors.Is(err, errNotFound) {
		return err
	}
	err = st.update(func(b *bbolt.Bucket) error { return b.Put(key, make([]byte, stableReserveBytes)) })
	if err != nil {
		return err
	}
	return st.update(func(b *bbolt.Bucket) error { return b.Put(key, []byte("done")) })
}

func (s *stableStore) update(change func(*bbolt.Bucket) error) error {
	return storageError("write", s.db.Path(), s.db.Update(func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucketIfNotExists([]byte(stableBucket))
		if err != nil {
			return err
		}
		return change(b)
	}))
}

// Set implements raft.StableStore.
func (s *stableStore) Set(key, value []byte) error {
	start := time.Now()
	if err := s.set(key, value); err != nil {
		return err
	}
	s.store.measureWrite(start, 1)
	return nil
}

func (s *stableStore) set(key, value []byte) error {
	err := storageError("write", s.db.Path(), s.store.checkStableWritable())
	s.mu.Lock()
	defer s.mu.Unlock()
	isVote := string(key) == keyVoteCandidate
	if err == nil {
		err = s.update(func(b *bbolt.Bucket) error {
			if isVote && s.voteTerm != nil {
				if err := b.Put([]byte(keyVoteTerm), s.voteTerm); err != nil {
					return err
				}
			}
			return b.Put(key, value)
		})
	}
	if isVote {
		s.voteTerm = nil
		s.voteFailed = err != nil
	} else if string(key) == KeyCurrentTerm && err == nil {
		s.term = value
	}
	return err
}

// Get implements raft.StableStore.
func (s *stableStore) Get(key []byte) (value []byte, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := string(key)
	switch {
	case name == KeyCurrentTerm:
		return s.term, nil
	case name == keyVoteTerm && s.voteTerm != nil:
		return s.voteTerm, nil
	case name == keyVoteCandidate && s.voteFailed:
		return nil, errNotFound // makes Raft save the next vote, even one for the same candidate
	}
	err = s.db.View(func(tx *bbolt.Tx) error {
		value = bytes.Clone(tx.Bucket([]byte(stableBucket)).Get(key))
		return nil
	})
	if err == nil && value == nil {
		return nil, errNotFound
	}
	return value, storageError("read", s.db.Path(), err)
}

// SetUint64 implements raft.StableStore.
func (s *stableStore) SetUint64(key []byte, n uint64) error {
	value := binary.BigEndian.AppendUint64(nil, n)
	switch string(key) {
	case keyVoteTerm:
		s.mu.Lock()
		defer s.mu.Unlock()
		s.voteTerm = value
		return nil
	case KeyCurrentTerm:
		// Raft sets the current term again when it starts, which must work on a failing disk too.
		if saved, err := s.Get(key); err != nil || bytes.Equal(saved, value) {
			return err
		}
		return s.store.retryTerm(func() error { return s.Set(key, value) })
	}
	return s.Set(key, value)
}

// GetUint64 implements raft.StableStore.
func (s *stableStore) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(value) != 8 {
		return 0, damagedError(s.db.Path(), "%s has %d bytes", key, len(value))
	}
	return binary.BigEndian.Uint64(value), nil
}
