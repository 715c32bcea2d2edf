package state

import (
	"bytes"
	"slices"
	"sort"
	"unsafe"
)

// OpKind is the kind of a write.
type OpKind uint8

// The kinds of writes.
const (
	OpSet OpKind = iota
	OpDelete
	OpDeleteRange // Value is the upper bound, exclusive
	// OpSetNew is OpSet for a key that is not in the state. If the key is deleted soon afterwards,
	// the store can omit both writes.
	OpSetNew
)

type WriteOp struct {
	Kind       OpKind
	Key, Value []byte
}

// Overlay lets an entry read its own writes. It has no methods that write. Its index is built only if the
// entry reads keys that the entry may have written. A publish by position never reads such keys.
type Overlay struct {
	Ops     []WriteOp
	ByKey   map[string]int
	ByTable map[byte][]int
	Lookups int
}

// maxLinearLookups is the number of linear searches through the writes before the index is built. Building the
// index costs as much as several hundred writes. The id filter's false positives, about one in five hundred,
// should not cause that cost.
const maxLinearLookups = 8

// isSet reports whether the key has a value after the write.
func (o *WriteOp) isSet() bool { return o.Kind == OpSet || o.Kind == OpSetNew }

func (e *Overlay) AddToIndex(i int) {
	k := e.Ops[i].Key
	s := unsafe.String(unsafe.SliceData(k), len(k)) // copied keys never change
	_, known := e.ByKey[s]
	e.ByKey[s] = i
	if list, ok := e.ByTable[k[2]]; ok && !known {
		at := sort.Search(len(list), func(j int) bool { return bytes.Compare(e.Ops[list[j]].Key, k) >= 0 })
		e.ByTable[k[2]] = slices.Insert(list, at, i)
	}
}

func (e *Overlay) buildIndex() {
	if e.ByKey != nil {
		return
	}
	e.ByKey = make(map[string]int, len(e.Ops)+64)
	e.ByTable = map[byte][]int{}
	for i := range e.Ops {
		if e.Ops[i].Kind != OpDeleteRange {
			e.AddToIndex(i)
		}
	}
}

// lookup returns this entry's last write to key.
func (e *Overlay) lookup(key []byte) (o WriteOp, ok bool) {
	if e.Lookups++; e.ByKey == nil && e.Lookups <= maxLinearLookups {
		for i := len(e.Ops) - 1; i >= 0; i-- {
			if e.Ops[i].Kind != OpDeleteRange && bytes.Equal(e.Ops[i].Key, key) {
				return e.Ops[i], true
			}
		}
		return WriteOp{}, false
	}
	e.buildIndex()
	i, ok := e.ByKey[string(key)]
	if !ok {
		return WriteOp{}, false
	}
	return e.Ops[i], true
}

// tableWrites returns the indexes of this entry's writes to one table, sorted by key. Use e.ByKey
// to find the newest write of a key.
func (e *Overlay) tableWrites(t byte) []int {
	e.buildIndex()
	if list, ok := e.ByTable[t]; ok {
		return list
	}
	list := make([]int, 0, 16)
	for _, i := range e.ByKey {
		if e.Ops[i].Key[2] == t {
			list = append(list, i)
		}
	}
	sort.Slice(list, func(a, b int) bool { return bytes.Compare(e.Ops[list[a]].Key, e.Ops[list[b]].Key) < 0 })
	e.ByTable[t] = list
	return list
}
