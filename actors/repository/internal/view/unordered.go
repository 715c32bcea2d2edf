package view

import (
	"bytes"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/storage"
)

// UnorderedRepos reads the next page of the repositories that hold the unordered packets of a sender's name. It omits finished
// repositories, and reads no other name's. All names are stored names. The cursor is empty for the first page, and next is empty after the last.
func (m *View) UnorderedRepos(name, cursor string, limit int) (list []NamedRepo, next string, err error) {
	lower, upper := m.repoRange(namespace.Of(name), namespace.Plain(name)+wire.UnorderedMarker)
	if from := append(state.CloneKey(m.state.Keys.Repo(cursor)), 0); bytes.Compare(from, lower) > 0 {
		lower = from
	}
	if bytes.Compare(lower, upper) >= 0 {
		return nil, "", nil
	}
	if list, err = m.appendNamed(nil, lower, upper, limit); len(list) == limit {
		next = list[limit-1].Name
	}
	return slices.DeleteFunc(list, func(r NamedRepo) bool { return wire.BaseRepo(r.Name) != name }), next, err
}

// EachID visits up to limit of a repository's remembered ids, until found returns true. found must not keep the slice.
func (m *View) EachID(repo string, limit int, found func(id []byte) bool) (err error) {
	for _, prefix := range m.state.KeysOfID(repo, nil) {
		if limit > 0 && err == nil {
			err = m.state.Scan(prefix, storage.PrefixEnd(prefix), func(k, _ []byte) bool {
				if limit--; found(k[len(prefix):]) {
					limit = 0
				}
				return limit > 0
			})
		}
	}
	return err
}
