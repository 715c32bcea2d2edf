package storage

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"sync"
)

// A keyFamily is the keys that share their first two bytes: all that one group has in the state.
type keyFamily uint16

// minBufferedKeyLen is the least length of a key that has a place in a buffer: the family, and the
// byte behind it, by which a scan finds what it may have to show.
const minBufferedKeyLen = 3

func familyOf(key []byte) keyFamily { return keyFamily(binary.BigEndian.Uint16(key)) }

// The bounds of a family's buffer, beyond which it is drained. A drain takes some milliseconds.
const (
	// maxBufferLiveRecords records are what a drain may have to write.
	maxBufferLiveRecords = 3072
	// maxBufferRecordsFactor is how many times as many records there may be with those that came and went in the
	// buffer. It is what lets records of packets stay until workers are done with them: then they never
	// reach the KV.
	maxBufferRecordsFactor = 4
	maxBufferBytes         = 1 << 20
	// maxTotalBufferBytes bounds all of them together, for nodes with many groups.
	maxTotalBufferBytes = 16 << 20
)

// writeBuffer holds what was committed of one family since it was last drained into the KV. The
// state has no log of its own, so that nothing is lost by keeping it here: a crash takes it, as
// it takes a memtable. What is written again and again — heads, positions, the applied index —
// reaches the memtable once a drain; what is written and deleted soon after never does; and the
// rest goes in by ascending keys, which costs the skiplist a fraction of its time.
//
// There are two tables, so that nobody waits for a drain who only commits or reads: what comes
// meanwhile goes into the other one.
type writeBuffer struct {
	family keyFamily
	seed   maphash.Seed // of both tables

	mu         sync.Mutex
	active     *bufferTable // gets what is committed
	draining   *bufferTable // on its way into the KV, and written to by nobody; else nil
	recycled   *bufferTable // what was past, for the next turn; or nil
	drainsDone uint64       // how many tables were past, and have arrived
	drainErr   error        // why the one that is past never will
	drainEnded sync.Cond
	kvVersion  uint64 // how often the KV got something of the family
}

func newWriteBuffer(f keyFamily) *writeBuffer {
	b := &writeBuffer{family: f, seed: maphash.MakeSeed(), active: &bufferTable{}}
	b.drainEnded.L = &b.mu
	return b
}

// startDrain has what was committed until now become past. The mutex is held, and nothing is past.
func (b *writeBuffer) startDrain() *bufferTable {
	b.draining, b.active, b.recycled = b.active, b.recycled, nil
	if b.active == nil {
		b.active = &bufferTable{}
	}
	return b.draining
}

// endDrain ends a turn. The mutex is held.
func (b *writeBuffer) endDrain(err error) {
	if err != nil {
		b.drainErr = err
	} else {
		b.draining.reset()
		b.draining, b.recycled = nil, b.draining
		b.drainsDone++
		b.kvVersion++
	}
	b.drainEnded.Broadcast()
}

// waitForDrain blocks until nothing is past. The mutex is held, and free while it waits.
func (b *writeBuffer) waitForDrain() error {
	for b.draining != nil && b.drainErr == nil {
		b.drainEnded.Wait()
	}
	return b.drainErr
}

// releaseMemory gives the memory of what is empty back.
func (b *writeBuffer) releaseMemory() {
	b.recycled = nil
	if len(b.active.records) == 0 {
		b.active = &bufferTable{}
	}
}

// get tells what the buffer knows of a key; the value is valid as long as the mutex is held.
func (b *writeBuffer) get(key []byte) (value []byte, deleted, known bool) {
	if len(b.active.records) == 0 && b.draining == nil {
		return nil, false, false
	}
	hash := maphash.Bytes(b.seed, key)
	value, deleted, known = b.active.get(key, hash)
	if !known && b.draining != nil {
		return b.draining.get(key, hash)
	}
	return value, deleted, known
}

// copyRange copies what the buffer has in [lower, upper), by ascending keys. The mutex is held.
func (b *writeBuffer) copyRange(lower, upper []byte) []overlayRecord {
	newer := b.active.copyRange(lower, upper)
	if b.draining == nil {
		return newer
	}
	older := b.draining.copyRange(lower, upper)
	if len(newer) == 0 || len(older) == 0 {
		return append(newer, older...)
	}
	all := make([]overlayRecord, 0, len(newer)+len(older))
	for _, f := range newer {
		for len(older) > 0 && bytes.Compare(older[0].key, f.key) < 0 {
			all, older = append(all, older[0]), older[1:]
		}
		if len(older) > 0 && bytes.Equal(older[0].key, f.key) {
			older = older[1:]
		}
		all = append(all, f)
	}
	return append(all, older...)
}

func (b *writeBuffer) getCopy(key []byte) (value []byte, known bool, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	v, deleted, known := b.get(key)
	switch {
	case deleted:
		return nil, true, ErrNotFound
	case known:
		return cloneValue(v), true, nil
	}
	return nil, false, nil
}
