// Package hashtable finds objects by the hash of their name, with fewer CPU cache misses than a Go
// map. Open table.go first.
//
// With very many objects, each memory access of a lookup misses the CPU caches and takes as long as
// a hundred instructions. A map makes up to four dependent accesses: its directory, the table, the
// group and the key's bytes. A Table keeps hashes and pointers in one array, with linear probing. A
// lookup of a missing name usually takes one access, which the caller can prefetch, and Delete
// needs neither the name nor a new hash.
//
// Use it where values are added and deleted as often as they are found. With a million names,
// replacing a value takes about a third less CPU time than in a map, and a value takes 34 bytes
// instead of 56. Finding a name that is present is no faster, so a stable set is better off in a
// map.
package hashtable

import (
	"hash/maphash"
	"iter"
	"math/bits"

	"github.com/waystation/waystation/internal/prefetch"
)

var seed = maphash.MakeSeed()

// Hash returns the hash of a name. The seed differs in each process.
func Hash(name []byte) uint64 { return maphash.Bytes(seed, name) }

// HashString is Hash for a string.
func HashString(name string) uint64 { return maphash.String(seed, name) }

// Table stores pointers by the hashes of their names. It does not store the names: the caller
// compares them. The zero value is ready for use. A Table is not safe for concurrent use. A Put
// that grows the table moves all values; [Large] shortens that pause.
//
// The hashes must come from Hash or be equally unpredictable. A client that could choose colliding
// names would make every lookup visit all of them.
type Table[T any] struct {
	slots []tableSlot[T] // the length is a power of two, and at least half are free
	used  int
	shift int // hash >> shift is the home index
}

// tableSlot is free if value is nil.
type tableSlot[T any] struct {
	hash  uint64
	value *T
}

const minSlots = 8

// Len returns the number of values.
func (t *Table[T]) Len() int { return t.used }

// Find returns the value with this hash for which matches returns true, or nil.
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

// Put adds a value. The caller must ensure that no value has the same name.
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

// Delete removes a value that was added with this hash, and reports whether it was present.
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
	// Shift later values of the probe sequence back into the gap, so that no tombstone is needed.
	for at := t.nextIndex(gap); t.slots[at].value != nil; at = t.nextIndex(at) {
		if past := at - t.homeIndex(t.slots[at].hash); past&(len(t.slots)-1) >= (at-gap)&(len(t.slots)-1) {
			t.slots[gap], gap = t.slots[at], at
		}
	}
	t.slots[gap] = tableSlot[T]{}
	return true
}

// All visits each value. The loop may delete the current value, but another value may then be
// skipped. The loop must not call Put.
func (t *Table[T]) All() iter.Seq[*T] {
	return func(yield func(*T) bool) {
		// Iterate backwards, because Delete fills a gap from higher indexes.
		for at := len(t.slots) - 1; at >= 0; at-- {
			if v := t.slots[at].value; v != nil && !yield(v) {
				return
			}
		}
	}
}

// Prefetch prefetches the slot that Find reads first for this hash.
func (t *Table[T]) Prefetch(hash uint64) {
	if t.used > 0 {
		prefetch.Object(&t.slots[t.homeIndex(hash)])
	}
}

// homeIndex returns where probing for a hash starts. It uses the hash's upper bits.
func (t *Table[T]) homeIndex(hash uint64) int { return int(hash >> t.shift) }

func (t *Table[T]) nextIndex(at int) int { return (at + 1) & (len(t.slots) - 1) }
