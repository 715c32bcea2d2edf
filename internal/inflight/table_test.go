package inflight

import (
	"maps"
	"testing"
)

func TestSlots(t *testing.T) {
	var s Table[int]
	if _, ok := s.Take(0); ok {
		t.Fatal("took a value from an empty table")
	}
	// One answer is very late. All others arrive at once.
	for i := range 3 * maxRing {
		if o := s.Put(i); o != uint64(i) {
			t.Fatalf("ordinal %d, want %d", o, i)
		}
		if i == 5 {
			continue
		}
		if v, ok := s.Take(uint64(i)); !ok || v != i {
			t.Fatalf("took %d, %v, want %d", v, ok, i)
		}
	}
	if s.Len() != 1 || len(s.ring) > maxRing {
		t.Fatalf("%d left, ring of %d", s.Len(), len(s.ring))
	}
	if got := maps.Collect(s.All); !maps.Equal(got, map[uint64]int{5: 5}) {
		t.Fatalf("visited %v, want only the late value", got)
	}
	if v, ok := s.Take(5); !ok || v != 5 {
		t.Fatalf("the late value: %d, %v", v, ok)
	}
	if _, ok := s.Take(5); ok {
		t.Fatal("took the late value twice")
	}
	if _, ok := s.Take(s.tail); ok || s.Len() != 0 {
		t.Fatal("took a value that was never put")
	}
}

// The table overflows its ring, so the loop takes values from both the map and the ring.
func TestTakeWhileIterating(t *testing.T) {
	const n = maxRing + 100
	var s Table[uint64]
	for i := range uint64(n) {
		s.Put(i)
	}
	for parity := range uint64(2) {
		for o, v := range s.All {
			if o != v {
				t.Fatalf("value %d under ordinal %d", v, o)
			}
			if o%2 == parity {
				s.Take(o)
			}
		}
		if want := n / 2 * (1 - int(parity)); s.Len() != want {
			t.Fatalf("%d left, want %d", s.Len(), want)
		}
	}
	s.Reset()
	if o := s.Put(7); o != 0 || *s.Peek(0) != 7 || s.Peek(1) != nil {
		t.Errorf("after Reset: ordinal %d, value %d", o, *s.Peek(o))
	}
}
