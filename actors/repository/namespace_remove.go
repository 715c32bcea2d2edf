package repository

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/storage"
)

// A namespace is deleted in two phases, like a group. The drop command takes effect at once: packets
// are refused, and the namespace's groups are dropped. Remove commands then delete the groups'
// records, the repositories, all other records, and last the namespace's own record.

// compareDropped orders deleted namespaces by the entry that deleted them, and then by id.
func compareDropped(a, b *state.Namespace) int {
	return cmp.Or(cmp.Compare(a.Removal.Since, b.Removal.Since), cmp.Compare(a.Cfg.ID, b.Cfg.ID))
}

func (m *Machine) applyDropNamespace(body []byte) error {
	d := decode.New(body)
	id := namespace.ID(d.Uvarint())
	if d.Err() != nil {
		return fmt.Errorf("decode deletion of a namespace: %w", d.Err())
	}
	ns := m.state.Namespace(id)
	if ns == nil || id == namespace.Default {
		return nil
	}
	if err := m.uncacheFinished(); err != nil { // also stores this entry's changes to the groups' lanes
		return err
	}
	m.flushAgeIndex()
	ns.Removal, m.state.SettingsIndex = record.NamespaceRemoval{Since: m.index, AtMs: m.state.LogTimeMs}, m.index
	for _, g := range ns.Groups {
		m.dropGroup(g)
	}
	at, _ := slices.BinarySearchFunc(m.state.DroppedNamespaces, ns, compareDropped)
	m.state.DroppedNamespaces = slices.Insert(m.state.DroppedNamespaces, at, ns)
	m.touchNamespace(ns)
	m.indexNamespace(ns)
	m.queueKept(id)
	return nil
}

// removeNamespaces deletes about limit records of dropped namespaces. No deleted group may remain.
func (m *Machine) removeNamespaces(limit int) error {
	for limit > 0 && len(m.state.DroppedNamespaces) > 0 {
		ns := m.state.DroppedNamespaces[0]
		n, done, err := m.removeNamespaceStep(ns, limit)
		if err != nil {
			return err
		}
		limit -= max(n, 1)
		m.eff.Results.WorkDone += max(n, 1)
		m.touchNamespace(ns)
		if done {
			ns.Removal.Step, ns.Removal.After = ns.Removal.Step+1, nil
		}
		if ns.Removal.Step == record.NamespaceRemoved {
			*ns.Counts, ns.Usage.Dead = record.PacketCounts{}, 0
			m.indexCounts(ns)
			m.state.DroppedNamespaces = slices.Delete(m.state.DroppedNamespaces, 0, 1)
			m.removedNamespaces = append(m.removedNamespaces, ns.Cfg.ID)
			m.state.Namespaces.Forget(ns.Cfg.ID)
			delete(m.state.OldestKeptMs, ns.Cfg.ID)
			m.queueKept(ns.Cfg.ID)
			m.eff.delete(m.state.Keys.Namespace(ns.Cfg.ID))
		}
	}
	return nil
}

func (m *Machine) removeNamespaceStep(ns *state.Namespace, limit int) (n int, done bool, err error) {
	switch ns.Removal.Step {
	case record.RemoveRepos:
		return m.removeRepos(ns, limit)
	case record.RemoveByPrefix:
		return m.removeByPrefix(ns, limit)
	}
	for _, table := range tablesWithRule(ns.Removal.Step) {
		if until, search := m.remainsUntil(ns, table); search {
			k, done, err := m.removeFromTimeIndex(ns, table, until, limit-n)
			if n += k; !done || err != nil {
				return n, done, err
			}
		}
	}
	return n, true, nil
}

