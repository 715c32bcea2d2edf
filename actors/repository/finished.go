package repository

import (
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// Most unordered repositories need no expiry check (ADR 0043). The entry that settles the last packet *finishes* the repository: one
// record in a dedup bucket replaces its own record, its lanes and its age record. If the workers keep up, the store never sees those
// three. The bucket's range delete later forgets the repository.
//
// A finished repository is loaded like any other, so commands and queries need not know about it. If a command changes
// it, storeTouched reopens it. So a repository is always in exactly one place.
//
// A dead letter, for example, may outlast every bucket. Code that writes such a record calls scheduleCheck. The
// repository is then never finished, and unordered.go forgets it. All this holds for forget_idle too (forget_idle.go).

// finishEmptied finishes the unordered repositories that have lost their last packet in this entry. It must be the
// entry's last use of any repository, because reads do not see these writes until the entry is committed.
func (m *Machine) finishEmptied() error {
	for _, r := range m.emptied {
		ns := m.state.Namespace(namespace.Of(r.ID))
		if ns == nil || !r.Stored || !r.Unchecked || r.RetainedPackets() > 0 { // a later command has changed the repository
			continue
		}
		ok, err := m.canFinish(ns, r)
		if err != nil {
			return err
		}
		if ok {
			m.finishRepo(ns, r)
		} else {
			m.scheduleCheck(r)
		}
	}
	clear(m.emptied)
	m.emptied = m.emptied[:0]
	return m.storeTouched()
}

// canFinish reports whether only ids and results refer to a repository without packets. If so, all its stored lanes are cached.
func (m *Machine) canFinish(ns *state.Namespace, r *state.Repo) (bool, error) {
	_, keeps := m.state.OldestKeptMs[ns.Cfg.ID]
	if keeps || m.state.AwaitsVisit(ns, r) {
		return false, nil
	}
	if r.HasWaitingIDs || r.HasTakers() || r.Producers.Inline != nil && !r.ForgetIdle || r.Producers.HasOthers {
		return false, nil
	}
	for _, g := range m.state.PossibleTakers(ns, r) {
		if !g.TakesRepo(r.ID) {
			continue
		}
		l, err := m.state.CachedLane(g, r)
		if err != nil || l.Token != 0 || l.ReadyIndexMs != [Priorities]int64{} || l.Gaps != [Priorities]uint32{} || l.Valued != 0 || l.OutputThrough != 0 || l.IsHalted() {
			return false, err
		}
	}
	return true, nil
}

func (m *Machine) finishRepo(ns *state.Namespace, r *state.Repo) {
	m.deleteUnorderedAge(ns, r)
	r.AgeIndexMs = 0
	x, encoded := &m.finished, r.Append(m.finishedBuf[:0])
	x.Repo, x.Lanes = encoded, x.Lanes[:0]
	for _, l := range r.Lanes {
		if !l.Lane.Unstored && m.state.Group(l.Group) != nil {
			from := len(encoded)
			encoded = l.Lane.Append(encoded)
			x.Lanes = append(x.Lanes, record.FinishedLane{Group: l.Group, Lane: encoded[from:]})
			m.eff.delete(m.state.Keys.Lane(l.Group, r.ID))
		}
	}
	m.finishedBuf = encoded
	m.eff.delete(m.state.Keys.Repo(r.ID))

	b := m.bucketForFinished(ns, r)
	m.vbuf = x.Append(m.vbuf[:0])
	m.eff.setNew(m.state.Keys.Finished(b.ID, r.ID), m.vbuf)
	if !b.Complete || !b.MayContain(r.FilterHash) { // a busy repository is finished many times into one bucket
		m.addToBucketFilter(b, r.FilterHash)
	}
	if uint64(r.LastSeq) > m.state.FinishedSeq {
		m.state.FinishedSeq = uint64(r.LastSeq)
		m.eff.set(m.state.Keys.Meta(record.MetaFinishedSeq), record.AppendU64(m.vbuf[:0], m.state.FinishedSeq))
	}
	b.Finished++
	m.state.RepoFilter.Deleted++
	r.Stored = false
	m.state.Repos.Evict(r)
}

// reopenRepo moves a finished repository and its lanes back to their own records.
func (m *Machine) reopenRepo(r *state.Repo) {
	m.eff.delete(m.state.Keys.Finished(r.FinishedIn, r.ID))
	r.Finished = false
	m.storeRepo(r)
	for _, l := range r.Lanes {
		if !l.Lane.Unstored {
			m.vbuf = l.Lane.Append(m.vbuf[:0])
			m.eff.setNew(m.state.Keys.Lane(l.Group, r.ID), m.vbuf)
		}
	}
}

// noteResult makes a repository that can be forgotten outlast a result or another record that expires at the given log time.
func (m *Machine) noteResult(r *state.Repo, untilMs int64) {
	if (r.Unchecked || r.ForgetIdle) && untilMs > r.ResultsUntilMs {
		r.ResultsUntilMs = untilMs
		m.touchRepo(r)
	}
}

// scheduleCheck adds a repository that can be forgotten to the expiry index, unless it is there already.
func (m *Machine) scheduleCheck(r *state.Repo) {
	if r.Unchecked {
		if r.Unchecked = false; !r.ForgetIdle {
			r.Timed, r.ResultsUntilMs = false, 0
		}
		m.storeFirstCheck(r, nil)
		m.touchRepo(r)
	}
}

// uncacheFinished must be called before a bucket, group or namespace is dropped. Such a drop changes what a finished
// repository contains, without loading it.
func (m *Machine) uncacheFinished() error {
	err := m.storeTouched()
	if m.state.FinishedSeq != 0 {
		m.state.Repos.EvictFinished()
	}
	return err
}
