// Package hashtable finds objects by the hash of their name.
//
// Where there are very many, whatever belongs to one of them is far from the processor,
// and each place that has to be looked at takes as long as a hundred steps of a program.
// A map looks at four, one after the other: its directory, the table, the group, and the
// name. A Table has the hashes side by side. Most that are not there cost one look, and
// who knows which one comes next can ask for it ahead.
package hashtable

import (
	"hash/maphash"
	"iter"
	"math/bits"

	"github.com/waystation/waystation/internal/prefetch"
)

var seed = maphash.MakeSeed()

// Hash is the hash of a name, another one in each process.
func Hash(name []byte) uint64 { return maphash.Bytes(seed, name) }

// HashString is Hash.
func HashString(name string) uint64 { return maphash.String(seed, name) }

// Table has objects by the hashes of their names. Whether a name is the right one, who
// uses it must see. An empty one is ready for use. Its methods must not be called at the
// same time. Now and then a Put takes as long as thousands: see Large.
//
// The hashes must be those of Hash, or as hard to foresee: whoever could choose names with
// the same one would have each look go through all of them.
type Table[T any] struct {
	slots []tableSlot[T] // a power of two of them, half of them free at least
	used  int
	shift int // what is left of a hash is its home
}

// tableSlot is free without a value.
type tableSlot[T any] struct {
	hash  uint64
	value *T
}

const minSlots = 8

// Len is how many values there are.
func (t *Table[T]) Len() int { return t.used }

// Find returns the value with this hash for which is answers true, or nil.
func (t *Table[T]) Find(hash uint64, matches func(*T) bool) *T {
	if t.used == 0 {
		return nil
	}
	for at := t.homeIndex(hash); t.slots[at].value != nil; at = t.nextIndex(at) {
		if s := &t.slots[at]; s.hash == hash && matches(s.value) {
			return s.value
		}
	}
	return nil
}

// Put adds a value. That there is none of its name yet, the caller has seen to.
func (t *Table[T]) Put(hash uint64, v *T) {
	if 2*(t.used+1) > len(t.slots) {
		t.grow()
	}
	t.used++
	t.insert(tableSlot[T]{hash, v})
}

func (t *Table[T]) insert(s tableSlot[T]) {
	at := t.homeIndex(s.hash)
	for t.slots[at].value != nil {
		at = t.nextIndex(at)
	}
	t.slots[at] = s
}

func (t *Table[T]) grow() {
	old := t.slots
	t.slots = make([]tableSlot[T], max(2*len(old), minSlots))
	t.shift = 64 - bits.TrailingZeros(uint(len(t.slots)))
	for _, s := range old {
		if s.value != nil {
			t.insert(s)
		}
	}
}

// Delete removes a value that was put there with this hash, and says whether it was there.
func (t *Table[T]) Delete(hash uint64, v *T) bool {
	if t.used == 0 {
		return false
	}
	gap := t.homeIndex(hash)
	for t.slots[gap].value != v {
		if t.slots[gap].value == nil {
			return false
		}
		gap = t.nextIndex(gap)
	}
	t.used--
	// Whoever had to go on past the gap moves up, so that it is found without it.
	for at := t.nextIndex(gap); t.slots[at].value != nil; at = t.nextIndex(at) {
		if past := at - t.homeIndex(t.slots[at].hash); past&(len(t.slots)-1) >= (at-gap)&(len(t.slots)-1) {
			t.slots[gap], gap = t.slots[at], at
		}
	}
	t.slots[gap] = tableSlot[T]{}
	return true
}

// All visits each value. The one at hand may be deleted; then one of the others may be left
// out, and none comes twice. Nothing may be put meanwhile.
func (t *Table[T]) All() iter.Seq[*T] {
	return func(yield func(*T) bool) {
		// From the end on, because who moves up into a gap comes from behind it.
		for at := len(t.slots) - 1; at >= 0; at-- {
			if v := t.slots[at].value; v != nil && !yield(v) {
				return
			}
		}
	}
}

// Prefetch has fetched from memory what Find looks at first.
func (t *Table[T]) Prefetch(hash uint64) {
	if t.used > 0 {
		prefetch.Object(&t.slots[t.homeIndex(hash)])
	}
}

// homeIndex is where a hash belongs, by its upper bits.
func (t *Table[T]) homeIndex(hash uint64) int { return int(hash >> t.shift) }

func (t *Table[T]) nextIndex(at int) int { return (at + 1) & (len(t.slots) - 1) }