// remainsUntil reports whether a time index may still have records of a dropped namespace, and up to which time.
func (m *Machine) remainsUntil(ns *state.Namespace, table byte) (until int64, search bool) {
	hadPackets := ns.Counts.Accepted != [Priorities]uint64{}
	switch table {
	case record.TableIdleProducer:
		until = ns.Removal.AtMs
		if !m.state.Replays(legacy.NoState) {
			until += minSendMemoryMs // the producer of sends may be stored with a later time
		}
		return until, ns.Removal.Found&record.FoundProducers != 0
	case record.TableDeadline: // only postponed deadlines remain, and expiry postpones by a minute at most
		return ns.Removal.AtMs + minute, hadPackets
	case record.TableRecheck:
		return math.MaxInt64, ns.Removal.Found&record.FoundCancellations != 0
	}
	if m.state.Replays(legacy.NoState) {
		return math.MaxInt64, hadPackets && m.replayUsesIndex(table)
	}
	return math.MaxInt64, hadPackets || table == record.TableExpiry // an operator can set a state without any packet
}

// removeRepos deletes about limit packets and repositories.
func (m *Machine) removeRepos(ns *state.Namespace, limit int) (n int, done bool, err error) {
	names, err := m.repoNames(ns.Cfg.ID, ns.Removal.After, limit)
	if err != nil {
		return 0, false, err
	}
	for _, escaped := range names {
		name, _, _ := record.SplitRepo(escaped)
		r, err := m.state.LoadRepo(name)
		if err != nil {
			return n, false, err
		}
		for priority := range Priority(Priorities) {
			k, err := m.removeRuns(r, priority, limit-n)
			if n += k; err != nil || n >= limit {
				return n, false, err
			}
		}
		if err := m.deleteRepo(r); err != nil {
			return n, false, err
		}
		n, ns.Removal.After = n+1, escaped
	}
	return n, len(names) < limit, nil
}

// removeRuns deletes a priority's oldest runs until it has deleted limit packets, or all.
func (m *Machine) removeRuns(r *state.Repo, priority Priority, limit int) (n int, err error) {
	s := &r.Priorities[priority]
	for w := m.state.IterateRuns(r, nil, priority, s.First); s.Count > 0 && n < limit; {
		x, err := w.Next()
		if err != nil || x == nil {
			return n, err
		}
		var dropped state.PacketTotals
		for i := x.IndexAbove(s.First - 1); i < len(x.Packets); i++ {
			dropped.Add(&x.Packets[i])
			m.dropDeadline(r, priority, &x.Packets[i])
		}
		m.dropRun(r, priority, x)
		m.subtractRetained(r, priority, dropped)
		n, s.First = n+int(dropped.Packets), x.Last()+1
	}
	return n, nil
}

// deleteRepo deletes a repository's record. It caches an empty repository instead, because the state
// still has the record until this entry's writes are made.
func (m *Machine) deleteRepo(r *state.Repo) error {
	if err := m.storeTouched(); err != nil {
		return err
	}
	m.eff.delete(m.state.Keys.Repo(r.ID))
	m.state.RepoFilter.Deleted++
	r.Stored = false // keeps it out of the record cache
	m.state.Repos.Evict(r)
	m.state.Repos.Put(m.state.Repos.Allocate(r.FilterHash, []byte(r.ID)))
	return nil
}

// keyPrefixes returns the prefixes of the keys that removeByPrefix deletes, in order.
func (m *Machine) keyPrefixes(ns *state.Namespace) [][]byte {
	id := ns.Cfg.ID
	list := [][]byte{state.CloneKey(m.state.Keys.Fence(id.Qualify("")))}
	for _, table := range tablesWithRule(record.RemoveByPrefix) {
		switch key, start := tables[table].key, state.CloneKey(m.state.Keys.Table(table)); {
		case key.startsWith("namespace"):
			list = append(list, record.AppendU32(start, uint32(id)))
		case key.startsWith("repo"):
			list = append(list, record.AppendEscapedPrefix(start, id))
		case m.bucketsMayHave(table):
			for b := range m.state.BucketsOf(ns) {
				list = append(list, record.AppendEscapedPrefix(m.bucketPrefix(table, b.ID), id))
			}
		}
	}
	slices.SortFunc(list, bytes.Compare)
	return list
}

