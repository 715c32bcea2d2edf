package repository

import "bytes"

// keyFilter tells what surely is not in a part of the state, so that it need not be looked for. It only
// spares reads: Apply decides the same without it.
type keyFilter struct {
	bloom    *bloom // of what this process added, and learned; nil: there is no memory for it
	complete bool   // the filter has all; else anything may be there
}

// mayContain says whether the state has to be asked.
func (s *keyFilter) mayContain(hash uint64) bool { return !s.complete || s.bloom.mayContain(hash) }

func (s *keyFilter) bytes() int {
	if s.bloom == nil {
		return 0
	}
	return s.bloom.bytes()
}

// repoHashOffset is where in a repository's key its name begins.
const repoHashOffset = 3

// repoFilterCapacity is for how many repositories the filter begins: who is new is looked for in each of its segments. They take
// 128 KiB.
const repoFilterCapacity = 1 << 16

// initRepoFilter begins the filter of the repositories that have a record. Most activations, where there
// are very many repositories, are of one that is new: a search through the whole state for a record
// that is not there was what such a packet cost most.
func (m *Machine) initRepoFilter() error {
	m.repoFilter = keyFilter{bloom: newBloom(repoFilterCapacity), complete: true}
	prefix := bytes.Clone(m.key(tableRepo))
	return m.state.Scan(prefix, prefixEnd(prefix), func(_, _ []byte) bool { m.repoFilter.complete = false; return false })
}

// addToRepoFilter notes that a repository has a record from now on. None is ever deleted.
func (m *Machine) addToRepoFilter(hash uint64) {
	if f := m.repoFilter.bloom; f != nil && f.add(hash) {
		m.limitFilterMemory()
	}
}

// repoFilterLoader is nil if the filter has all repositories, or there is no memory for it.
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
