package repository

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
)

// The record cache returns the last record that was put, or none. It always has the record that was
// just put.
func TestShelf(t *testing.T) {
	const racks, names = 2, 16_000
	s := newRecordCache(racks * shardBytes)
	rng := rand.New(rand.NewPCG(1, 2))
	last := map[string][]byte{} // nil: taken
	newest := ""
	for range 300_000 {
		id := fmt.Sprintf("repository-%d", rng.IntN(names))
		hash := hashKeySuffix([]byte(id)) &^ (1<<50 - 1) // many hashes collide
		if rng.IntN(3) > 0 {
			record := bytes.Repeat([]byte{byte(rng.Uint32())}, 1+rng.IntN(60))
			s.put(hash, id, record)
			last[id], newest = record, id
			continue
		}
		seen := bytes.Clone(s.peek(hash, []byte(id)))
		got, _ := s.take(hash, []byte(id))
		if !bytes.Equal(got, seen) || (got != nil || id == newest) && !bytes.Equal(got, last[id]) {
			t.Fatalf("%s: got %x, want %x", id, got, last[id])
		}
		last[id] = nil
	}
	for i := range s {
		placed := 0
		for _, p := range s[i].locators {
			if p != 0 {
				placed++
			}
		}
		if s[i].pages[shardPages-1] == nil || placed == 0 || placed > shardPages*recordPageBytes/minSlotBytes {
			t.Errorf("rack %d is not full, or has %d places", i, placed)
		}
	}
}

// While there is room, a record stays cached however often it is taken and put back, and as it
// grows.
func TestShelfKeepsAll(t *testing.T) {
	s := newRecordCache(shardBytes)
	const names = 500
	for round := range 50 {
		for i := range names {
			id := fmt.Sprint(i)
			hash := hashKeySuffix([]byte(id))
			if got, _ := s.take(hash, []byte(id)); round > 0 && len(got) != 20+round/10 && len(got) != 20+(round-1)/10 {
				t.Fatalf("round %d: %s has %d bytes", round, id, len(got))
			}
			if got, _ := s.take(hash, []byte(id)); got != nil {
				t.Fatalf("round %d: %s was taken twice", round, id)
			}
			s.put(hash, id, make([]byte, 20+round/10))
		}
	}
}

// A put that fails, because the record is too large or the cache has no room, leaves no outdated
// record.
func TestShelfTooLarge(t *testing.T) {
	s := newRecordCache(shardBytes)
	s.put(1, "a", []byte("old"))
	s.put(1, "a", make([]byte, maxSlotBytes))
	if got, _ := s.take(1, []byte("a")); got != nil {
		t.Errorf("%q is there", got)
	}
	none := newRecordCache(shardBytes - 1)
	none.put(1, "a", []byte("x"))
	if got, _ := none.take(1, []byte("a")); got != nil {
		t.Errorf("%q is there without room", got)
	}
}
