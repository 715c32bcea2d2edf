package fairness

import (
	"bytes"
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// store is the state of one partition. Nothing crashes here, so it needs none of memstore's costly snapshots.
type store struct {
	keys   []string // sorted
	values map[string][]byte
}

// Get implements repository.Reader.
func (s *store) Get(key []byte) ([]byte, bool, error) {
	v, ok := s.values[string(key)]
	return v, ok, nil
}

// Scan implements repository.Reader.
func (s *store) Scan(lower, upper []byte, visit func(key, value []byte) bool) error {
	from, to := s.find(lower), s.find(upper)
	for _, key := range s.keys[from:max(from, to)] {
		if !visit([]byte(key), s.values[key]) {
			break
		}
	}
	return nil
}

func (s *store) find(key []byte) int {
	at, _ := slices.BinarySearch(s.keys, string(key))
	return at
}

func (s *store) write(kind repository.OpKind, key, value []byte) {
	_, exists := s.values[string(key)]
	switch kind {
	case repository.OpSet, repository.OpSetNew:
		if s.values[string(key)] = bytes.Clone(value); !exists {
			s.keys = slices.Insert(s.keys, s.find(key), string(key))
		}
	case repository.OpDelete:
		if exists {
			s.remove(s.find(key), s.find(key)+1)
		}
	case repository.OpDeleteRange:
		s.remove(s.find(key), s.find(value))
	}
}

func (s *store) remove(from, to int) {
	for _, key := range s.keys[from:to] {
		delete(s.values, key)
	}
	s.keys = slices.Delete(s.keys, from, to)
}
