package repository

import (
	"bytes"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/storage"
)

// repoFilterCapacity is the initial capacity of the repository filter, which takes 128 KiB. It is
// large because a lookup of a new repository probes every segment.
const repoFilterCapacity = 1 << 16

// initRepoFilter creates the filter of the repositories that have a record. With very many
// repositories most packets are for a new one, and without the filter the search for its missing
// record is their largest cost.
func (m *Machine) initRepoFilter() error {
	m.state.RepoFilter = state.KeyFilter{Bloom: state.NewBloom(repoFilterCapacity), Complete: true}
	prefix := bytes.Clone(m.state.Keys.Table(record.TableRepo))
	return m.state.Reader.Scan(prefix, storage.PrefixEnd(prefix), func(_, _ []byte) bool { m.state.RepoFilter.Complete = false; return false })
}

// addToRepoFilter notes that a repository has a record. The filter keeps deleted repositories.
func (m *Machine) addToRepoFilter(hash uint64) {
	if f := m.state.RepoFilter.Bloom; f != nil && f.Add(hash) {
		m.state.LimitFilterMemory()
	}
}