// removeByPrefix deletes at most limit records whose keys start with the namespace.
func (m *Machine) removeByPrefix(ns *state.Namespace, limit int) (n int, done bool, err error) {
	for _, prefix := range m.keyPrefixes(ns) {
		keys, err := m.nextKeys(&ns.Removal, prefix, storage.PrefixEnd(prefix), limit-n)
		if err != nil {
			return n, false, err
		}
		for _, key := range keys {
			if err := m.removeNamespaceRecord(ns, key); err != nil {
				return n, false, err
			}
		}
		if n += len(keys); n >= limit {
			return n, false, nil
		}
	}
	return n, true, nil
}

func (m *Machine) removeNamespaceRecord(ns *state.Namespace, key []byte) error {
	switch table := key[2]; {
	case table == record.TableTimer, table == record.TableSend, table == record.TableSendQueue:
		return m.removePending(ns, key)
	case table == record.TableMeta:
		delete(m.state.Fences, string(key[4:]))
	case table == record.TableProducer:
		ns.Removal.Found |= record.FoundProducers
	case table == record.TableCancelled, table == record.TableWaitingID:
		ns.Removal.Found |= record.FoundCancellations
	case table == record.TableNamespaceAge && len(key) == 7+record.AgeSuffixLen:
		m.eff.delete(m.state.Keys.AgeOrder(key))
	}
	m.eff.delete(key)
	return nil
}

// removePending deletes a record of a timer or of sends, with its place in the index by time.
func (m *Machine) removePending(ns *state.Namespace, key []byte) error {
	repo, name, err := ownerOf(key)
	if err != nil {
		return err
	}
	var queue record.SendQueue
	switch key[2] {
	case record.TableTimer:
		_, err = m.replaceTimer(ns, string(repo), name, nil)
		return err
	case record.TableSend:
		held, err := m.loadHeld(key, func([]byte) error { return nil })
		m.replaceHeld(ns, key, nil, held)
		ns.Usage.Sends--
		return err
	}
	if len(name) > 0 {
		_, err = m.state.GetRecord(key, queue.Decode)
		m.eff.delete(m.state.Keys.Pending(record.TableSendDue, queue.Due, string(repo), name))
	}
	m.eff.delete(key)
	return err
}

// removeFromTimeIndex examines at most limit records of a time index up to until, whose keys continue
// with a repository. It deletes those of the namespace.
func (m *Machine) removeFromTimeIndex(ns *state.Namespace, table byte, until int64, limit int) (n int, done bool, err error) {
	lower := state.CloneKey(record.AppendU64(m.state.Keys.Table(table), uint64(max(m.state.Keys.TimeFloors[table], 0))))
	keys, err := m.nextKeys(&ns.Removal, lower, state.CloneKey(record.AppendU64(m.state.Keys.Table(table), uint64(until)+1)), limit)
	prefix := record.AppendEscapedPrefix(nil, ns.Cfg.ID)
	for _, key := range keys {
		if bytes.HasPrefix(fromRepo(key), prefix) {
			m.eff.delete(key)
			m.noteDeletedCheck(key)
		}
	}
	return len(keys), len(keys) < limit, err
}

// nextKeys returns the next keys in [lower, upper) after the removal's cursor, at most limit and at
// least one, and moves the cursor past them.
func (m *Machine) nextKeys(x *record.NamespaceRemoval, lower, upper []byte, limit int) (keys [][]byte, err error) {
	partition := lower[:2]
	if next := slices.Concat(partition, x.After, []byte{0}); len(x.After) > 0 && bytes.Compare(next, lower) > 0 {
		lower = next
	}
	if bytes.Compare(lower, upper) >= 0 {
		return nil, nil
	}
	keys, err = m.state.ListKeys(lower, upper, limit)
	if err != nil || len(keys) == 0 {
		return nil, err
	}
	x.After = keys[len(keys)-1][len(partition):]
	return keys, nil
}
