package repository

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/cespare/xxhash/v2"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/storage"
)

// Each unordered packet has its own repository (wire.UnorderedRepo). Normal repositories keep their records
// for ever, so that no sequence is used twice. An unordered repository is deleted once no record refers to
// its sequences. Its first packet adds a record with the packet's id to the expiry index.

func (m *View) isUnordered(r *repo) bool { return wire.IsUnorderedRepo(r.id) && m.levelCostly() }

// beginUnordered prepares an unordered repository for its first packet. From LevelCombined on, its sequences start above all
// forgotten sequences, because the name may have been used before, and workers identify a packet by name and sequence.
func (m *Machine) beginUnordered(r *repo, packetID []byte) {
	m.eff.set(m.keys.Expiry(m.logTimeMs+m.dedupWindowMs(r.id), 0, r.id, 0), packetID)
	r.LastSeq = Seq(m.forgottenSeq)
}

// unrecordedSeqs is the assumed bound on the sequences that were forgotten below LevelCombined. An unordered
// repository uses one sequence for its packet, and one for each next packet and redrive.
const unrecordedSeqs = 1_000_000

func (m *Machine) raiseForgottenSeq(seq Seq) {
	if m.levelCombined() && uint64(seq) > m.forgottenSeq {
		m.forgottenSeq = uint64(seq)
		m.eff.set(m.keys.Meta(record.MetaForgottenSeq), record.AppendU64(m.vbuf[:0], m.forgottenSeq))
	}
}

// Forgotten returns how many unordered repositories the Machine has deleted since it was loaded.
func (m *View) Forgotten() uint64 { return m.forgotten }

// unorderedAgeID identifies an unordered repository's own record in the age index. The record is not shared
// with other repositories, because it must be found and deleted together with this repository.
func unorderedAgeID(r *repo) ageID { return ageID{xxhash.Sum64String(r.id), math.MaxUint32} }

// runExpiries runs the due checks in the expiry index, up to the given limit.
func (m *Machine) runExpiries(limit int) error {
	list, err := m.listDue(record.TableExpiry, m.logTimeMs, limit)
	for i := 0; i < len(list) && err == nil; i++ {
		err = m.runExpiry(&list[i])
		m.eff.Results.WorkDone++
	}
	return err
}

func (m *Machine) runExpiry(task *timeIndexRecord) error {
	name, seq, ok := record.SplitSeq(task.suffix[min(4, len(task.suffix)):])
	if !ok {
		return corrupt(task.key, "expiry index")
	}
	id, againMs := GroupID(binary.BigEndian.Uint32(task.suffix)), int64(0)
	var err error
	if seq == 0 {
		againMs, err = m.expireUnordered(name, task.value)
	} else if g := m.group(id); g != nil { // a deleted group's output is removed together with the group
		againMs, err = m.expireOutput(g, name, seq)
	}
	if m.eff.delete(task.key); againMs != 0 {
		m.eff.set(m.keys.Expiry(againMs, id, string(name), seq), task.value)
	}
	return err
}

// expireUnordered deletes an unordered repository that is no longer needed. Otherwise it returns the time of the next check.
func (m *Machine) expireUnordered(name, packetID []byte) (againMs int64, err error) {
	ns := m.namespace(namespace.Of(name))
	if ns == nil {
		return 0, nil // the repository is deleted together with its dropped namespace
	}
	r, err := m.loadRepo(name)
	if err != nil {
		return 0, err
	}
	if used, err := m.isInUse(ns, r); used || err != nil {
		// Check older repositories less often. Otherwise, with a short dedup window and a large backlog, the checks would slow the workers.
		return m.logTimeMs + min(max(m.dedupWindowMs(r.id), (m.logTimeMs-r.AgeIndexMs)/2), hour), err
	}
	if againMs, err = m.rememberedUntil(ns, r, packetID); againMs > m.logTimeMs || err != nil {
		return againMs, err
	}
	return 0, m.forgetRepo(ns, r)
}

