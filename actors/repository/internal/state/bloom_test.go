package state

import (
	"fmt"
	"testing"
)

// A filter contains all its keys, however they were added, and has few false positives.
func TestBloom(t *testing.T) {
	hash := func(i int) uint64 { return HashKeySuffix(fmt.Append(nil, i)) }
	const n = 20_000
	grown := NewBloom(0)
	for i := range n / 2 {
		grown.Add(hash(i))
	}
	older := NewBloom(0)
	hashes := make([]uint64, 0, n/2)
	for i := n / 2; i < n; i++ {
		hashes = append(hashes, hash(i))
	}
	older.AddAll(hashes)
	grown.Merge(older)
	for i := range n {
		if !grown.mayContain(hash(i)) {
			t.Fatalf("%d is not in it", i)
		}
	}
	wrong := 0
	for i := n; i < 2*n; i++ {
		if grown.mayContain(hash(i)) {
			wrong++
		}
	}
	if wrong > n/50 {
		t.Errorf("%d of %d others are in it", wrong, n)
	}
}
