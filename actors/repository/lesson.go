package repository

import (
	"bytes"
	"encoding/binary"
)

// Lesson reads, beside the machine, which ids a bucket had before this process, or which
// repositories there were: filters are not kept on disk, and without one each id that comes, and
// each repository, costs a read. It is taken from a machine, read to its end while that goes on, and
// given back to it. What the machine gets meanwhile is in its filter already.
type Lesson struct {
	machine     *Machine
	bucket      uint32
	forRepos    bool // of repositories, not of a bucket's ids
	next, upper []byte
	hashOffset  int // where in a key that begins which is hashed
	hashes      []uint64
	filter      *bloom
	maxKeys     int  // keys that there is memory for
	tooMany     bool // there are more
}

// loaderSegmentKeys is how many ids one segment of a filter has: their hashes are kept until it is made.
const loaderSegmentKeys = 1 << 20

// Lesson begins with the repositories, which are soon read, and goes on with the newest bucket whose
// ids the filter does not have; nil: the filters have all, or there is no memory for more.
func (m *Machine) Lesson() *Lesson {
	if l := m.repoFilterLoader(); l != nil {
		return l
	}
	left := m.maxFilterBytes - m.repoFilter.bytes()
	for i := len(m.buckets) - 1; i >= 0; i-- {
		b := &m.buckets[i]
		if b.bloom == nil {
			continue
		}
		left -= b.bytes()
		if !b.complete {
			return &Lesson{
				machine: m, bucket: b.id, hashOffset: idHashOffset, filter: newBloom(0), maxKeys: max(left, 0) * 8 / bloomBitsPerKey,
				next: cloneKey(m.keyIDBucket(b.id)), upper: cloneKey(m.keyIDBucket(b.id + 1)),
			}
		}
	}
	return nil
}

// Read goes on with at most limit keys, and says whether there are more to read. r is the machine's
// state, as it is now or was since the lesson began.
func (l *Lesson) Read(r Reader, limit int) (more bool, err error) {
	n := 0
	err = r.Scan(l.next, l.upper, func(k, _ []byte) bool {
		if l.filter.keys+len(l.hashes) == l.maxKeys {
			l.tooMany = true
			return false
		}
		if n == limit {
			l.next, more = bytes.Clone(k), true
			return false
		}
		n++
		l.hashes = append(l.hashes, hashKeySuffix(k[l.hashOffset:]))
		if len(l.hashes) == loaderSegmentKeys {
			l.filter.addAll(l.hashes)
			l.hashes = l.hashes[:0]
		}
		return true
	})
	switch {
	case err != nil || more:
	case l.tooMany:
		l.filter, l.hashes = newBloom(0), nil
	default: // here and not in Learn, for which Apply waits
		l.filter.addAll(l.hashes)
		l.hashes = nil
	}
	return more, err
}

// IDs is how many ids there are to learn, once the lesson was read to its end; repositories are none.
func (l *Lesson) IDs() int {
	if l.forRepos {
		return 0
	}
	return l.filter.keys
}

// Learn takes a lesson that was read to its end; one of another machine's is ignored.
func (m *Machine) Learn(l *Lesson) {
	if l.machine != m {
		return
	}
	b := m.filterFor(l)
	switch {
	case b == nil || b.bloom == nil || b.complete:
	case l.tooMany:
		b.bloom = nil
	default:
		b.bloom.merge(l.filter)
		b.complete = true
	}
	m.limitFilterMemory()
}

// filterFor is what a lesson is for; nil: it is gone.
func (m *Machine) filterFor(l *Lesson) *keyFilter {
	if l.forRepos {
		return &m.repoFilter
	}
	for i := range m.buckets {
		if m.buckets[i].id == l.bucket {
			return &m.buckets[i].keyFilter
		}
	}
	return nil
}

// limitFilterMemory gives filters up until the rest is within its bounds: that of the repositories if it
// takes more than half, then the ids', the oldest first. What these had is read from the state from
// then on.
func (m *Machine) limitFilterMemory() {
	if m.repoFilter.bytes() > m.maxFilterBytes/2 {
		m.repoFilter = keyFilter{}
	}
	sum := m.repoFilter.bytes()
	for i := len(m.buckets) - 1; i >= 0; i-- {
		b := &m.buckets[i]
		if sum += b.bytes(); sum > m.maxFilterBytes {
			b.keyFilter = keyFilter{}
		}
	}
}

// idHashOffset is where in an id's key that begins which is the same in each bucket.
const idHashOffset = 7

// setKeyBucket makes the key of an id the one that it has in another bucket.
func setKeyBucket(key []byte, bucket uint32) []byte {
	binary.BigEndian.PutUint32(key[idHashOffset-4:idHashOffset], bucket)
	return key
}
