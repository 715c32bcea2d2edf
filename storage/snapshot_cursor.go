package storage

import (
	"errors"
	"fmt"
)

// SnapshotCursor is a Reader for many small reads of a snapshot. It keeps one iterator for each table (the third byte of a
// key), so it is fastest if the reads of each table ascend. It allows reads during a scan. It is not safe for concurrent use, and
// must be closed before the snapshot.
type SnapshotCursor struct {
	snapshot *StateSnapshot
	idle     [256]KVIter // of type *pebbleIter, which would make every importer compile Pebble's generic types
	limit    []byte      // Get's buffer
}

// NewCursor returns a reader for many small reads.
func (s *StateSnapshot) NewCursor() *SnapshotCursor { return &SnapshotCursor{snapshot: s} }

// Get returns a copy of the value, which belongs to the caller, or ErrNotFound.
func (c *SnapshotCursor) Get(key []byte) (value []byte, err error) {
	c.limit = append(append(c.limit[:0], key...), 0)
	err = c.Scan(key, c.limit, func(_, v []byte) bool { value = cloneValue(v); return false })
	if err == nil && value == nil {
		return nil, ErrNotFound
	}
	return value, err
}

// Scan visits the keys in [lower, upper) in order until visit returns false. The bounds must be within those of the snapshot.
func (c *SnapshotCursor) Scan(lower, upper []byte, visit func(key, value []byte) bool) error {
	if len(lower) < minBufferedKeyLen || upper == nil {
		return c.snapshot.Scan(lower, upper, visit)
	}
	idle := &c.idle[lower[2]]
	it, _ := (*idle).(*pebbleIter)
	if *idle = nil; it != nil {
		it.errorKey = lower
		it.SetBounds(lower, upper)
	} else {
		opened, err := c.snapshot.r.Iter(lower, upper)
		if err != nil {
			return fmt.Errorf("scan state: %w", err)
		}
		var reusable bool
		if it, reusable = opened.(*pebbleIter); !reusable {
			return scanAndClose(opened, nil, visit)
		}
	}
	err := scanMerged(it, it.SeekGE(lower), nil, nil, visit)
	if err == nil && *idle == nil {
		*idle = it
	} else if err = errors.Join(err, it.Close()); err != nil {
		return fmt.Errorf("scan state: %w", err)
	}
	return nil
}

// Close releases the iterators.
func (c *SnapshotCursor) Close() {
	for i, it := range c.idle {
		if it != nil {
			_ = it.Close() // the reads have already returned any error
			c.idle[i] = nil
		}
	}
}
