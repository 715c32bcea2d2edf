package state

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"github.com/waystation/waystation/internal/prefetch"
)

// recordCache holds the encoded records of repositories that were evicted from the repoCache. A
// record takes a fifth of the memory of a decoded repository, is not scanned by the garbage
// collector, and is found in a tenth of the time of a state read.
//
// A record is taken out when its repository enters the repoCache, where it may change, and is put
// back at the eviction. So the recordCache never returns an outdated record.
type recordCache []recordShard

// recordShard is a ring of pages. When it is full, it overwrites its oldest page.
type recordShard struct {
	locators *[shardLocators]slotLocator // a hash table with linear probing
	pages    [shardPages]*recordPage
	current  int // the page that is being filled
	used     int // bytes used in that page
	puts     uint
}

type recordPage [recordPageBytes]byte

// slotLocator holds the upper half of a hash, and in its lower half the slot's offset in slotUnits
// plus 1. 0 means empty.
type slotLocator uint64

// A slot is a header, the name and the record. The header has the hash (u64), the sizes of the
// slot, the name and the record (u16 each), and the tick of the last put (u16). A record size of 0
// means that the record was taken and the slot is reserved for its return.
const (
	slotUnit         = 16
	slotHeader       = 16
	slotReserve      = 32 // bytes by which a record can grow in place
	minSlotBytes     = 64
	typicalSlotBytes = 160     // most slots are no larger
	maxSlotBytes     = 1 << 10 // larger records are rare, and are read from the state
	recordPageBytes  = 16 << 10
	shardPages       = 28
	shardLocators    = 1 << 13 // more than the maximum number of slots
	putsPerTick      = 32      // a shard's clock counts puts
	recentTicks      = 8       // a put within this many ticks is recent
	ShardBytes       = shardPages*recordPageBytes + shardLocators*8
)

func newRecordCache(budget int) recordCache { return make(recordCache, budget/ShardBytes) }

// shard returns the shard for a hash, or nil if the cache has no shards.
func (s recordCache) shard(hash uint64) *recordShard {
	if len(s) == 0 {
		return nil
	}
	i, _ := bits.Mul64(hash, uint64(len(s)))
	return &s[i]
}

// peek returns a repository's record, or nil. The record is valid until the next put.
func (s recordCache) peek(hash uint64, id []byte) []byte {
	_, record := s.find(hash, id)
	return record
}

// take is like peek, and also removes the record. It reports whether the record was put recently.
func (s recordCache) take(hash uint64, id []byte) (record []byte, recently bool) {
	slot, record := s.find(hash, id)
	if record == nil {
		return nil, false
	}
	binary.LittleEndian.PutUint16(slot[12:], 0)
	return record, s.shard(hash).tick()-binary.LittleEndian.Uint16(slot[14:]) < recentTicks
}

// tick returns the shard's clock.
func (r *recordShard) tick() uint16 { return uint16(r.puts / putsPerTick) }

func (s recordCache) find(hash uint64, id []byte) (slot, record []byte) {
	r := s.shard(hash)
	if r == nil {
		return nil, nil
	}
	if slot = r.slot(hash); slot == nil {
		return nil, nil
	}
	name, record := splitSlot(slot)
	if !bytes.Equal(name, id) || len(record) == 0 {
		return nil, nil
	}
	return slot, record
}

// PrefetchLocator starts loading the hash table's element for a hash into the CPU cache.
func (s recordCache) PrefetchLocator(hash uint64) {
	if r := s.shard(hash); r != nil && r.locators != nil {
		prefetch.Object(&r.locators[homeIndex(locatorOf(hash, 0))])
	}
}

// PrefetchSlot starts loading the record for a hash into the CPU cache. Call it some time after PrefetchLocator.
func (s recordCache) PrefetchSlot(hash uint64) {
	if r := s.shard(hash); r != nil && r.locators != nil {
		if b := r.pageFromSlot(hash); b != nil {
			prefetch.Slice(b[:min(len(b), typicalSlotBytes)])
		}
	}
}

