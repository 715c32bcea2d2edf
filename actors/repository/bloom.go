package repository

import (
	"math/bits"

	"github.com/cespare/xxhash/v2"
)

// bloom is a filter over the ids of one bucket: blocked (one cache line an id,
// after Putze, Sanders and Singler 2007), growing by segments of twice the size.
// It only spares point reads; Apply decides the same without it.
type bloom struct {
	segments      []bloomSegment
	firstCapacity int // ids that the first segment is for
	keys          int
}

type bloomSegment struct {
	blocks []bloomBlock
	free   int
}

type bloomBlock [8]uint64

const (
	minSegmentKeys  = 1 << 12 // ids in the first segment, at least
	maxSegmentKeys  = 1 << 22 // more would take Apply some ms to make
	bloomBitsPerKey = 16      // per id: ~0.2 % false positives with six probes in a block of 512 bits
	bloomProbes     = 6
)

// newBloom makes a filter that has one segment for as many ids as are expected:
// each one more is another cache line to look at, for every id that comes.
func newBloom(expected int) *bloom {
	return &bloom{firstCapacity: min(max(expected, minSegmentKeys), maxSegmentKeys)}
}

// hashKeySuffix is over the end of an id's key: what follows the bucket.
func hashKeySuffix(tail []byte) uint64 { return xxhash.Sum64(tail) }

func newBloomSegment(ids int) bloomSegment {
	return bloomSegment{blocks: make([]bloomBlock, (ids*bloomBitsPerKey+511)/512), free: ids}
}

// add says whether the filter takes more memory than before.
func (f *bloom) add(h uint64) (grown bool) {
	n := len(f.segments)
	if n == 0 || f.segments[n-1].free == 0 {
		size := f.firstCapacity
		if n > 0 {
			size = min(max(2*len(f.segments[n-1].blocks)*512/bloomBitsPerKey, f.firstCapacity), maxSegmentKeys)
		}
		f.segments = append(f.segments, newBloomSegment(size))
		grown = true
		n++
	}
	f.segments[n-1].add(h)
	f.keys++
	return grown
}

// addAll adds ids as a segment of their own, in front.
func (f *bloom) addAll(hashes []uint64) {
	if len(hashes) == 0 {
		return
	}
	s := newBloomSegment(len(hashes))
	for _, h := range hashes {
		s.add(h)
	}
	f.segments = append([]bloomSegment{s}, f.segments...)
	f.keys += len(hashes)
}

// merge takes over the ids of another filter.
func (f *bloom) merge(other *bloom) {
	f.segments = append(other.segments, f.segments...) // the last one is still being filled
	f.keys += other.keys
}

func (f *bloom) bytes() (n int) {
	for i := range f.segments {
		n += len(f.segments[i].blocks) * 512 / 8
	}
	return n
}

func (f *bloom) mayContain(h uint64) bool {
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
