package repository

import "bytes"

// scanFloor is a key below which a table, or a group's part of it, has no records. The state keeps a tombstone for each
// deleted record until a compaction, and a scan steps over them: one that begins at this key does not. It lives in memory
// only and spares reads; nil is always right.
type scanFloor []byte

type scanFunc func(lower, upper []byte, visit func(key, value []byte) bool) error

// noteWrite notes a record that is written.
func (x *scanFloor) noteWrite(key []byte) {
	if bytes.Compare(key, *x) < 0 {
		*x = append((*x)[:0], key...)
	}
}

// scan is scan for [lower, upper) of the table that begins at table.
func (x *scanFloor) scan(scan scanFunc, table, lower, upper []byte, visit func(key, value []byte) bool) error {
	first := bytes.Equal(lower, table) // no record lies before the scan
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
