package storage

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"sync"
)

// A keyFamily is the first two bytes of a key. All keys of one raft group share it.
type keyFamily uint16

// minBufferedKeyLen is the shortest key that a write buffer accepts: the family, and a third byte
// that selects the chain that a scan searches.
const minBufferedKeyLen = 3

func familyOf(key []byte) keyFamily { return keyFamily(binary.BigEndian.Uint16(key)) }

// A write buffer is drained when it reaches one of these limits. A drain takes a few milliseconds.
const (
	// maxBufferLiveRecords limits the records that one drain writes.
	maxBufferLiveRecords = 3072
	// maxBufferRecordsFactor limits all records, including cancelled ones, as a multiple of the
	// limit on live records. This lets packet records stay in the buffer until workers have settled
	// them, so that they never reach the KV.
	maxBufferRecordsFactor = 4
	maxBufferBytes         = 1 << 20
	// maxTotalBufferBytes limits all buffers together, for nodes with many groups.
	maxTotalBufferBytes = 16 << 20
)

// writeBuffer holds the commits of one key family until they are drained into the KV. The state has
// no write-ahead log, so the buffer costs no durability: a crash loses it, like a memtable. It has
// three benefits:
//
//   - Keys that are written repeatedly (heads, producer positions, the applied index) reach the
//     memtable only once per drain.
//   - Keys that are created and soon deleted never reach it.
//   - All other keys are inserted in ascending order, which is much cheaper for the skiplist.
//
// There are two tables, so that commits and reads continue during a drain.
type writeBuffer struct {
	family keyFamily
	seed   maphash.Seed // shared by both tables

	mu         sync.Mutex
	active     *bufferTable // receives commits
	draining   *bufferTable // being written to the KV, and read-only; nil if no drain is running
	recycled   *bufferTable // the last drained table, kept for reuse; may be nil
	drainsDone uint64       // number of finished drains
	drainErr   error        // set if a drain failed; its table stays in draining
	drainEnded sync.Cond
	kvVersion  uint64 // incremented whenever the family changes in the KV
	watch      *Watch // usually nil
}

func newWriteBuffer(f keyFamily) *writeBuffer {
	b := &writeBuffer{family: f, seed: maphash.MakeSeed(), active: &bufferTable{}}
	b.drainEnded.L = &b.mu
	return b
}

// startDrain makes the active table the draining one, and returns it. The caller holds mu, and no
// drain is running.
func (b *writeBuffer) startDrain() *bufferTable {
	b.draining, b.active, b.recycled = b.active, b.recycled, nil
	if b.active == nil {
		b.active = &bufferTable{}
	}
	return b.draining
}

// endDrain records the result of a drain. The caller holds mu.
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

// waitForDrain blocks until no drain is running. The caller holds mu, which is released during the
// wait.
func (b *writeBuffer) waitForDrain() error {
	for b.draining != nil && b.drainErr == nil {
		b.drainEnded.Wait()
	}
	return b.drainErr
}

// releaseMemory drops the tables that are empty.
func (b *writeBuffer) releaseMemory() {
	b.recycled = nil
	if len(b.active.records) == 0 {
		b.active = &bufferTable{}
	}
}

// get looks up a key among the buffered writes, including those that are being written to the database. It returns a copy of the value, or
// ErrNotFound for a deleted key. known is false if the buffer does not have the key. The caller holds mu.
func (b *writeBuffer) get(key []byte) (value []byte, known bool, err error) {
	if len(b.active.records) == 0 && b.draining == nil {
		return nil, false, nil
	}
	hash := maphash.Bytes(b.seed, key)
	table := b.active
	r := table.find(key, hash)
	if r == nil && b.draining != nil {
		table = b.draining
		r = table.find(key, hash)
	}
	switch {
	case r == nil:
		return nil, false, nil
	case r.deleted():
		return nil, true, ErrNotFound
	}
	return cloneValue(table.valueOf(r)), true, nil
}

// copyRange copies the buffered records in [lower, upper), sorted by key. The caller holds mu.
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
	return b.get(key)
}
