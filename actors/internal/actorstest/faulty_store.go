package actorstest

import (
	"io"
	"log/slog"
	"sync/atomic"

	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
)

// FaultyStore is a store in memory whose reads and commits a test can fail.
type FaultyStore struct {
	*memstore.Store
	// FailReads makes every read return storage.ErrUnavailable.
	FailReads atomic.Bool
	// BeforeRead, if not nil, is called before each read.
	BeforeRead func()
	// BeforeCommit, if not nil, is called before each commit. Its error fails the commit.
	BeforeCommit func() error
}

// NewFaultyState returns an empty state database and its store.
func NewFaultyState() (*storage.State, *FaultyStore) {
	s := &FaultyStore{Store: memstore.New()}
	return storage.NewState(s, slog.New(slog.DiscardHandler)), s
}

func (s *FaultyStore) readFails() bool {
	if s.BeforeRead != nil {
		s.BeforeRead()
	}
	return s.FailReads.Load()
}

// Get implements storage.KV.
func (s *FaultyStore) Get(key []byte) ([]byte, io.Closer, error) {
	if s.readFails() {
		return nil, nil, storage.ErrUnavailable
	}
	return s.Store.Get(key)
}

// Iter implements storage.KV.
func (s *FaultyStore) Iter(lower, upper []byte) (storage.KVIter, error) {
	if s.readFails() {
		return nil, storage.ErrUnavailable
	}
	return s.Store.Iter(lower, upper)
}

// Fault implements storage.KV. The state calls it at each commit, including buffered commits.
func (s *FaultyStore) Fault() error {
	if s.BeforeCommit != nil {
		return s.BeforeCommit()
	}
	return s.Store.Fault()
}
