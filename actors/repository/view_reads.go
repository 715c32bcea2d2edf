package repository

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"sort"
	"unsafe"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/storage"
)

// get reads a key from this entry's writes, or else from the state.
func (m *View) get(key []byte) ([]byte, bool, error) {
	if m.pending != nil && len(m.pending.ops) > 0 {
		if o, ok := m.pending.lookup(key); ok {
			return o.value, o.isSet(), nil
		}
	}
	return m.state.Get(key)
}

// scan visits [lower, upper) of the state merged with this entry's writes. visit must not read or
// write the state.
func (m *View) scan(lower, upper []byte, visit func(key, value []byte) bool) error {
	if m.pending == nil || len(m.pending.ops) == 0 {
		return m.state.Scan(lower, upper, visit)
	}
	e := m.pending
	list := e.tableWrites(lower[2])
	at := sort.Search(len(list), func(j int) bool { return bytes.Compare(e.ops[list[j]].key, lower) >= 0 })
	end := at + sort.Search(len(list)-at, func(j int) bool { return bytes.Compare(e.ops[list[at+j]].key, upper) >= 0 })
	if at == end {
		return m.state.Scan(lower, upper, visit)
	}
	stopped := false
	emit := func(i int) bool {
		k := e.ops[list[i]].key
		o := e.ops[e.byKey[unsafe.String(unsafe.SliceData(k), len(k))]]
		if !o.isSet() {
			return true
		}
		return visit(o.key, o.value)
	}
	err := m.state.Scan(lower, upper, func(k, v []byte) bool {
		for at < end && bytes.Compare(e.ops[list[at]].key, k) < 0 {
			if !emit(at) {
				stopped = true
				return false
			}
			at++
		}
		if at < end && bytes.Equal(e.ops[list[at]].key, k) {
			ok := emit(at)
			at++
			stopped = !ok
			return ok
		}
		stopped = !visit(k, v)
		return !stopped
	})
	for err == nil && !stopped && at < end {
		if !emit(at) {
			break
		}
		at++
	}
	return err
}

// scanChecked runs a scan with a callback that can fail. The first error ends the scan and is returned.
func scanChecked(scan record.ScanFunc, lower, upper []byte, visit func(k, v []byte) (more bool, err error)) error {
	var failed error
	err := scan(lower, upper, func(k, v []byte) (more bool) {
		more, failed = visit(k, v)
		return more && failed == nil
	})
	return cmp.Or(failed, err)
}

// getRecord reads and decodes the record with the given key, if it exists. A decoding error is reported as damage.
func (m *View) getRecord(key []byte, decode func([]byte) error) (found bool, err error) {
	v, found, err := m.get(key)
	if err == nil && found {
		err = corruptIf(key, decode(v))
	}
	return found && err == nil, err
}

// getIndex reads a record that holds one number. It returns 0 if there is none.
func (m *View) getIndex(key []byte) (index uint64, err error) {
	_, err = m.getRecord(key, func(v []byte) (err error) { index, err = DecodeIndex(v); return err })
	return index, err
}

// hasPrefix reports whether any key starts with prefix.
func (m *View) hasPrefix(prefix []byte) (found bool, err error) {
	err = m.scan(cloneKey(prefix), storage.PrefixEnd(prefix), func(_, _ []byte) bool { found = true; return false })
	return found, err
}

// listKeys returns copies of the keys in [lower, upper), up to the given limit. A limit below 1 is treated as 1.
func (m *View) listKeys(lower, upper []byte, limit int) (keys [][]byte, err error) {
	err = m.scan(lower, upper, func(k, _ []byte) bool {
		keys = append(keys, bytes.Clone(k))
		return len(keys) < limit
	})
	return keys, err
}

// scanDue visits the records of a time index that are due at the given time. It also updates the index's floor in
// m.keys.TimeFloors.
func (m *View) scanDue(scan func(lower, upper []byte, visit func(key, value []byte) bool) error, table byte, now int64, visit func(key, value []byte) bool) error {
	from := max(m.keys.TimeFloors[table], 0)
	if now < from {
		return nil
	}
	lower := bytes.Clone(record.AppendU64(m.keys.Table(table), uint64(from)))
	upper := bytes.Clone(record.AppendU64(m.keys.Table(table), uint64(now)+1))
	least := now + 1
	err := scan(lower, upper, func(k, v []byte) bool {
		least = min(least, int64(binary.BigEndian.Uint64(k[3:])))
		return visit(k, v)
	})
	if err == nil {
		m.keys.TimeFloors[table] = least
	}
	return err
}

// scanTable visits all stored records of a table, up to the first error.
func (m *View) scanTable(table byte, visit func(k, v []byte) error) error {
	lower := bytes.Clone(m.keys.Table(table))
	return scanChecked(m.state.Scan, lower, storage.PrefixEnd(lower), func(k, v []byte) (bool, error) { return true, visit(k, v) })
}

// useNearReader sends all reads through one iterator until done is called, if the state supports
// that.
func (m *View) useNearReader() (done func()) {
	base, ok := m.state.(NearReader)
	if !ok {
		return func() {}
	}
	near, end := base.Near()
	m.state = near
	return func() {
		end()
		m.state = base
	}
}