// isInUse reports whether a repository is still needed by records that have no known expiry time.
func (m *Machine) isInUse(ns *namespaceState, r *repo) (used bool, err error) {
	// Keep the repository while a group is being removed, because the removal needs it to find the group's taken packets.
	if r.RetainedPackets() > 0 || r.HasWaitingIDs || len(ns.selection.walking) > 0 || ns.deletedGroups > 0 {
		return true, nil
	}
	if p := r.Producers.Inline; p != nil && !m.idleExpired(p.SeenMs, m.logTimeMs) {
		return true, nil
	}
	prefixes := [][]byte{withoutSeq(m.keys.Cancelled(r.id, 0))}
	if r.Producers.HasOthers {
		prefixes = append(prefixes, cloneKey(m.keys.Producer(r.id, nil)))
	}
	if _, keeps := m.oldestKeptMs[ns.Cfg.ID]; keeps { // a KeptRange record may remain after its packets are deleted
		prefixes = append(prefixes, record.AppendRepo(cloneKey(m.keys.Table(record.TableKept)), r.id))
	}
	for _, g := range ns.groups {
		l, err := m.cachedLane(g, r)
		if err != nil || l.Redriven != [Priorities]uint64{} || l.Token != 0 || l.isHalted() {
			return true, err
		}
		if g.Dead > 0 {
			prefixes = append(prefixes, withoutSeq(m.keys.Dead(g.Cfg.ID, r.id, 0)))
		}
	}
	for i := 0; i < len(prefixes) && !used && err == nil; i++ {
		used, err = m.hasPrefix(prefixes[i])
	}
	return used, err
}

// withoutSeq copies a key without the sequence at its end.
func withoutSeq(key []byte) []byte { return bytes.Clone(key[:len(key)-8]) }

// rememberedUntil returns the log time at which a repository's packet id, results and outputs have all expired.
func (m *Machine) rememberedUntil(ns *namespaceState, r *repo, packetID []byte) (untilMs int64, err error) {
	known, found, err := m.findID(r.id, packetID, m.logTimeMs)
	if found || err != nil {
		return known.AtMs + m.dedupWindowMs(r.id), err
	}
	scan := func(key []byte, expiry func(v []byte) (int64, bool)) {
		if prefix := withoutSeq(key); err == nil {
			err = scanChecked(m.scan, prefix, storage.PrefixEnd(prefix), func(k, v []byte) (bool, error) {
				ms, ok := expiry(v)
				if untilMs = max(untilMs, ms); !ok {
					return false, corrupt(k, "result or output")
				}
				return true, nil
			})
		}
	}
	for _, x := range r.lanes { // isInUse has loaded the lanes of all groups
		if x.lane.OutputThrough != 0 && m.group(x.group) != nil {
			scan(m.keys.Output(x.group, r.id, 0), func(v []byte) (int64, bool) {
				var o record.Output
				ok := o.Decode(v) == nil
				return max(o.UntilMs, m.logTimeMs) + 1, ok // the repository must expire after the output
			})
		}
	}
	for b := range m.bucketsOf(ns) {
		for i := 0; i < len(ns.groups) && b.UntilMs > m.logTimeMs; i++ {
			scan(m.keys.Result(b.ID, ns.groups[i].Cfg.ID, r.id, 0), func(v []byte) (int64, bool) {
				o, ok := record.DecodeOutcome(v)
				return o.UntilMs, ok
			})
		}
	}
	return untilMs, err
}

// forgetRepo deletes a repository's remaining records: the Repo record, the lanes, and the age index record.
func (m *Machine) forgetRepo(ns *namespaceState, r *repo) error {
	if err := m.storeTouched(); err != nil {
		return err
	}
	for _, g := range ns.groups {
		l, err := m.cachedLane(g, r)
		if err != nil {
			return err
		}
		for priority, at := range l.ReadyIndexMs { // a dormant group's ready index may still list the lane
			if at != 0 {
				m.eff.delete(m.keys.Ready(g.Cfg.ID, Priority(priority), at, r.id))
			}
		}
		if !l.unstored {
			m.eff.delete(m.keys.Lane(g.Cfg.ID, r.id))
		}
	}
	if r.AgeIndexMs != 0 {
		m.storeRemainingAges(&ageRecord{ns: ns.Cfg.ID, key: m.ageKey(ns, r.AgeIndexMs, unorderedAgeID(r))})
	}
	m.forgotten++
	m.raiseForgottenSeq(r.LastSeq)
	if err := m.deleteRepo(r); err != nil {
		return err
	}
	// Cache empty lanes too, because the state still contains the deleted lanes until this entry's writes are committed.
	r, err := m.loadRepo([]byte(r.id))
	for i := 0; i < len(ns.groups) && err == nil; i++ {
		_, err = m.cachedLane(ns.groups[i], r)
	}
	return err
}
