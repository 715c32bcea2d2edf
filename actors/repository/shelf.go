package repository

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"github.com/waystation/waystation/internal/prefetch"
)

// recordCache keeps the records of repositories that the cache has no room for, as the state has them: in a
// fifth of the memory, none of which the garbage collector looks at, and for a tenth of what a read of
// the state costs.
//
// A record is taken from the recordCache when its repository comes into the cache, where it changes, and
// put back when it leaves. So what the recordCache gives is never older than the state.
type recordCache []recordShard

// recordShard is a part of the shelf. It is filled to its end, and then begins anew with what was put there first.
type recordShard struct {
	locators *[shardLocators]slotLocator // by the hash of the repository's name, or in the next free one behind
	pages    [shardPages]*recordPage
	current  int // which one is being filled
	used     int // bytes of it
	puts     uint
}

type recordPage [recordPageBytes]byte

// slotLocator is where a slot begins, in units, behind half of the hash; 0 is none.
type slotLocator uint64

// A slot has the hash, the sizes of the slot, of the name and of the record, when that was put there, and then both.
// Without a record it is kept free for the one that was taken.
const (
	slotUnit         = 16
	slotHeader       = 16
	slotReserve      = 32      // bytes by which a record may grow where it is
	minSlotBytes     = 64      // bytes
	typicalSlotBytes = 160     // that most have at most
	maxSlotBytes     = 1 << 10 // larger ones are few, and read from the state
	recordPageBytes  = 16 << 10
	shardPages       = 28
	shardLocators    = 1 << 13 // more than there can be slots
	putsPerTick      = 32      // are a rack's unit of time
	recentTicks      = 8       // so many of them are a moment ago
	shardBytes       = shardPages*recordPageBytes + shardLocators*8
)

func newRecordCache(budget int) recordCache { return make(recordCache, budget/shardBytes) }

// shard is where a hash belongs; nil without any.
func (s recordCache) shard(hash uint64) *recordShard {
	if len(s) == 0 {
		return nil
	}
	i, _ := bits.Mul64(hash, uint64(len(s)))
	return &s[i]
}

// peek returns a repository's record, which is valid until the next put, or nil.
func (s recordCache) peek(hash uint64, id []byte) []byte {
	_, record := s.find(hash, id)
	return record
}

// take is look for a repository that comes into the cache. It says as well whether that was there lately.
func (s recordCache) take(hash uint64, id []byte) (record []byte, recently bool) {
	slot, record := s.find(hash, id)
	if record == nil {
		return nil, false
	}
	binary.LittleEndian.PutUint16(slot[12:], 0)
	return record, s.shard(hash).tick()-binary.LittleEndian.Uint16(slot[14:]) < recentTicks
}

// tick goes on with what is put.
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

// prefetchLocator has fetched from memory where the place for a hash is.
func (s recordCache) prefetchLocator(hash uint64) {
	if r := s.shard(hash); r != nil && r.locators != nil {
		prefetch.Object(&r.locators[homeIndex(locatorOf(hash, 0))])
	}
}

// prefetchSlot has fetched what lies there, once the place is at hand.
func (s recordCache) prefetchSlot(hash uint64) {
	if r := s.shard(hash); r != nil && r.locators != nil {
		if b := r.pageFromSlot(hash); b != nil {
			prefetch.Slice(b[:min(len(b), typicalSlotBytes)])
		}
	}
}

// put keeps a record until its rack is full of newer ones. It answers false if that is too large.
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

// slotFits says that a slot is the repository's, and large enough.
func slotFits(slot []byte, id string, record []byte) bool {
	name, _ := splitSlot(slot)
	return string(name) == id && slotHeader+len(id)+len(record) <= len(slot)
}

// allocate makes a slot.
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

// nextPage goes on with an empty board: a new one, or the one that was filled first.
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

// splitSlot returns a slot's name, and its record if it has one.
func splitSlot(slot []byte) (name, record []byte) {
	end := slotHeader + int(binary.LittleEndian.Uint16(slot[10:]))
	return slot[slotHeader:end], slot[end:][:binary.LittleEndian.Uint16(slot[12:])]
}

func locatorOf(hash uint64, off int) slotLocator {
	return slotLocator(hash&^(1<<32-1) | uint64(off/slotUnit+1))
}

// homeIndex is where a place belongs. The upmost bits of the hash have chosen the rack.
func homeIndex(p slotLocator) int { return int(p >> 32 % shardLocators) }

// probe is where the place for a hash is, or would be. Hashes that agree in their upper half share it.
func (r *recordShard) probe(hash uint64) int {
	want := locatorOf(hash, 0)
	at := homeIndex(want)
	for p := r.locators[at]; p != 0 && p>>32 != want>>32; p = r.locators[at] {
		at = (at + 1) % shardLocators
	}
	return at
}

// slot is what lies at the place for a hash, or nil.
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

// pageFromSlot is slot with what lies behind it on its board.
func (r *recordShard) pageFromSlot(hash uint64) []byte {
	p := r.locators[r.probe(hash)]
	if p == 0 {
		return nil
	}
	off := int(p&(1<<32-1)-1) * slotUnit
	return r.pages[off/recordPageBytes][off%recordPageBytes:]
}

// remove closes the gap that a place leaves: whoever had to go on past it moves up.
func (r *recordShard) remove(gap int) {
	const mask = shardLocators - 1
	for at := (gap + 1) & mask; r.locators[at] != 0; at = (at + 1) & mask {
		if (at-homeIndex(r.locators[at]))&mask >= (at-gap)&mask {
			r.locators[gap], gap = r.locators[at], at
		}
	}
	r.locators[gap] = 0
}
