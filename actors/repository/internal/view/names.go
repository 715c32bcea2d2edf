package view

import (
	"bytes"
	"slices"
	"strings"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// NamedRepo is one result of [View.ReposByName].
type NamedRepo struct {
	Name          string // stored name
	Head          record.Seq
	Backlog       uint64
	hasWaitingIDs bool
}

// ReposByName returns a namespace's repositories in name order, including empty ones, up to the given limit. Each
// plain name has the given prefix, and satisfies name > after.
func (m *View) ReposByName(ns namespace.ID, prefix, after string, limit int) (list []NamedRepo, err error) {
	lower, upper := m.repoRange(ns, prefix)
	if from := append(state.CloneKey(m.state.Keys.Repo(ns.Qualify(after))), 0); bytes.Compare(from, lower) > 0 {
		lower = from
	}
	if bytes.Compare(lower, upper) >= 0 {
		return nil, nil
	}
	list, err = m.appendNamed(nil, lower, upper, limit)
	if m.state.FinishedSeq == 0 {
		return list, err
	}
	for b := range m.state.BucketsOf(m.state.Namespace(ns)) {
		if err != nil {
			break
		}
		if len(list) == limit { // later names cannot enter the list
			upper = state.CloneKey(m.state.Keys.Repo(list[limit-1].Name))
		}
		bucket := m.state.Keys.FinishedBucket(b.ID)
		from, to := slices.Concat(bucket, lower[record.RepoHashOffset:]), slices.Concat(bucket, upper[record.RepoHashOffset:])
		list, err = m.appendNamed(list, from, to, len(list)+limit)
		slices.SortFunc(list, func(a, b NamedRepo) int { return strings.Compare(a.Name, b.Name) })
		list = list[:min(len(list), limit)]
	}
	return list, err
}

// appendNamed appends the repositories in a range of record.TableRepo or record.TableFinished, until the list has the given length.
func (m *View) appendNamed(list []NamedRepo, lower, upper []byte, length int) ([]NamedRepo, error) {
	var r record.Repo
	var finished record.Finished
	err := state.ScanChecked(m.state.Reader.Scan, lower, upper, func(k, v []byte) (bool, error) {
		nameAt, valid := record.RepoHashOffset, true
		if k[2] == record.TableFinished {
			valid = finished.Decode(v) == nil
			nameAt, v = min(record.IDHashOffset, len(k)), finished.Repo
		}
		r = r.Emptied()
		name, _, ok := record.SplitRepo(k[nameAt:])
		if !valid || !ok || r.Decode(v) != nil {
			return false, state.Corrupt(k, "repository")
		}
		if r.LastSeq > 0 {
			list = append(list, NamedRepo{string(name), r.LastSeq, r.RetainedPackets(), r.HasWaitingIDs})
		}
		return len(list) < length, nil
	})
	return list, err
}

// repoRange returns the keys of a namespace's repositories whose plain names start with prefix.
func (m *View) repoRange(ns namespace.ID, prefix string) (lower, upper []byte) {
	table := state.CloneKey(m.state.Keys.Table(record.TableRepo))
	name := record.AppendRepo(state.CloneKey(table), ns.Qualify(prefix))
	if lower = name[:len(name)-2]; len(lower) == len(table) { // without the terminator
		return lower, append(table, 0xff) // where the other namespaces start
	}
	return lower, storage.PrefixEnd(lower)
}

// FindIDIn returns the sequence of a packet id in a repository, or 0. It is meant for scans of many repositories: it checks the Bloom
// filters first, because loading each repository would evict the active ones from the cache.
func (m *View) FindIDIn(r *NamedRepo, id []byte, now int64) (seq record.Seq, err error) {
	possible, hash := r.hasWaitingIDs, state.HashKeySuffix(m.state.Keys.ID(0, r.Name, id)[record.IDHashOffset:])
	for b := range m.state.BucketsOf(m.state.Namespace(namespace.Of(r.Name))) {
		possible = possible || b.MayContain(hash)
	}
	if possible {
		seq, _, _, err = m.FindID([]byte(r.Name), id, now)
	}
	return seq, err
}

// A new repository cannot have a name that package internal/protocol/reponame rejects. Apply cannot check names, because the Unicode
// tables depend on the Go version. So the leader checks them, and sets PublishPacket.RequireRepo on each packet with a rejected name.
// Apply accepts such a packet only for an existing repository. So the set of repositories with such names cannot grow. If a caller finds
// no repository with such a name, it may use the name's composed Unicode form.

// Spelling says whether a repository exists under a name that is not allowed for new repositories.
type Spelling uint8

// The values. Only SpellingTaken and SpellingClosed are final.
const (
	SpellingOpen   Spelling = iota // no repository has the name, but one may still be created
	SpellingTaken                  // a repository has the name, and keeps it
	SpellingClosed                 // no repository has the name, and none ever will
)

// Spelling looks for a repository under a name that is not allowed for new ones. A follower or a
// lagging replica may be asked too, because final values never change.
func (m *View) Spelling(repo []byte) (Spelling, error) {
	r, err := m.state.PeekRepo(repo)
	switch {
	case err != nil:
		return SpellingOpen, err
	case r.LastSeq > 0:
		return SpellingTaken, nil
	case m.RestrictsNames():
		return SpellingClosed, nil
	}
	return SpellingOpen, nil
}

// RestrictsNames reports whether the leader must set PublishPacket.RequireRepo for names that are
// not allowed for new repositories. It is false until the partition has settings, because the
// feature level is unknown before that.
func (m *View) RestrictsNames() bool {
	return !m.state.Replays(legacy.AnyName) && m.state.Cfg.Version > 0
}
