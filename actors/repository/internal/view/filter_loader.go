package view

import (
	"bytes"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/storage"
)

// FilterLoader rebuilds one Bloom filter after a restart, because filters are not stored. A filter covers either
// the repositories or one bucket's ids. Until it is rebuilt, each new id or repository costs a read.
//
// Get a FilterLoader from [View.NextFilterLoader], call Read until it is done, and pass it to
// [View.InstallFilter]. Read needs no lock on the Machine: keys that are written meanwhile go
// directly into the Machine's filter.
type FilterLoader struct {
	machine     *View
	bucket      uint32
	forRepos    bool // false: for the ids of bucket
	next, upper []byte
	thenFrom    []byte // the prefix of the keys that are read after upper, or nil
	hashOffset  int    // where the hashed part of a key starts
	hashes      []uint64
	filter      *state.Bloom
	maxKeys     int  // what fits into the memory limit
	tooMany     bool // there are more than maxKeys
}

// loaderSegmentKeys is the number of keys in a loaded filter segment. Their hashes are buffered
// until the segment is built.
const loaderSegmentKeys = 1 << 20

// NextFilterLoader returns a loader for the next incomplete filter: first that of the repositories, which is
// quick to load, then those of the buckets, newest first. It returns nil if every filter is
// complete or was dropped.
func (m *View) NextFilterLoader() *FilterLoader {
	if l := m.repoFilterLoader(); l != nil {
		return l
	}
	left := m.state.MaxFilterBytes - m.state.RepoFilter.Bytes()
	for _, b := range m.state.AllBuckets() {
		if b.Bloom == nil {
			continue
		}
		left -= b.Bytes()
		if !b.Complete {
			l := &FilterLoader{
				machine: m, bucket: b.ID, hashOffset: record.IDHashOffset, filter: state.NewBloom(0), maxKeys: max(left, 0) * 8 / state.BloomBitsPerKey,
				next: state.CloneKey(m.state.Keys.IDBucket(b.ID)), upper: state.CloneKey(m.state.Keys.IDBucket(b.ID + 1)),
			}
			if m.state.FinishedSeq != 0 {
				l.thenFrom = state.CloneKey(m.state.Keys.FinishedBucket(b.ID))
			}
			return l
		}
	}
	return nil
}

// Read loads at most limit more keys and reports whether any remain. r is the Machine's state at
// any time since l was created.
func (l *FilterLoader) Read(r state.Reader, limit int) (more bool, err error) {
	n := 0
	err = r.Scan(l.next, l.upper, func(k, _ []byte) bool {
		if l.filter.Keys+len(l.hashes) == l.maxKeys {
			l.tooMany = true
			return false
		}
		if n == limit {
			l.next, more = bytes.Clone(k), true
			return false
		}
		n++
		l.hashes = append(l.hashes, state.HashKeySuffix(k[l.hashOffset:]))
		if len(l.hashes) == loaderSegmentKeys {
			l.filter.AddAll(l.hashes)
			l.hashes = l.hashes[:0]
		}
		return true
	})
	switch {
	case err != nil || more:
	case l.tooMany:
		l.filter, l.hashes = state.NewBloom(0), nil
	case l.thenFrom != nil:
		l.next, l.upper, l.thenFrom, more = l.thenFrom, storage.PrefixEnd(l.thenFrom), nil, true
	default: // build the segment here, because InstallFilter blocks Apply
		l.filter.AddAll(l.hashes)
		l.hashes = nil
	}
	return more, err
}

// LoadedIDs returns the number of packet ids that are loaded so far. It is 0 for the repository filter.
func (l *FilterLoader) LoadedIDs() int {
	if l.forRepos {
		return 0
	}
	return l.filter.Keys + len(l.hashes)
}

// InstallFilter installs the filter that l has loaded completely. It ignores a loader of another Machine.
func (m *View) InstallFilter(l *FilterLoader) {
	if l.machine != m {
		return
	}
	b := m.filterFor(l)
	switch {
	case b == nil || b.Bloom == nil || b.Complete:
	case l.tooMany:
		b.Bloom = nil
	default:
		b.Bloom.Merge(l.filter)
		b.Complete = true
	}
	m.state.LimitFilterMemory()
}

// filterFor returns the filter that l loads, or nil if its bucket was dropped.
func (m *View) filterFor(l *FilterLoader) *state.KeyFilter {
	if l.forRepos {
		return &m.state.RepoFilter
	}
	for _, b := range m.state.AllBuckets() {
		if b.ID == l.bucket {
			return &b.KeyFilter
		}
	}
	return nil
}

// HasStaleFilter reports whether [View.NextFilterLoader] would replace the repository filter, because most of its
// repositories were deleted. Otherwise unordered packets would fill the filter until it is dropped.
func (m *View) HasStaleFilter() bool { return m.state.RepoFilter.IsStale() }

// repoFilterLoader returns nil if the repository filter is complete or was dropped.
func (m *View) repoFilterLoader() *FilterLoader {
	if m.HasStaleFilter() {
		m.state.RepoFilter = state.KeyFilter{Bloom: state.NewBloom(state.RepoFilterCapacity)}
	}
	if m.state.RepoFilter.Complete || m.state.RepoFilter.Bloom == nil {
		return nil
	}
	prefix := state.CloneKey(m.state.Keys.Table(record.TableRepo))
	return &FilterLoader{
		machine: m, forRepos: true, hashOffset: record.RepoHashOffset, filter: state.NewBloom(0), next: prefix, upper: storage.PrefixEnd(prefix),
		maxKeys: max(m.state.MaxFilterBytes/2-m.state.RepoFilter.Bytes(), 0) * 8 / state.BloomBitsPerKey,
	}
}
