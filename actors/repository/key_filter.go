package repository

import "bytes"

// keyFilter rules out keys that are certainly not in one part of the state. It only saves reads:
// Apply decides the same without it.
type keyFilter struct {
	bloom    *bloom // the keys that this process added or loaded; nil: dropped to save memory
	complete bool   // bloom has all keys; otherwise any key may exist
}

// mayContain reports whether the key may exist, so that the state must be read.
func (s *keyFilter) mayContain(hash uint64) bool { return !s.complete || s.bloom.mayContain(hash) }

func (s *keyFilter) bytes() int {
	if s.bloom == nil {
		return 0
	}
	return s.bloom.bytes()
}

// repoHashOffset is the offset of the name in a repository's key.
const repoHashOffset = 3

// repoFilterCapacity is the initial capacity of the repository filter, which takes 128 KiB. It is
// large because a lookup of a new repository probes every segment.
const repoFilterCapacity = 1 << 16

// initRepoFilter creates the filter of the repositories that have a record. With very many
// repositories most packets are for a new one, and without the filter the search for its missing
// record is their largest cost.
func (m *Machine) initRepoFilter() error {
	m.repoFilter = keyFilter{bloom: newBloom(repoFilterCapacity), complete: true}
	prefix := bytes.Clone(m.key(tableRepo))
	return m.state.Scan(prefix, prefixEnd(prefix), func(_, _ []byte) bool { m.repoFilter.complete = false; return false })
}

// addToRepoFilter notes that a repository has a record. Such records are never deleted.
func (m *Machine) addToRepoFilter(hash uint64) {
	if f := m.repoFilter.bloom; f != nil && f.add(hash) {
		m.limitFilterMemory()
	}
}

// repoFilterLoader returns nil if the repository filter is complete or was dropped.
func (m *Machine) repoFilterLoader() *Lesson {
	if m.repoFilter.complete || m.repoFilter.bloom == nil {
		return nil
	}
	prefix := cloneKey(m.key(tableRepo))
	return &Lesson{
		machine: m, forRepos: true, hashOffset: repoHashOffset, filter: newBloom(0), next: prefix, upper: prefixEnd(prefix),
		maxKeys: max(m.maxFilterBytes/2-m.repoFilter.bytes(), 0) * 8 / bloomBitsPerKey,
	}
}
