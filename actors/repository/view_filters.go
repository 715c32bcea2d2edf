package repository

import (
	"bytes"

	"github.com/waystation/waystation/actors/repository/internal/record"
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
	hashOffset  int // where the hashed part of a key starts
	hashes      []uint64
	filter      *bloom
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
	left := m.maxFilterBytes - m.repoFilter.bytes()
	for _, b := range m.allBuckets() {
		if b.bloom == nil {
			continue
		}
		left -= b.bytes()
		if !b.complete {
			return &FilterLoader{
				machine: m, bucket: b.ID, hashOffset: record.IDHashOffset, filter: newBloom(0), maxKeys: max(left, 0) * 8 / bloomBitsPerKey,
				next: cloneKey(m.keys.IDBucket(b.ID)), upper: cloneKey(m.keys.IDBucket(b.ID + 1)),
			}
		}
	}
	return nil
}

// Read loads at most limit more keys and reports whether any remain. r is the Machine's state at
// any time since l was created.
func (l *FilterLoader) Read(r Reader, limit int) (more bool, err error) {
	n := 0
	err = r.Scan(l.next, l.upper, func(k, _ []byte) bool {
		if l.filter.keys+len(l.hashes) == l.maxKeys {
			l.tooMany = true
			return false
		}
		if n == limit {
			l.next, more = bytes.Clone(k), true
			return false
		}
		n++
		l.hashes = append(l.hashes, hashKeySuffix(k[l.hashOffset:]))
		if len(l.hashes) == loaderSegmentKeys {
			l.filter.addAll(l.hashes)
			l.hashes = l.hashes[:0]
		}
		return true
	})
	switch {
	case err != nil || more:
	case l.tooMany:
		l.filter, l.hashes = newBloom(0), nil
	default: // build the segment here, because InstallFilter blocks Apply
		l.filter.addAll(l.hashes)
		l.hashes = nil
	}
	return more, err
}

// LoadedIDs returns the number of loaded packet ids once Read is done. It is 0 for the repository filter.
func (l *FilterLoader) LoadedIDs() int {
	if l.forRepos {
		return 0
	}
	return l.filter.keys
}

// InstallFilter installs the filter that l has loaded completely. It ignores a loader of another Machine.
func (m *View) InstallFilter(l *FilterLoader) {
	if l.machine != m {
		return
	}
	b := m.filterFor(l)
	switch {
	case b == nil || b.bloom == nil || b.complete:
	case l.tooMany:
		b.bloom = nil
	default:
		b.bloom.merge(l.filter)
		b.complete = true
	}
	m.limitFilterMemory()
}

// filterFor returns the filter that l loads, or nil if its bucket was dropped.
func (m *View) filterFor(l *FilterLoader) *keyFilter {
	if l.forRepos {
		return &m.repoFilter
	}
	for _, b := range m.allBuckets() {
		if b.ID == l.bucket {
			return &b.keyFilter
		}
	}
	return nil
}

// repoFilterLoader returns nil if the repository filter is complete or was dropped.
func (m *View) repoFilterLoader() *FilterLoader {
	if m.repoFilter.complete || m.repoFilter.bloom == nil {
		return nil
	}
	prefix := cloneKey(m.keys.Table(record.TableRepo))
	return &FilterLoader{
		machine: m, forRepos: true, hashOffset: record.RepoHashOffset, filter: newBloom(0), next: prefix, upper: storage.PrefixEnd(prefix),
		maxKeys: max(m.maxFilterBytes/2-m.repoFilter.bytes(), 0) * 8 / bloomBitsPerKey,
	}
}

// limitFilterMemory drops filters until the others fit into maxFilterBytes: the repository filter
// if it takes more than half, then the id filters, oldest first. Keys without a filter are looked
// up in the state.
func (m *View) limitFilterMemory() {
	if m.repoFilter.bytes() > m.maxFilterBytes/2 {
		m.repoFilter = keyFilter{}
	}
	sum := m.repoFilter.bytes()
	for _, b := range m.allBuckets() {
		if sum += b.bytes(); sum > m.maxFilterBytes {
			b.keyFilter = keyFilter{}
		}
	}
}
