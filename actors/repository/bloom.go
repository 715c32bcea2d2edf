package repository

import (
	"bytes"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/storage"
)

// initRepoFilter creates the filter of the repositories that have a record. With very many
// repositories most packets are for a new one, and without the filter the search for its missing
// record is their largest cost.
func (m *Machine) initRepoFilter() error {
	m.state.RepoFilter = state.KeyFilter{Bloom: state.NewBloom(state.RepoFilterCapacity), Complete: true}
	prefix := bytes.Clone(m.state.Keys.Table(record.TableRepo))
	return m.state.Reader.Scan(prefix, storage.PrefixEnd(prefix), func(_, _ []byte) bool { m.state.RepoFilter.Complete = false; return false })
}

// addToRepoFilter notes that a repository has a record. The filter keeps deleted repositories until it is loaded again.
func (m *Machine) addToRepoFilter(hash uint64) {
	if f := m.state.RepoFilter.Bloom; f != nil && f.Add(hash) {
		m.state.LimitFilterMemory()
	}
}

// addToBucketFilter notes that a bucket has an id or a finished repository.
func (m *Machine) addToBucketFilter(b *state.DedupBucket, hash uint64) {
	if b.Bloom != nil && b.Bloom.Add(hash) {
		m.state.LimitFilterMemory()
	}
}
