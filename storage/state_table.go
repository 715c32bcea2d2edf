package storage

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/waystation/waystation/internal/prefetch"
)

// bufferedRecord is the newest write of a key. The key and the value lie in the arena; a value may be
// followed by room that an earlier, longer one had.
type bufferedRecord struct {
	hash       uint64
	key, value uint32
	keyLen     uint32
	valueLen   uint32
	valueCap   uint32
	next       int32 // of the same chain: the place plus one
	state      recordState
}

type recordState uint8

const (
	recordSet       recordState = iota
	recordNew                   // set, and the KV has no such key
	recordDeleted               // the KV may have the key
	recordCancelled             // neither here nor in the KV
)

// bufferTable is a hash bufferTable of the newest writes of keys, in the order in which they came. Who calls sees to it
// that nobody reads while it is written to.
type bufferTable struct {
	records   []bufferedRecord
	slots     []int32 // hash table over records: the place plus one
	chains    [256]int32
	arena     []byte
	cancelled int // records that were new and are deleted
}

func (t *bufferTable) keyOf(r *bufferedRecord) []byte   { return t.arena[r.key : r.key+r.keyLen] }
func (t *bufferTable) valueOf(r *bufferedRecord) []byte { return t.arena[r.value : r.value+r.valueLen] }

func (t *bufferTable) appendToArena(p []byte) uint32 {
	at := uint32(len(t.arena))
	t.arena = append(t.arena, p...)
	return at
}

// find returns the record of a key, or nil.
func (t *bufferTable) find(key []byte, hash uint64) *bufferedRecord {
	if len(t.slots) == 0 {
		return nil
	}
	mask := uint64(len(t.slots) - 1)
	for at := hash & mask; t.slots[at] != 0; at = (at + 1) & mask {
		if r := &t.records[t.slots[at]-1]; r.hash == hash && bytes.Equal(t.keyOf(r), key) {
			return r
		}
	}
	return nil
}

func (t *bufferTable) add(key []byte, hash uint64) *bufferedRecord {
	if 2*len(t.records) >= len(t.slots) {
		t.grow()
	}
	chain := &t.chains[key[minBufferedKeyLen-1]]
	t.records = append(t.records, bufferedRecord{hash: hash, key: t.appendToArena(key), keyLen: uint32(len(key)), next: *chain})
	*chain = int32(len(t.records))
	t.insertSlot(hash, *chain)
	return &t.records[len(t.records)-1]
}

func (t *bufferTable) insertSlot(hash uint64, n int32) {
	mask := uint64(len(t.slots) - 1)
	at := hash & mask
	for t.slots[at] != 0 {
		at = (at + 1) & mask
	}
	t.slots[at] = n
}

func (t *bufferTable) grow() {
	t.slots = make([]int32, max(64, 2*len(t.slots)))
	for i := range t.records {
		t.insertSlot(t.records[i].hash, int32(i+1))
	}
}

// homeSlot is where the search for a key begins; the table is not empty.
func (t *bufferTable) homeSlot(hash uint64) *int32 { return &t.slots[hash&uint64(len(t.slots)-1)] }

// prefetch has fetched from memory what write needs for those behind writes[at], the more of it the nearer they are.
func (t *bufferTable) prefetch(writes []batchWrite, at int) {
	if len(t.slots) == 0 {
		return
	}
	if next := at + 12; next < len(writes) {
		prefetch.Object(t.homeSlot(writes[next].hash))
	}
	if next := at + 8; next < len(writes) {
		if n := *t.homeSlot(writes[next].hash); n != 0 {
			prefetch.Object(&t.records[n-1])
		}
	}
	if next := at + 4; next < len(writes) {
		if n := *t.homeSlot(writes[next].hash); n != 0 {
			prefetch.Slice(t.keyOf(&t.records[n-1]))
		}
	}
}

// write takes a write in. hash is the key's, under the buffer's seed.
func (t *bufferTable) write(kind writeKind, key, value []byte, hash uint64) {
	r := t.find(key, hash)
	known := r != nil
	if !known {
		r = t.add(key, hash)
	}
	if r.state == recordCancelled && known {
		t.cancelled--
	}
	switch {
	case kind == writeDelete:
		r.valueLen = 0
		if known && (r.state == recordNew || r.state == recordCancelled) {
			r.state = recordCancelled
			t.cancelled++
			return
		}
		r.state = recordDeleted
		return
	case known && (r.state == recordNew || r.state == recordCancelled), !known && kind == writeNew:
		r.state = recordNew
	default:
		r.state = recordSet
	}
	if n := uint32(len(value)); n > r.valueCap {
		r.value, r.valueCap = t.appendToArena(value), n
	} else {
		copy(t.arena[r.value:], value)
	}
	r.valueLen = uint32(len(value))
}

// get tells what the table knows of a key; the value is valid until the next write.
func (t *bufferTable) get(key []byte, hash uint64) (value []byte, deleted, known bool) {
	r := t.find(key, hash)
	switch {
	case r == nil:
		return nil, false, false
	case r.state == recordDeleted, r.state == recordCancelled:
		return nil, true, true
	}
	return t.valueOf(r), false, true
}

// liveRecords is the number of records that a drain would write.
func (t *bufferTable) liveRecords() int { return len(t.records) - t.cancelled }

// full says that it is time to drain a table that may have so many live records.
func (t *bufferTable) full(live int) bool {
	return t.liveRecords() >= live || len(t.records) >= maxBufferRecordsFactor*live || len(t.arena) >= maxBufferBytes
}