// put stores a record until its page is overwritten. It returns false if the record is too large or
// the cache has no shards.
func (s recordCache) put(hash uint64, id string, record []byte) bool {
	r := s.shard(hash)
	if r == nil {
		return false
	}
	r.puts++
	slot := r.slot(hash)
	if slot == nil || !slotFits(slot, id, record) {
		if slot != nil {
			r.remove(r.probe(hash))
		}
		size := (slotHeader + len(id) + len(record) + slotReserve + slotUnit - 1) / slotUnit * slotUnit
		if size > maxSlotBytes {
			return false
		}
		slot = r.allocate(hash, max(size, minSlotBytes))
		binary.LittleEndian.PutUint16(slot[10:], uint16(len(id)))
		copy(slot[slotHeader:], id)
	}
	binary.LittleEndian.PutUint16(slot[12:], uint16(len(record)))
	binary.LittleEndian.PutUint16(slot[14:], r.tick())
	copy(slot[slotHeader+len(id):], record)
	return true
}

// slotFits reports whether a slot belongs to the repository and is large enough for the record.
func slotFits(slot []byte, id string, record []byte) bool {
	name, _ := splitSlot(slot)
	return string(name) == id && slotHeader+len(id)+len(record) <= len(slot)
}

// allocate returns a new slot and points the hash's locator to it.
func (r *recordShard) allocate(hash uint64, size int) []byte {
	if r.locators == nil || r.used+size > recordPageBytes {
		r.nextPage()
	}
	slot := r.pages[r.current][r.used:][:size]
	binary.LittleEndian.PutUint64(slot, hash)
	binary.LittleEndian.PutUint16(slot[8:], uint16(size))
	r.locators[r.probe(hash)] = locatorOf(hash, r.current*recordPageBytes+r.used)
	r.used += size
	return slot
}

// nextPage switches to an empty page. It allocates one, or clears the oldest and removes its
// locators.
func (r *recordShard) nextPage() {
	r.used = 0
	if r.locators == nil {
		r.locators = new([shardLocators]slotLocator)
	} else {
		r.current = (r.current + 1) % shardPages
	}
	b := r.pages[r.current]
	if b == nil {
		r.pages[r.current] = new(recordPage)
		return
	}
	for off := 0; off < recordPageBytes; {
		size := int(binary.LittleEndian.Uint16(b[off+8:]))
		if size == 0 {
			break
		}
		hash := binary.LittleEndian.Uint64(b[off:])
		if at := r.probe(hash); r.locators[at] == locatorOf(hash, r.current*recordPageBytes+off) {
			r.remove(at)
		}
		off += size
	}
	clear(b[:])
}

// splitSlot returns a slot's name and record. The record is empty if it was taken.
func splitSlot(slot []byte) (name, record []byte) {
	end := slotHeader + int(binary.LittleEndian.Uint16(slot[10:]))
	return slot[slotHeader:end], slot[end:][:binary.LittleEndian.Uint16(slot[12:])]
}

func locatorOf(hash uint64, off int) slotLocator {
	return slotLocator(hash&^(1<<32-1) | uint64(off/slotUnit+1))
}

// homeIndex returns where probing for a locator starts. It avoids the top bits of the hash, which
// choose the shard.
func homeIndex(p slotLocator) int { return int(p >> 32 % shardLocators) }

// probe returns the index of the locator for a hash, or of the empty element where it belongs.
// Hashes with the same upper half share a locator.
func (r *recordShard) probe(hash uint64) int {
	want := locatorOf(hash, 0)
	at := homeIndex(want)
	for p := r.locators[at]; p != 0 && p>>32 != want>>32; p = r.locators[at] {
		at = (at + 1) % shardLocators
	}
	return at
}

// slot returns the slot that the hash's locator points to, or nil.
func (r *recordShard) slot(hash uint64) []byte {
	if r.locators == nil {
		return nil
	}
	b := r.pageFromSlot(hash)
	if b == nil {
		return nil
	}
	return b[:binary.LittleEndian.Uint16(b[8:])]
}

// pageFromSlot is like slot, but returns the whole rest of the page and does not read it.
func (r *recordShard) pageFromSlot(hash uint64) []byte {
	p := r.locators[r.probe(hash)]
	if p == 0 {
		return nil
	}
	off := int(p&(1<<32-1)-1) * slotUnit
	return r.pages[off/recordPageBytes][off%recordPageBytes:]
}

// remove deletes the locator at index gap, and shifts later locators of the probe sequence back to
// close the gap.
func (r *recordShard) remove(gap int) {
	const mask = shardLocators - 1
	for at := (gap + 1) & mask; r.locators[at] != 0; at = (at + 1) & mask {
		if (at-homeIndex(r.locators[at]))&mask >= (at-gap)&mask {
			r.locators[gap], gap = r.locators[at], at
		}
	}
	r.locators[gap] = 0
}
