package state

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
)

// The record cache returns the last record that was put, or none. It always has the record that was
// just put.
func TestShelf(t *testing.T) {
	const racks, names = 2, 16_000
	s := newRecordCache(racks * ShardBytes)
	rng := rand.New(rand.NewPCG(1, 2))
	last := map[string][]byte{} // nil: taken
	newest := ""
	for range 100_000 {
		id := fmt.Sprintf("repository-%d", rng.IntN(names))
		hash := HashKeySuffix([]byte(id)) &^ (1<<50 - 1) // many hashes collide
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
	s := newRecordCache(ShardBytes)
	const names = 500
	for round := range 50 {
		for i := range names {
			id := fmt.Sprint(i)
			hash := HashKeySuffix([]byte(id))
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
	s := newRecordCache(ShardBytes)
	s.put(1, "a", []byte("old"))
	s.put(1, "a", make([]byte, maxSlotBytes))
	if got, _ := s.take(1, []byte("a")); got != nil {
		t.Errorf("%q is there", got)
	}
	none := newRecordCache(ShardBytes - 1)
	none.put(1, "a", []byte("x"))
	if got, _ := none.take(1, []byte("a")); got != nil {
		t.Errorf("%q is there without room", got)
	}
}

// Only the oldest page is overwritten, also when records have moved to larger slots.
func TestRecordCacheKeepsTheNewestRecords(t *testing.T) {
	s := newRecordCache(2 * ShardBytes)
	name := func(i int) string {
		return fmt.Sprintf("a long name of a repository, which needs room in its slot: %d", i)
	}
	record := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 200+i%7*50) }
	hash := func(i int) uint64 { return HashKeySuffix([]byte(name(i))) }
	const puts, kept = 5000, 1000 // 1000 take about two thirds of the cache
	for i := range puts {
		s.put(hash(i+kept), name(i+kept), []byte("small"))
		s.put(hash(i), name(i), record(i))
		if old := i - kept; old >= 0 && !bytes.Equal(s.peek(hash(old), []byte(name(old))), record(old)) {
			t.Fatalf("record %d is lost or damaged after %d", old, i)
		}
	}
	found, locators := 0, 0
	for i := range puts + kept {
		if s.peek(hash(i), []byte(name(i))) != nil {
			found++
		}
	}
	for i := range s {
		for _, p := range s[i].locators {
			if p != 0 {
				locators++
			}
		}
	}
	testkit.Equal(t, "locators", locators, found)
}
