package repository

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// The age index lists each repository that may have packets once, under the time from which the
// sweep must check it for old packets. The repositories that one entry adds share records.
// Otherwise a million repositories with one packet each would cost a million records.

// maxAgeNames is the approximate size limit of an age index record, in bytes of names.
const maxAgeNames = 4096

// addToAgeIndex adds a repository to the index at the current log time.
func (m *Machine) addToAgeIndex(r *state.Repo) {
	if r.ForgetIdle || m.state.IsUnordered(r) {
		r.AgeIndexMs, m.vbuf = m.state.LogTimeMs, record.AppendBytes(m.vbuf[:0], r.ID)
		m.storeAgeRecordAs(unorderedAgeID(r), m.state.NamespaceOf(r), r.AgeIndexMs, m.vbuf)
		return
	}
	if id := namespace.Of(r.ID); id != m.ageNamespace {
		m.flushAgeIndex()
		m.ageNamespace = id
	}
	r.AgeIndexMs = m.state.LogTimeMs
	m.ageNames = record.AppendBytes(m.ageNames, r.ID)
	if len(m.ageNames) >= maxAgeNames {
		m.flushAgeIndex()
	}
}

// flushAgeIndex writes the repositories that addToAgeIndex has collected.
func (m *Machine) flushAgeIndex() {
	if len(m.ageNames) > 0 {
		m.storeAgeRecord(m.state.FindNamespace(m.ageNamespace), m.state.LogTimeMs, m.ageNames)
		m.ageNames = m.ageNames[:0]
	}
}

// ageID keeps the keys of the age index unique. Usually it consists of a raft entry's index and a counter within that entry.
type ageID struct {
	index uint64
	n     uint32
}

func (m *Machine) storeAgeRecord(ns *state.Namespace, at int64, names []byte) {
	m.storeAgeRecordAs(ageID{m.index, m.ageRecords}, ns, at, names)
	m.ageRecords++
}

// Outside the default namespace, each record of the age index has two keys. The key in
// record.TableNamespaceAge starts with the namespace, so that a sweep by retention reads only namespaces that
// are due. The repository names are stored under this key. The key in record.TableAgeOrder starts with the
// time, so that a sweep by bytes finds the oldest packets of any namespace.
func (m *Machine) storeAgeRecordAs(id ageID, ns *state.Namespace, at int64, names []byte) {
	key := m.ageKey(ns, at, id)
	if m.eff.setNew(key, names); ns.Cfg.ID == namespace.Default {
		return
	}
	m.eff.setNew(m.state.Keys.AgeOrder(key), key[3:7])
	if ns.OldestMs == 0 || at < ns.OldestMs {
		m.setOldest(ns, max(at, 1))
	}
}

// ageKey returns the key under which an age record's repository names are stored. The key is newly allocated.
func (m *Machine) ageKey(ns *state.Namespace, at int64, id ageID) []byte {
	if ns.Cfg.ID == namespace.Default {
		return state.CloneKey(m.state.Keys.Age(at, id.index, id.n))
	}
	var suffix [record.AgeSuffixLen]byte
	return state.CloneKey(m.state.Keys.NamespaceAge(ns.Cfg.ID, record.AppendU32(record.AppendU64(record.AppendU64(suffix[:0], uint64(at)), id.index), id.n)))
}

// ageRecord is one record of the age index: a time and the encoded names of its repositories.
type ageRecord struct {
	ns    namespace.ID
	atMs  int64
	key   []byte
	names []byte
}

// popRepo removes the first repository from the record and returns its name.
func (a *ageRecord) popRepo() (repo []byte, err error) {
	d := decode.New(a.names)
	repo = d.Bytes()
	if d.Err() != nil {
		return nil, state.Corrupt(a.key, "age index")
	}
	a.names = d.Rest()
	return repo, nil
}

// countNames returns the number of repositories in an age record's value.
func countNames(v []byte) (n int) {
	for d := decode.New(v); d.More(); n++ {
		d.Bytes()
	}
	return n
}

// listAgeRecords returns the default namespace's records with times in [from, until] in order, and
// stops once they hold limit repositories.
func (m *Machine) listAgeRecords(from, until int64, limit int) (out []ageRecord, err error) {
	err = m.scanFrom(record.TableAge, from, until, func(k, v []byte) bool {
		out = append(out, ageRecord{atMs: int64(binary.BigEndian.Uint64(k[3:])), key: bytes.Clone(k), names: bytes.Clone(v)})
		limit -= countNames(v)
		return limit > 0
	})
	return out, err
}

