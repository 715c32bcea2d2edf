package storage

import (
	"bytes"
	"errors"
	"fmt"
)

// Near reads a State where many keys of a family are asked for in a row, best in ascending order:
// one cursor serves all reads, and finds what lies near what it found last at a fraction of the
// cost of a Get or a Scan. It is a Reader, for one goroutine at a time, that sees each commit
// that was made before a read. It must be closed.
type Near struct {
	state     *State
	buf       *writeBuffer
	it        KVIter
	kvVersion uint64 // of the buffer's drains, by the cursor
}

// Near returns a reader for many keys in a row.
func (s *State) Near() *Near { return &Near{state: s} }

// refreshIter sees to it that the cursor shows what the buffer of a key's family no longer has. The
// buffer's mutex is held.
func (n *Near) refreshIter(b *writeBuffer) error {
	if n.it != nil && n.buf == b && n.kvVersion == b.kvVersion {
		return nil
	}
	if err := n.Close(); err != nil {
		return err
	}
	lower := []byte{byte(b.family >> 8), byte(b.family)}
	it, err := n.state.kv.Iter(lower, prefixEnd(lower))
	if err != nil {
		return err
	}
	n.buf, n.it, n.kvVersion = b, it, b.kvVersion
	return nil
}

// prefixEnd is the least key above all that begin with prefix; nil: there is none.
func prefixEnd(prefix []byte) []byte {
	k := bytes.Clone(prefix)
	for i := len(k) - 1; i >= 0; i-- {
		if k[i]++; k[i] != 0 {
			return k[:i+1]
		}
	}
	return nil
}

// Get returns a copy of the value, which belongs to the caller, or ErrNotFound.
func (n *Near) Get(key []byte) ([]byte, error) {
	if len(key) < minBufferedKeyLen {
		return n.state.Get(key)
	}
	b := n.state.buffers.getOrCreate(familyOf(key))
	if v, known, err := n.getBuffered(b, key); known || err != nil {
		return v, err
	}
	if !n.it.SeekGE(key) || !bytes.Equal(n.it.Key(), key) {
		return nil, firstErr(n.it.Error(), nil, ErrNotFound)
	}
	v, err := n.it.ValueAndErr()
	if err != nil {
		return nil, fmt.Errorf("read state key %x: %w", key, err)
	}
	return cloneValue(v), nil
}

// getBuffered asks the buffer, and has the cursor know the rest.
func (n *Near) getBuffered(b *writeBuffer, key []byte) (value []byte, known bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	v, deleted, known := b.get(key)
	switch {
	case deleted:
		return nil, true, ErrNotFound
	case known:
		return cloneValue(v), true, nil
	}
	return nil, false, n.refreshIter(b)
}

// Scan visits the keys in [lower, upper) in order until visit returns false. The bounds are of one
// family.
func (n *Near) Scan(lower, upper []byte, visit func(key, value []byte) bool) error {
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

// prepareScan copies what is to be laid over the cursor, both of one moment.
func (n *Near) prepareScan(b *writeBuffer, lower, upper []byte) ([]overlayRecord, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.copyRange(lower, upper), n.refreshIter(b)
}

// Close ends the cursor. The next read opens another one.
func (n *Near) Close() error {
	if n.it == nil {
		return nil
	}
	err := errors.Join(n.it.Error(), n.it.Close())
	n.it = nil
	return err
}