// yieldRecords is after how many records commit yields: the scheduler would have it go on for ten
// milliseconds.
const yieldRecords = 64

// commit brings all of it into the KV as one batch. It may be read meanwhile.
func (t *bufferTable) commit(kv KV, yield func()) error {
	if t.liveRecords() == 0 {
		return nil
	}
	order := t.sorted(func(r *bufferedRecord) bool { return r.state != recordCancelled })
	batch := kv.NewBatch(len(t.arena) + 16*len(order))
	for i := range order {
		if i%yieldRecords == 0 {
			yield()
		}
		r := &t.records[order[i].record]
		if r.state == recordDeleted {
			batch.Delete(t.keyOf(r))
			continue
		}
		k, v := batch.Set(int(r.keyLen), int(r.valueLen))
		copy(k, t.keyOf(r))
		copy(v, t.valueOf(r))
	}
	return batch.Commit(false)
}

// reset forgets all of it, and keeps the memory.
func (t *bufferTable) reset() {
	clear(t.slots)
	clear(t.chains[:])
	t.records, t.arena, t.cancelled = t.records[:0], t.arena[:0], 0
}

// sortItem is a record on its way into the order of the keys.
type sortItem struct {
	keyPrefix uint64 // of the key, where it begins to differ from the others
	record    int32
}

// sorted lists the records that keep accepts by ascending keys.
func (t *bufferTable) sorted(keep func(*bufferedRecord) bool) []sortItem {
	list := make([]sortItem, 0, len(t.records))
	for chain := range t.chains {
		list = t.appendChain(byte(chain), list, keep)
	}
	return list
}

// appendChain appends the records of one appendChain that keep accepts, by ascending keys.
func (t *bufferTable) appendChain(chain byte, list []sortItem, keep func(*bufferedRecord) bool) []sortItem {
	from := len(list)
	for i := t.chains[chain]; i != 0; i = t.records[i-1].next {
		if keep(&t.records[i-1]) {
			list = append(list, sortItem{record: i - 1})
		}
	}
	t.sort(list[from:])
	return list
}

// sort compares the eight bytes behind what all keys have in common, which decide nearly always: the names
// of repositories tend to begin alike.
func (t *bufferTable) sort(list []sortItem) {
	if len(list) < 2 {
		return
	}
	common := t.keyOf(&t.records[list[0].record])
	for _, o := range list[1:] {
		common = common[:commonPrefix(common, t.keyOf(&t.records[o.record]))]
	}
	for i := range list {
		var head [8]byte
		copy(head[:], t.keyOf(&t.records[list[i].record])[len(common):])
		list[i].keyPrefix = binary.BigEndian.Uint64(head[:])
	}
	slices.SortFunc(list, func(x, y sortItem) int {
		switch {
		case x.keyPrefix < y.keyPrefix:
			return -1
		case x.keyPrefix > y.keyPrefix:
			return 1
		}
		return bytes.Compare(t.keyOf(&t.records[x.record]), t.keyOf(&t.records[y.record]))
	})
}

// commonPrefix is how many bytes a and b have in common at their beginning.
func commonPrefix(a, b []byte) int {
	n := min(len(a), len(b))
	if bytes.Equal(a[:n], b[:n]) {
		return n
	}
	for i := range n {
		if a[i] != b[i] {
			return i
		}
	}
	return n
}

// overlayRecord is a record that a scan lays over what the KV has.
type overlayRecord struct {
	key, value []byte
	deleted    bool
}

// copyRange copies what the table has in [lower, upper), by ascending keys.
func (t *bufferTable) copyRange(lower, upper []byte) []overlayRecord {
	inside := func(r *bufferedRecord) bool {
		k := t.keyOf(r)
		return bytes.Compare(k, lower) >= 0 && (upper == nil || bytes.Compare(k, upper) < 0)
	}
	var list []sortItem
	if chain, one := singleChain(lower, upper); one {
		list = t.appendChain(chain, nil, inside)
	} else {
		list = t.sorted(inside)
	}
	if len(list) == 0 {
		return nil
	}
	return t.copyRecords(list)
}

func (t *bufferTable) copyRecords(list []sortItem) []overlayRecord {
	size := 0
	for _, o := range list {
		size += int(t.records[o.record].keyLen + t.records[o.record].valueLen)
	}
	memory := make([]byte, 0, size)
	keep := func(p []byte) []byte {
		memory = append(memory, p...)
		return memory[len(memory)-len(p) : len(memory) : len(memory)]
	}
	out := make([]overlayRecord, len(list))
	for i, o := range list {
		r := &t.records[o.record]
		deleted := r.state == recordDeleted || r.state == recordCancelled
		out[i] = overlayRecord{key: keep(t.keyOf(r)), value: keep(t.valueOf(r)), deleted: deleted}
	}
	return out
}

// singleChain tells whether all keys of [lower, upper) agree in their third byte too.
func singleChain(lower, upper []byte) (chain byte, one bool) {
	if len(lower) < minBufferedKeyLen || len(upper) < minBufferedKeyLen {
		return 0, false
	}
	last := upper[minBufferedKeyLen-1]
	if len(upper) == minBufferedKeyLen {
		last-- // what begins with the bound's own byte lies beyond
	}
	one = bytes.Equal(lower[:minBufferedKeyLen-1], upper[:minBufferedKeyLen-1]) && lower[minBufferedKeyLen-1] == last
	return lower[minBufferedKeyLen-1], one
}