// scanFrom visits the records of a time index with times in [from, until].
func (m *Machine) scanFrom(table byte, from, until int64, visit func(k, v []byte) bool) error {
	if from == 0 {
		return m.state.ScanDue(m.state.Scan, table, until, visit)
	}
	lower, upper := bytes.Clone(record.AppendU64(m.state.Keys.Table(table), uint64(from))), bytes.Clone(record.AppendU64(m.state.Keys.Table(table), uint64(until)+1))
	return m.state.Scan(lower, upper, visit)
}

// storeRemainingAges writes the record without the popped repositories, or deletes it if it is
// empty.
func (m *Machine) storeRemainingAges(a *ageRecord) {
	if len(a.names) == 0 {
		m.eff.delete(a.key)
		if a.ns != namespace.Default {
			m.eff.delete(m.state.Keys.AgeOrder(a.key))
		}
		return
	}
	m.eff.set(a.key, a.names)
}

func (m *Machine) setOldest(ns *state.Namespace, at int64) {
	ns.OldestMs = at
	m.touchNamespace(ns)
	m.indexRetention(ns)
}

// listNamespaceAges is listAgeRecords for one namespace, from its oldest record on.
func (m *Machine) listNamespaceAges(ns *state.Namespace, until int64, limit int) (out []ageRecord, err error) {
	lower := state.CloneKey(m.state.Keys.NamespaceAge(ns.Cfg.ID, record.AppendU64(nil, uint64(max(ns.OldestMs-1, 0)))))
	upper := state.CloneKey(m.state.Keys.NamespaceAge(ns.Cfg.ID, record.AppendU64(nil, uint64(until)+1)))
	err = state.ScanChecked(m.state.Scan, lower, upper, func(k, v []byte) (bool, error) {
		if len(k) != 7+record.AgeSuffixLen {
			return false, state.Corrupt(k, "age index")
		}
		out = append(out, ageRecord{ns: ns.Cfg.ID, atMs: int64(binary.BigEndian.Uint64(k[7:])), key: bytes.Clone(k), names: bytes.Clone(v)})
		limit -= countNames(v)
		return limit > 0, nil
	})
	return out, err
}

// listOldestAges is listAgeRecords for all namespaces together.
func (m *Machine) listOldestAges(from, until int64, limit int) ([]ageRecord, error) {
	list, err := m.listAgeRecords(from, until, limit)
	if err != nil || len(m.state.Namespaces.All) == 0 {
		return list, err
	}
	others, err := m.listAgeOrder(from, until, limit)
	for i := 0; i < len(others) && limit > 0 && err == nil; i++ {
		a := others[i]
		names, ok, getErr := m.state.Get(a.key)
		if err = getErr; err == nil && !ok {
			err = state.Corrupt(a.key, "age index: the record is missing")
		}
		a.names, limit = bytes.Clone(names), limit-countNames(names)
		list = append(list, a)
	}
	// Either list ends only after limit names, so the sweep stops before it could miss a record.
	slices.SortStableFunc(list, func(a, b ageRecord) int { return cmp.Compare(a.atMs, b.atMs) })
	return list, err
}

// listAgeOrder returns up to the given number of record.TableAgeOrder records with a time in [from, until]. It omits the repository names.
func (m *Machine) listAgeOrder(from, until int64, limit int) (out []ageRecord, err error) {
	prefix := state.CloneKey(m.state.Keys.Table(record.TableNamespaceAge))
	var failed error
	err = m.scanFrom(record.TableAgeOrder, from, until, func(k, v []byte) bool {
		if len(k) != 3+record.AgeSuffixLen || len(v) != 4 {
			failed = state.Corrupt(k, "age order")
			return false
		}
		out = append(out, ageRecord{
			ns: namespace.ID(binary.BigEndian.Uint32(v)), atMs: int64(binary.BigEndian.Uint64(k[3:])), key: slices.Concat(prefix, v, k[3:]),
		})
		return len(out) < limit
	})
	return out, cmp.Or(failed, err)
}

// sweepNamespaces ends at most limit packets in the namespaces that are due, the longest due first.
func (m *Machine) sweepNamespaces(limit int) (used int, err error) {
	for used < limit && m.state.Overview.RetentionIsDue(m.state.LogTimeMs) {
		ns := m.state.FindNamespace(m.state.Overview.Retention[0].ID)
		list, err := m.listNamespaceAges(ns, m.state.LogTimeMs-int64(ns.Limits.RetentionMs), limit-used)
		if err != nil {
			return used, err
		}
		s, err := m.sweepAges(list, limit-used)
		if err != nil {
			return used, err
		}
		used += max(s.used, 1)
		if list, err = m.listNamespaceAges(ns, math.MaxInt64, 1); err != nil {
			return used, err
		}
		oldestMs := int64(0)
		if len(list) > 0 {
			oldestMs = max(list[0].atMs, 1)
		}
		m.setOldest(ns, oldestMs)
	}
	return used, nil
}
