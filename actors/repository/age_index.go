package repository

import (
	"bytes"
	"encoding/binary"
)

// The age index lists each repository that may have packets once, under the time from which the
// sweep must check it for old packets. The repositories that one entry adds share records.
// Otherwise a million repositories with one packet each would cost a million records.

// maxAgeNames is the approximate size limit of an age index record, in bytes of names.
const maxAgeNames = 4096

// addToAgeIndex adds a repository to the index at the current log time.
func (m *Machine) addToAgeIndex(r *repo) {
	r.ageIndexMs = m.logTimeMs
	m.ageNames = appendBytes(m.ageNames, r.id)
	if len(m.ageNames) >= maxAgeNames {
		m.flushAgeIndex()
	}
}

// flushAgeIndex writes the repositories that addToAgeIndex has collected.
func (m *Machine) flushAgeIndex() {
	if len(m.ageNames) > 0 {
		m.storeAgeRecord(m.logTimeMs, m.ageNames)
		m.ageNames = m.ageNames[:0]
	}
}

func (m *Machine) storeAgeRecord(at int64, names []byte) {
	m.eff.setNew(m.keyAge(at, m.index, m.ageRecords), names)
	m.ageRecords++
}

// ageRecord is one record of the age index: a time and the encoded names of its repositories.
type ageRecord struct {
	atMs  int64
	key   []byte
	names []byte
}

// popRepo removes the first repository from the record and returns its name.
func (a *ageRecord) popRepo() (repo []byte, err error) {
	d := decoder{b: a.names}
	repo = d.bytes()
	if d.err != nil {
		return nil, &CorruptError{a.key, "age index"}
	}
	a.names = a.names[d.off:]
	return repo, nil
}

// listAgeRecords returns the records with times in [from, until] in order, and stops once they hold
// limit repositories.
func (m *Machine) listAgeRecords(from, until int64, limit int) (out []ageRecord, err error) {
	visit := func(k, v []byte) bool {
		d := decoder{b: v}
		for d.more() {
			d.bytes()
			limit--
		}
		out = append(out, ageRecord{atMs: int64(binary.BigEndian.Uint64(k[3:])), key: bytes.Clone(k), names: bytes.Clone(v)})
		return limit > 0
	}
	if from == 0 {
		err = m.scanDue(m.scan, tableAge, until, visit)
		return out, err
	}
	lower, upper := bytes.Clone(appendU64(m.key(tableAge), uint64(from))), bytes.Clone(appendU64(m.key(tableAge), uint64(until)+1))
	err = m.scan(lower, upper, visit)
	return out, err
}

// storeRemainingAges writes the record without the popped repositories, or deletes it if it is
// empty.
func (m *Machine) storeRemainingAges(a *ageRecord) {
	if len(a.names) == 0 {
		m.eff.delete(a.key)
		return
	}
	m.eff.set(a.key, a.names)
}
