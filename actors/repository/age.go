package repository

import (
	"bytes"
	"encoding/binary"
)

// The age index has each repository that may have packets once, at the time from which it is to be looked
// at for old ones. An entry's newcomers share records: a million repositories that get a packet each would
// else cost as many.

// maxAgeNames is about how many bytes of names a record of the age index has.
const maxAgeNames = 4096

// addToAgeIndex puts a repository into the index as of now.
func (m *Machine) addToAgeIndex(r *repo) {
	r.ageIndexMs = m.logTimeMs
	m.ageNames = appendBytes(m.ageNames, r.id)
	if len(m.ageNames) >= maxAgeNames {
		m.flushAgeIndex()
	}
}

// flushAgeIndex writes those that the entry put into the index as of now.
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

// ageRecord is a record of the index: repositories, and since when they are to be looked at.
type ageRecord struct {
	atMs  int64
	key   []byte
	names []byte
}

// popRepo takes the first repository off the record.
func (a *ageRecord) popRepo() (repo []byte, err error) {
	d := decoder{b: a.names}
	repo = d.bytes()
	if d.err != nil {
		return nil, &CorruptError{a.key, "age index"}
	}
	a.names = a.names[d.off:]
	return repo, nil
}

// listAgeRecords lists records from one time up to another, in order, until they have limit repositories.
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

// storeRemainingAges keeps what was not taken off the record.
func (m *Machine) storeRemainingAges(a *ageRecord) {
	if len(a.names) == 0 {
		m.eff.delete(a.key)
		return
	}
	m.eff.set(a.key, a.names)
}
