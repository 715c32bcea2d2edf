package state

import (
	"math/bits"

	"github.com/cespare/xxhash/v2"
)

// Bloom is a blocked Bloom filter, which uses one cache line per key (Putze, Sanders and Singler 2007). It grows by
// adding a segment of twice the size. It only avoids reads, and never changes a decision of Apply.
type Bloom struct {
	segments      []bloomSegment
	firstCapacity int // keys in the first segment
	Keys          int
}

type bloomSegment struct {
	blocks []bloomBlock
	free   int
}

type bloomBlock [8]uint64

const (
	MinSegmentKeys  = 1 << 12
	maxSegmentKeys  = 1 << 22 // allocating more would stall Apply for milliseconds
	BloomBitsPerKey = 16      // ~0.2 % false positives with six probes in a block of 512 bits
	bloomProbes     = 6
)

// NewBloom returns a filter whose first segment fits the expected number of keys. Each additional
// segment costs every lookup one more cache line.
func NewBloom(expected int) *Bloom {
	return &Bloom{firstCapacity: min(max(expected, MinSegmentKeys), maxSegmentKeys)}
}

// HashKeySuffix hashes the end of a key for a Bloom filter. Pass the part from record.IDHashOffset or record.RepoHashOffset on.
func HashKeySuffix(tail []byte) uint64 { return xxhash.Sum64(tail) }

func newBloomSegment(ids int) bloomSegment {
	return bloomSegment{blocks: make([]bloomBlock, (ids*BloomBitsPerKey+511)/512), free: ids}
}

// Add inserts a hash and reports whether the filter allocated a new segment.
func (f *Bloom) Add(h uint64) (grown bool) {
	n := len(f.segments)
	if n == 0 || f.segments[n-1].free == 0 {
		size := f.firstCapacity
		if n > 0 {
			size = min(max(2*len(f.segments[n-1].blocks)*512/BloomBitsPerKey, f.firstCapacity), maxSegmentKeys)
		}
		f.segments = append(f.segments, newBloomSegment(size))
		grown = true
		n++
	}
	f.segments[n-1].add(h)
	f.Keys++
	return grown
}

// AddAll inserts the hashes as a separate, first segment.
func (f *Bloom) AddAll(hashes []uint64) {
	if len(hashes) == 0 {
		return
	}
	s := newBloomSegment(len(hashes))
	for _, h := range hashes {
		s.add(h)
	}
	f.segments = append([]bloomSegment{s}, f.segments...)
	f.Keys += len(hashes)
}

// Merge takes over the segments of another filter.
func (f *Bloom) Merge(other *Bloom) {
	f.segments = append(other.segments, f.segments...) // f's last segment stays last: it is still being filled
	f.Keys += other.Keys
}

func (f *Bloom) Bytes() (n int) {
	for i := range f.segments {
		n += len(f.segments[i].blocks) * 512 / 8
	}
	return n
}

func (f *Bloom) mayContain(h uint64) bool {
	for i := range f.segments {
		if f.segments[i].mayContain(h) {
			return true
		}
	}
	return false
}

func (s *bloomSegment) block(h uint64) *bloomBlock {
	hi, _ := bits.Mul64(h, uint64(len(s.blocks)))
	return &s.blocks[hi]
}

func (s *bloomSegment) add(h uint64) {
	s.free--
	b := s.block(h)
	for range bloomProbes {
		h = h*0x9e3779b97f4a7c15 + 1
		bit := h >> 55
		b[bit>>6] |= 1 << (bit & 63)
	}
}

func (s *bloomSegment) mayContain(h uint64) bool {
	b := s.block(h)
	for range bloomProbes {
		h = h*0x9e3779b97f4a7c15 + 1
		bit := h >> 55
		if b[bit>>6]&(1<<(bit&63)) == 0 {
			return false
		}
	}
	return true
}

// RepoFilterCapacity is the initial capacity of the repository filter, which takes 128 KiB. It is
// large because a lookup of a new repository probes every segment.
const RepoFilterCapacity = 1 << 16

// KeyFilter detects keys that are certainly absent from one part of the state. It only avoids reads, and never
// changes a decision of Apply.
type KeyFilter struct {
	Bloom    *Bloom // the keys that this process added or loaded; nil: dropped to save memory
	Complete bool   // true if Bloom contains all keys; otherwise any key may exist
	Deleted  int    // how many of Bloom's keys were deleted since
}

// minStaleKeys is the number of deleted keys below which a filter is not worth loading again.
const minStaleKeys = 1 << 15

// IsStale reports whether the filter should be loaded again, because most of its keys were deleted.
func (s *KeyFilter) IsStale() bool {
	return s.Complete && s.Deleted >= minStaleKeys && s.Deleted > s.Bloom.Keys/2
}

// MayContain reports whether the key may exist, so that the state must be read.
func (s *KeyFilter) MayContain(hash uint64) bool { return !s.Complete || s.Bloom.mayContain(hash) }

func (s *KeyFilter) Bytes() int {
	if s.Bloom == nil {
		return 0
	}
	return s.Bloom.Bytes()
}

// LimitFilterMemory drops filters until the remaining filters fit into MaxFilterBytes. First it drops the repository
// filter, if this filter uses more than half of the limit. Then it drops the id filters, oldest first. Keys without a
// filter are looked up in the state.
func (st *Partition) LimitFilterMemory() {
	if st.RepoFilter.Bytes() > st.MaxFilterBytes/2 {
		st.RepoFilter = KeyFilter{}
	}
	sum := st.RepoFilter.Bytes()
	for _, b := range st.AllBuckets() {
		if sum += b.Bytes(); sum > st.MaxFilterBytes {
			b.KeyFilter = KeyFilter{}
		}
	}
}
