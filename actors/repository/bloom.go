package repository

import (
	"bytes"
	"math/bits"

	"github.com/cespare/xxhash/v2"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/storage"
)

// bloom is a blocked Bloom filter (one cache line per key, after Putze, Sanders and Singler 2007).
// It grows by adding a segment of twice the size. It only saves point reads: Apply decides the same
// without it.
type bloom struct {
	segments      []bloomSegment
	firstCapacity int // keys in the first segment
	keys          int
}

type bloomSegment struct {
	blocks []bloomBlock
	free   int
}

type bloomBlock [8]uint64

const (
	minSegmentKeys  = 1 << 12
	maxSegmentKeys  = 1 << 22 // allocating more would stall Apply for milliseconds
	bloomBitsPerKey = 16      // ~0.2 % false positives with six probes in a block of 512 bits
	bloomProbes     = 6
)

// newBloom returns a filter whose first segment fits the expected number of keys. Each additional
// segment costs every lookup one more cache line.
func newBloom(expected int) *bloom {
	return &bloom{firstCapacity: min(max(expected, minSegmentKeys), maxSegmentKeys)}
}

// hashKeySuffix hashes the end of a key. The suffix starts at record.IDHashOffset in an id's key, and at
// record.RepoHashOffset in a repository's key.
func hashKeySuffix(tail []byte) uint64 { return xxhash.Sum64(tail) }

func newBloomSegment(ids int) bloomSegment {
	return bloomSegment{blocks: make([]bloomBlock, (ids*bloomBitsPerKey+511)/512), free: ids}
}

// add inserts a hash and reports whether the filter allocated a new segment.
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

// addAll inserts the hashes as a separate, first segment.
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

// merge takes over the segments of another filter.
func (f *bloom) merge(other *bloom) {
	f.segments = append(other.segments, f.segments...) // f's last segment stays last: it is still being filled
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

// keyFilter rules out keys that are certainly not in one part of the state. It only saves reads:
// Apply decides the same without it.
type keyFilter struct {
	bloom    *bloom // the keys that this process added or loaded; nil: dropped to save memory
	complete bool   // bloom has all keys; otherwise any key may exist
}

// mayContain reports whether the key may exist, so that the state must be read.
func (s *keyFilter) mayContain(hash uint64) bool { return !s.complete || s.bloom.mayContain(hash) }

func (s *keyFilter) bytes() int {
	if s.bloom == nil {
		return 0
	}
	return s.bloom.bytes()
}

// repoFilterCapacity is the initial capacity of the repository filter, which takes 128 KiB. It is
// large because a lookup of a new repository probes every segment.
const repoFilterCapacity = 1 << 16

// initRepoFilter creates the filter of the repositories that have a record. With very many
// repositories most packets are for a new one, and without the filter the search for its missing
// record is their largest cost.
func (m *Machine) initRepoFilter() error {
	m.repoFilter = keyFilter{bloom: newBloom(repoFilterCapacity), complete: true}
	prefix := bytes.Clone(m.keys.Table(record.TableRepo))
	return m.state.Scan(prefix, storage.PrefixEnd(prefix), func(_, _ []byte) bool { m.repoFilter.complete = false; return false })
}

// addToRepoFilter notes that a repository has a record. The filter keeps deleted repositories.
func (m *Machine) addToRepoFilter(hash uint64) {
	if f := m.repoFilter.bloom; f != nil && f.add(hash) {
		m.limitFilterMemory()
	}
}
