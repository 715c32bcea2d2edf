package record

import (
	"bytes"
)

// ScanFloor is a key below which a table, or a group's part of it, has no records. The state keeps
// a tombstone for each deleted record until a compaction. A scan that starts at the floor does not
// have to step over these tombstones. The floor is not stored; nil is always valid.
type ScanFloor []byte

// ScanFunc visits the keys in [lower, upper) in order, until visit returns false.
type ScanFunc func(lower, upper []byte, visit func(key, value []byte) bool) error

// NoteWrite lowers the floor to a key that is being written.
func (x *ScanFloor) NoteWrite(key []byte) {
	if bytes.Compare(key, *x) < 0 {
		*x = append((*x)[:0], key...)
	}
}

// Scan visits [lower, upper) of a table; the argument `table` is the table's key prefix. It skips
// the keys below the floor, and raises the floor if it can.
func (x *ScanFloor) Scan(scan ScanFunc, table, lower, upper []byte, visit func(key, value []byte) bool) error {
	first := bytes.Equal(lower, table) // no record precedes the scanned range
	if bytes.Compare(*x, lower) >= 0 {
		first, lower = true, bytes.Clone(*x)
	}
	if bytes.Compare(lower, upper) >= 0 {
		return nil
	}
	begin, found := upper, false
	err := scan(lower, upper, func(k, v []byte) bool {
		if !found {
			begin, found = bytes.Clone(k), true
		}
		return visit(k, v)
	})
	if first && err == nil {
		*x = append((*x)[:0], begin...)
	}
	return err
}
