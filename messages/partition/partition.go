// Package partition maps repositories to partitions. Nodes and clients must agree on the mapping,
// and it is part of the storage format, so it must never change.
package partition

import (
	"math/bits"

	"github.com/cespare/xxhash/v2"
)

// Hash returns the xxHash64 of a repository's name with the cluster's seed.
func Hash(seed uint64, repo []byte) uint64 {
	var d xxhash.Digest
	d.ResetWithSeed(seed)
	_, _ = d.Write(repo) // never fails
	return d.Sum64()
}

// HashString is Hash for a string.
func HashString(seed uint64, repo string) uint64 {
	var d xxhash.Digest
	d.ResetWithSeed(seed)
	_, _ = d.WriteString(repo) // never fails
	return d.Sum64()
}

// ForHash divides the hash space into n equal ranges, and returns the index of the range that contains
// hash. n must be positive.
func ForHash(hash uint64, n int) int {
	high, _ := bits.Mul64(hash, uint64(n))
	return int(high)
}
