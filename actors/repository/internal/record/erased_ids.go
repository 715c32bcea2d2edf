package record

import (
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/waystation/waystation/internal/decode"
)

// IDHash identifies a packet's id in records that can outlive both the payload and the id, so that an erase by id finds these records. It
// is 0 for a packet without an id, and in records from before release 0.4.0.
type IDHash uint64

// HashID returns the hash of a packet's id.
func HashID(id []byte) IDHash {
	if len(id) == 0 {
		return 0
	}
	return IDHash(xxhash.Sum64(id))
}

// ErasedIDs lists recently erased ids for which no new data has entered the log. Erasing such an id again
// needs no new scrub. Dropping an element is always safe. The list is sorted by key.
type ErasedIDs []erasedID

type erasedID struct{ key, index uint64 }

const maxErasedIDs = 1024

func (l ErasedIDs) find(repo string, id []byte) (key uint64, at int, found bool) {
	key = 31*xxhash.Sum64String(repo) + xxhash.Sum64(id)
	at, found = slices.BinarySearchFunc(l, key, func(x erasedID, key uint64) int { return cmp.Compare(x.key, key) })
	return key, at, found
}

// Index returns the index of the entry that erased an id, or 0.
func (l ErasedIDs) Index(repo string, id []byte) uint64 {
	if _, at, found := l.find(repo, id); found {
		return l[at].index
	}
	return 0
}

// Add adds an id that is not in the list. A full list drops its oldest element.
func (l *ErasedIDs) Add(repo string, id []byte, index uint64) {
	if len(*l) >= maxErasedIDs {
		oldest := slices.MinFunc(*l, func(a, b erasedID) int { return cmp.Compare(a.index, b.index) })
		*l = slices.DeleteFunc(*l, func(x erasedID) bool { return x == oldest })
	}
	key, at, _ := l.find(repo, id)
	*l = slices.Insert(*l, at, erasedID{key, index})
}

// Remove removes an id, and reports whether it was in the list.
func (l *ErasedIDs) Remove(repo string, id []byte) bool {
	_, at, found := l.find(repo, id)
	if found {
		*l = slices.Delete(*l, at, at+1)
	}
	return found
}

// Append appends the encoding to b.
func (l ErasedIDs) Append(b []byte) []byte {
	b = append(b, Version1)
	for _, x := range l {
		b = AppendUvarints(b, x.key, x.index)
	}
	return b
}

// Decode reads what Append wrote.
func (l *ErasedIDs) Decode(b []byte) error {
	d := decode.New(b)
	d.Version(Version1)
	for *l = nil; d.More(); {
		*l = append(*l, erasedID{d.Uvarint(), d.Uvarint()})
	}
	return d.Err()
}
