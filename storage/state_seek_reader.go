package storage

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// SeekReader is a Reader for many reads in one key family, ideally in ascending order. It reuses
// one iterator, and seeking to a nearby key is much cheaper than State.Get or State.Scan. Each read
// sees all earlier commits. A SeekReader is not safe for concurrent use, and must be closed.
type SeekReader struct {
	state     *State
	buf       *writeBuffer
	it        KVIter
	kvVersion uint64 // buf.kvVersion when the iterator was opened
	limit     []byte // seekKey's buffer
}

// NewSeekReader returns a reader for many reads of nearby keys.
func (s *State) NewSeekReader() *SeekReader { return &SeekReader{state: s} }

// refreshIter reopens the iterator if it is for a different family, or if the family has changed in
// the KV. The caller holds b.mu.
func (n *SeekReader) refreshIter(b *writeBuffer) error {
	if n.it != nil && n.buf == b && n.kvVersion == b.kvVersion {
		return nil
	}
	if err := n.Close(); err != nil {
		return err
	}
	lower := []byte{byte(b.family >> 8), byte(b.family)}
	it, err := n.state.kv.Iter(lower, PrefixEnd(lower))
	if err != nil {
		return err
	}
	n.buf, n.it, n.kvVersion = b, it, b.kvVersion
	return nil
}

// PrefixEnd returns the smallest key above all keys with this prefix, or nil if no such key exists. The result is a new slice.
func PrefixEnd(prefix []byte) []byte {
	k := bytes.Clone(prefix)
	for i := len(k) - 1; i >= 0; i-- {
		if k[i]++; k[i] != 0 {
			return k[:i+1]
		}
	}
	return nil
}

// Get returns a copy of the value, which belongs to the caller, or ErrNotFound.
func (n *SeekReader) Get(key []byte) ([]byte, error) {
	if len(key) < minBufferedKeyLen {
		return n.state.Get(key)
	}
	b := n.state.buffers.getOrCreate(familyOf(key))
	if v, known, err := n.getBuffered(b, key); known || err != nil {
		return v, err
	}
	if !n.seekKey(key) || !bytes.Equal(n.it.Key(), key) {
		return nil, cmp.Or(n.it.Error(), ErrNotFound)
	}
	v, err := n.it.ValueAndErr()
	if err != nil {
		return nil, fmt.Errorf("read state key %x: %w", key, err)
	}
	return cloneValue(v), nil
}

// seekKey is like SeekGE, but may return false if the key is missing. Pebble's SeekGE would step over every tombstone
// up to the next record, and a table of finished unordered packets may have millions.
func (n *SeekReader) seekKey(key []byte) bool {
	it, ok := n.it.(*pebbleIter)
	if !ok {
		return n.it.SeekGE(key)
	}
	it.errorKey, n.limit = key, append(append(n.limit[:0], key...), 0)
	return it.SeekGEWithLimit(key, n.limit) == pebble.IterValid
}

// getBuffered looks a key up in the buffer. If it is not there, getBuffered refreshes the iterator
// under the same lock.
func (n *SeekReader) getBuffered(b *writeBuffer, key []byte) (value []byte, known bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if value, known, err = b.get(key); known {
		return value, true, err
	}
	return nil, false, n.refreshIter(b)
}

// Scan visits the keys in [lower, upper) in order until visit returns false. It reuses the iterator
// only if both bounds are in one family.
func (n *SeekReader) Scan(lower, upper []byte, visit func(key, value []byte) bool) error {
	if len(lower) < minBufferedKeyLen || len(upper) < minBufferedKeyLen || familyOf(lower) != familyOf(upper) {
		return n.state.Scan(lower, upper, visit)
	}
	b := n.state.buffers.getOrCreate(familyOf(lower))
	overlay, err := n.prepareScan(b, lower, upper)
	if err == nil {
		err = scanMerged(n.it, n.it.SeekGE(lower), upper, overlay, visit)
	}
	if err != nil {
		return fmt.Errorf("scan state: %w", err)
	}
	return nil
}

// prepareScan copies the buffered records of a range and refreshes the iterator, as one consistent
// view.
func (n *SeekReader) prepareScan(b *writeBuffer, lower, upper []byte) ([]overlayRecord, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.copyRange(lower, upper), n.refreshIter(b)
}

// Close closes the iterator. A later read opens a new one.
func (n *SeekReader) Close() error {
	if n.it == nil {
		return nil
	}
	err := errors.Join(n.it.Error(), n.it.Close())
	n.it = nil
	return err
}
