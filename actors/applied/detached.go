package applied

import (
	"cmp"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

// The methods in this file read the records of detached entries, for cluster.Detacher. They read r, or the current
// state if r is nil, and take no lock.

func (s *State) detachedIn(r storage.Reader) repository.DetachedEntries {
	return repository.DetachedEntries{Partition: s.id, State: Reader(cmp.Or(r, storage.Reader(s.db)))}
}

// DetachedPlace returns where an entry is stored. ok is false if the entry is not detached.
func (s *State) DetachedPlace(r storage.Reader, index uint64) (p storage.EntryPlace, ok bool, err error) {
	p, ok, err = s.detachedIn(r).Place(index)
	return p, ok, s.WrapError(err)
}

// DetachedRanges returns all ranges of detached entries, in order.
func (s *State) DetachedRanges(r storage.Reader) ([]storage.DetachedRange, error) {
	all, err := s.detachedIn(r).Ranges()
	return all, s.WrapError(err)
}

// DetachedSizes returns the sizes in bytes of the entries of a range in the current state, in order.
func (s *State) DetachedSizes(x storage.DetachedRange) ([]uint32, error) {
	sizes, err := s.detachedIn(nil).Sizes(x)
	return sizes, s.WrapError(err)
}
