package repository

import (
	"encoding/binary"
	"math"

	"github.com/cespare/xxhash/v2"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// Each unordered packet has its own repository (wire.UnorderedRepo). Normal repositories keep their records for ever, so that no sequence
// is used twice. An unordered repository is deleted once no record refers to its sequences. This file has the expiry checks that decide
// it. Most repositories need no check: see finished.go.

// beginUnordered prepares the repository of an unordered packet. A deleted repository may have had the same name, and workers identify a
// packet by name and sequence. So the sequences start above those of all deleted repositories.
func (m *Machine) beginUnordered(r *state.Repo, packetID []byte) {
	r.Unchecked = !m.state.Replays(legacy.NoFinishing)
	if !r.Unchecked {
		m.storeFirstCheck(r, packetID)
	}
	r.LastSeq = Seq(m.state.ForgottenSeq)
}

func (m *Machine) storeFirstCheck(r *state.Repo, packetID []byte) {
	m.eff.set(m.state.Keys.Expiry(m.state.LogTimeMs+m.state.DedupWindowMs(r.ID), 0, r.ID, 0), packetID)
}

func (m *Machine) raiseForgottenSeq(seq Seq) {
	if uint64(seq) > m.state.ForgottenSeq && !m.state.Replays(legacy.ReusedSeqs) {
		m.state.ForgottenSeq = uint64(seq)
		m.eff.set(m.state.Keys.Meta(record.MetaForgottenSeq), record.AppendU64(m.vbuf[:0], m.state.ForgottenSeq))
	}
}

// unorderedAgeID identifies an unordered repository's own record in the age index. The record is not shared
// with other repositories, because it must be found and deleted together with this repository.
func unorderedAgeID(r *state.Repo) ageID { return ageID{xxhash.Sum64String(r.ID), math.MaxUint32} }

func (m *Machine) deleteUnorderedAge(ns *state.Namespace, r *state.Repo) {
	if r.AgeIndexMs != 0 {
		m.storeRemainingAges(&ageRecord{ns: ns.Cfg.ID, key: m.ageKey(ns, r.AgeIndexMs, unorderedAgeID(r))})
	}
}

// runExpiries runs the due checks in the expiry index, up to the given limit.
func (m *Machine) runExpiries(limit int) error {
	list, err := m.listDue(record.TableExpiry, m.state.LogTimeMs, limit)
	for i := 0; i < len(list) && err == nil; i++ {
		err = m.runExpiry(&list[i])
		m.eff.Results.WorkDone++
	}
	return err
}

func (m *Machine) runExpiry(task *timeIndexRecord) error {
	name, seq, ok := record.SplitSeq(task.suffix[min(4, len(task.suffix)):])
	if !ok {
		return state.Corrupt(task.key, "expiry index")
	}
	id, againMs := GroupID(binary.BigEndian.Uint32(task.suffix)), int64(0)
	var err error
	if seq == 0 {
		againMs, err = m.expireUnordered(name, task.value)
	} else if seq == tallyCheck {
		againMs, err = m.expireTally(id, string(name))
	} else if id == 0 {
		againMs, err = m.expireFired(name, task.value, seq)
	} else if g := m.state.Group(id); g != nil && seq == stateCheck { // a deleted group's records are removed together with the group
		againMs, err = m.expireState(g, name, task.value)
	} else if g != nil && seq >= donePageCheck {
		againMs, err = m.expireDonePage(g, name, seq-donePageCheck)
	} else if g != nil {
		againMs, err = m.expireOutput(g, name, seq)
	}
	if m.eff.delete(task.key); againMs != 0 {
		m.eff.set(m.state.Keys.Expiry(againMs, id, string(name), seq), task.value)
	}
	return err
}

// expireUnordered deletes an unordered repository that is no longer needed. Otherwise it returns the time of the next check.
func (m *Machine) expireUnordered(name, packetID []byte) (againMs int64, err error) {
	ns := m.state.Namespace(namespace.Of(name))
	if ns == nil {
		return 0, nil // the repository is deleted together with its dropped namespace
	}
	r, err := m.state.LoadRepo(name)
	if err != nil {
		return 0, err
	}
	if used, err := m.isInUse(ns, r); used || err != nil {
		// Check older repositories less often. Otherwise, with a short dedup window and a large backlog, the checks would slow the workers.
		againMs = m.state.LogTimeMs + min(max(m.state.DedupWindowMs(r.ID), (m.state.LogTimeMs-r.AgeIndexMs)/2), hour)
		if r.ForgetIdle {
			againMs = max(againMs, m.timedUntil(r))
		}
		return againMs, err
	}
	if againMs, err = m.rememberedUntil(ns, r, packetID); againMs > m.state.LogTimeMs || err != nil {
		return againMs, err
	}
	return 0, m.forgetRepo(ns, r)
}

// isInUse reports whether a repository is still needed by records that have no known expiry time.
func (m *Machine) isInUse(ns *state.Namespace, r *state.Repo) (used bool, err error) {
	// Keep the repository while a group is being removed, because the removal needs it to find the group's taken packets.
	if r.RetainedPackets() > 0 || r.HasWaitingIDs || m.state.AwaitsVisit(ns, r) {
		return true, nil
	}
	if p := r.Producers.Inline; p != nil && !m.state.IdleExpired(p.SeenMs, m.state.LogTimeMs) {
		return true, nil
	}
	prefixes := [][]byte{state.WithoutSeq(m.state.Keys.Cancelled(r.ID, 0))}
	if r.Producers.HasOthers {
		prefixes = append(prefixes, state.CloneKey(m.state.Keys.Producer(r.ID, nil)))
	}
	if _, keeps := m.state.OldestKeptMs[ns.Cfg.ID]; keeps { // a KeptRange record may remain after its packets are deleted
		prefixes = append(prefixes, record.AppendRepo(state.CloneKey(m.state.Keys.Table(record.TableKept)), r.ID))
	}
	for _, g := range m.state.PossibleTakers(ns, r) {
		l, err := m.state.CachedLane(g, r)
		if err != nil || l.Redriven != [Priorities]uint64{} || l.Token != 0 || l.IsHalted() {
			return true, err
		}
		if g.Dead > 0 {
			prefixes = append(prefixes, state.WithoutSeq(m.state.Keys.Dead(g.Cfg.ID, r.ID, 0)))
		}
	}
	for i := 0; i < len(prefixes) && !used && err == nil; i++ {
		used, err = m.state.HasPrefix(prefixes[i])
	}
	return used, err
}

// rememberedUntil returns the log time at which a repository's packet id, results and outputs have all expired.
func (m *Machine) rememberedUntil(ns *state.Namespace, r *state.Repo, packetID []byte) (untilMs int64, err error) {
	known, found, err := m.state.FindID(r.ID, packetID, m.state.LogTimeMs)
	if found || err != nil {
		return known.ExpiryMs(m.state.DedupWindowMs(r.ID)), err
	}
	scan := func(prefix []byte, expiry func(v []byte) (int64, bool)) {
		if err == nil {
			err = state.ScanChecked(m.state.Scan, prefix, storage.PrefixEnd(prefix), func(k, v []byte) (bool, error) {
				ms, ok := expiry(v)
				if untilMs = max(untilMs, ms); !ok {
					return false, state.Corrupt(k, "id, result or output")
				}
				return true, nil
			})
		}
	}
	for _, x := range r.Lanes { // isInUse has loaded the lanes of all groups
		if x.Lane.OutputThrough != 0 && m.state.Group(x.Group) != nil {
			scan(state.WithoutSeq(m.state.Keys.Output(x.Group, r.ID, 0)), func(v []byte) (int64, bool) {
				var o record.Output
				ok := o.Decode(v) == nil
				return max(o.UntilMs, m.state.LogTimeMs) + 1, ok // the repository must expire after the output
			})
		}
	}
	if r.ForgetIdle {
		return max(untilMs, r.ResultsUntilMs), err
	}
	for b := range m.state.BucketsOf(ns) {
		if len(packetID) == 0 && !m.state.Replays(legacy.NoFinishing) { // scheduleCheck does not know the id
			scan(state.CloneKey(m.state.Keys.ID(b.ID, r.ID, nil)), func(v []byte) (int64, bool) {
				var id record.ID
				ok := id.Decode(v) == nil
				return id.ExpiryMs(int64(ns.Limits.DedupWindowMs)), ok
			})
		}
		for i, groups := 0, m.state.PossibleTakers(ns, r); i < len(groups) && b.UntilMs > m.state.LogTimeMs; i++ {
			scan(state.WithoutSeq(m.state.Keys.Result(b.ID, groups[i].Cfg.ID, r.ID, 0)), func(v []byte) (int64, bool) {
				o, ok := record.DecodeOutcome(v)
				return o.UntilMs, ok
			})
		}
	}
	return untilMs, err
}

// forgetRepo deletes a repository's remaining records: the Repo record, the lanes, and the age index record.
func (m *Machine) forgetRepo(ns *state.Namespace, r *state.Repo) error {
	if err := m.storeTouched(); err != nil {
		return err
	}
	groups := m.state.PossibleTakers(ns, r)
	for _, g := range groups {
		l, err := m.state.CachedLane(g, r)
		if err != nil {
			return err
		}
		for priority, at := range l.ReadyIndexMs { // a dormant group's ready index may still list the lane
			if at != 0 {
				m.eff.delete(m.state.Keys.Ready(g.Cfg.ID, Priority(priority), at, r.ID))
			}
		}
		if !l.Unstored {
			m.eff.delete(m.state.Keys.Lane(g.Cfg.ID, r.ID))
		}
	}
	m.deleteUnorderedAge(ns, r)
	m.state.Forgotten++
	m.raiseForgottenSeq(r.LastSeq)
	if err := m.deleteRepo(r); err != nil {
		return err
	}
	// Cache the lanes as empty. Until this entry's writes are committed, a read from the state would still find the deleted lanes.
	r, err := m.state.LoadRepo([]byte(r.ID))
	for i := 0; i < len(groups) && err == nil; i++ {
		_, err = m.state.CachedLane(groups[i], r)
	}
	return err
}
