package state

import (
	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// MayForget reports whether a repository with this name may be finished, or may have been forgotten.
func (st *Partition) MayForget(id []byte) bool {
	if wire.IsUnorderedRepo(id) {
		return !st.Replays(legacy.NoUnordered)
	}
	if st.FinishedSeq == 0 && st.ForgottenSeq == 0 {
		return false
	}
	ns := st.Namespace(namespace.Of(id))
	return ns != nil && ns.Idle.Covers(namespace.Plain(id))
}

// findFinished loads a finished repository into the cache, with all its lanes. It returns nil if no bucket has
// the repository. hash is the name's filter hash, which is the same in the buckets' filters.
func (st *Partition) findFinished(id []byte, hash uint64) (*Repo, error) {
	if !st.MayForget(id) {
		return nil, nil
	}
	for b := range st.BucketsOf(st.Namespace(namespace.Of(id))) {
		if !b.MayContain(hash) {
			continue
		}
		key := st.Keys.Finished(b.ID, string(id))
		v, ok, err := st.Reader.Get(key)
		if err != nil {
			return nil, err
		}
		if !ok {
			continue
		}
		r := st.Repos.Allocate(hash, id)
		r.Finished, r.FinishedIn = true, b.ID
		if err := st.decodeFinished(r, v); err != nil {
			return nil, CorruptIf(key, err)
		}
		st.Repos.Put(r)
		st.Repos.Charge(r, LaneCost*len(r.Lanes))
		return r, nil
	}
	return nil, nil
}

// decodeFinished omits the lanes of deleted groups, because a group's removal leaves Finished records unchanged.
func (st *Partition) decodeFinished(r *Repo, v []byte) error {
	var x record.Finished
	if err := x.Decode(v); err != nil {
		return err
	}
	for _, stored := range x.Lanes {
		if g := st.Group(stored.Group); g != nil {
			l := &Lane{ByKind: g.ByKind()}
			if err := l.Decode(stored.Lane); err != nil {
				return err
			}
			r.Lanes = append(r.Lanes, groupLane{stored.Group, l})
		}
	}
	return r.Decode(x.Repo)
}

// EvictFinished removes all finished repositories from the cache. None of them may be touched.
func (c *repoCache) EvictFinished() {
	for r := c.Clock.Next; r != &c.Clock; {
		next := r.Next
		if r.Finished {
			c.Evict(r)
		}
		r = next
	}
}
