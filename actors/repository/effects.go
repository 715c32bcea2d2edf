package repository

import (
	"bytes"
	"slices"
	"sort"
	"unsafe"

	"github.com/waystation/waystation/actors/repository/internal/record"
)

// OpKind is the kind of a write.
type OpKind uint8

// The kinds of writes.
const (
	OpSet OpKind = iota
	OpDelete
	OpDeleteRange // value is the upper bound, exclusive
	// OpSetNew is OpSet for a key that is not in the state. If the key is deleted soon afterwards,
	// the store can omit both writes.
	OpSetNew
)

type writeOp struct {
	kind       OpKind
	key, value []byte
}

// Effects is the output of Apply: the writes, which must be made in one atomic batch, and the
// results of the commands. Call Reset to reuse it.
type Effects struct {
	Results Results
	overlay
	buf []byte
}

// overlay lets an entry read its own writes. It has no methods that write. Its index is built only if the
// entry reads keys that the entry may have written. A publish by position never reads such keys.
type overlay struct {
	ops     []writeOp
	byKey   map[string]int
	byTable map[byte][]int
	lookups int
}

// maxLinearLookups is the number of linear searches through the writes before the index is built. Building the
// index costs as much as several hundred writes. The id filter's false positives, about one in five hundred,
// should not cause that cost.
const maxLinearLookups = 8

// Reset empties e and keeps its memory.
func (e *Effects) Reset() {
	e.Results.Reset()
	e.ops = e.ops[:0]
	if cap(e.buf) > 1<<20 {
		e.buf = nil // do not keep the memory of one large entry for ever
	}
	e.buf = e.buf[:0]
	e.byKey, e.byTable, e.lookups = nil, nil, 0
}

// Each visits the writes in order. visit must not keep its arguments.
func (e *Effects) Each(visit func(kind OpKind, key, value []byte)) {
	for i := range e.ops {
		visit(e.ops[i].kind, e.ops[i].key, e.ops[i].value)
	}
}

// Len returns the number of writes.
func (e *Effects) Len() int { return len(e.ops) }

// Bytes returns the total size of the written keys and values.
func (e *Effects) Bytes() int { return len(e.buf) }

// reserve makes space for n more bytes. It grows the buffer in larger steps than append, which would
// copy a batch of payloads about five times.
func (e *Effects) reserve(n int) {
	if cap(e.buf)-len(e.buf) < n {
		e.buf = slices.Grow(e.buf, n+2*len(e.buf))
	}
}

func (e *Effects) copyBytes(b []byte) []byte {
	n := len(e.buf)
	e.buf = append(e.buf, b...) // if this reallocates, earlier slices still point to the old array
	return e.buf[n:len(e.buf):len(e.buf)]
}

func (e *Effects) set(key, value []byte) { e.add(writeOp{OpSet, e.copyBytes(key), e.copyBytes(value)}) }

func (e *Effects) setNew(key, value []byte) {
	e.add(writeOp{OpSetNew, e.copyBytes(key), e.copyBytes(value)})
}

func (e *Effects) delete(key []byte) { e.add(writeOp{OpDelete, e.copyBytes(key), nil}) }

// setOrInsert writes OpSet if the state has the key, and OpSetNew otherwise.
func (e *Effects) setOrInsert(has bool, key, value []byte) {
	if has {
		e.set(key, value)
	} else {
		e.setNew(key, value)
	}
}

// isSet reports whether the key has a value after the write.
func (o *writeOp) isSet() bool { return o.kind == OpSet || o.kind == OpSetNew }

// deleteRange bypasses the overlay. Its callers drop whole dedup buckets or the records of a removed
// group, which are never read again.
func (e *Effects) deleteRange(lower, upper []byte) {
	e.ops = append(e.ops, writeOp{OpDeleteRange, e.copyBytes(lower), e.copyBytes(upper)})
}

func (e *Effects) add(o writeOp) {
	e.ops = append(e.ops, o)
	if e.byKey != nil {
		e.addToIndex(len(e.ops) - 1)
	}
}

func (e *overlay) addToIndex(i int) {
	k := e.ops[i].key
	s := unsafe.String(unsafe.SliceData(k), len(k)) // copied keys never change
	_, known := e.byKey[s]
	e.byKey[s] = i
	if list, ok := e.byTable[k[2]]; ok && !known {
		at := sort.Search(len(list), func(j int) bool { return bytes.Compare(e.ops[list[j]].key, k) >= 0 })
		e.byTable[k[2]] = slices.Insert(list, at, i)
	}
}

func (e *overlay) buildIndex() {
	if e.byKey != nil {
		return
	}
	e.byKey = make(map[string]int, len(e.ops)+64)
	e.byTable = map[byte][]int{}
	for i := range e.ops {
		if e.ops[i].kind != OpDeleteRange {
			e.addToIndex(i)
		}
	}
}

// lookup returns this entry's last write to key.
func (e *overlay) lookup(key []byte) (o writeOp, ok bool) {
	if e.lookups++; e.byKey == nil && e.lookups <= maxLinearLookups {
		for i := len(e.ops) - 1; i >= 0; i-- {
			if e.ops[i].kind != OpDeleteRange && bytes.Equal(e.ops[i].key, key) {
				return e.ops[i], true
			}
		}
		return writeOp{}, false
	}
	e.buildIndex()
	i, ok := e.byKey[string(key)]
	if !ok {
		return writeOp{}, false
	}
	return e.ops[i], true
}

// tableWrites returns the indexes of this entry's writes to one table, sorted by key. Use e.byKey
// to find the newest write of a key.
func (e *overlay) tableWrites(t byte) []int {
	e.buildIndex()
	if list, ok := e.byTable[t]; ok {
		return list
	}
	list := make([]int, 0, 16)
	for _, i := range e.byKey {
		if e.ops[i].key[2] == t {
			list = append(list, i)
		}
	}
	sort.Slice(list, func(a, b int) bool { return bytes.Compare(e.ops[list[a]].key, e.ops[list[b]].key) < 0 })
	e.byTable[t] = list
	return list
}

// ChangedGroups lists the groups that e deletes, seeks or purges. Any packet of these groups may have stopped
// waiting, even if its lane has not changed.
func (e *Effects) ChangedGroups() []GroupID { return e.Results.changedGroups }

// EachLaneChange visits the keys of the lanes and dead letters that e writes or deletes. For a lane it
// also passes the new cursors. A cancelled or superseded packet, and a change of output, are reported like a
// dead letter. visit must not keep its arguments.
func (e *Effects) EachLaneChange(visit func(key []byte, cursors [Priorities]Seq, dead bool)) {
	for _, key := range e.Results.withdrawnKeys {
		visit(key, [Priorities]Seq{}, true)
	}
	for i := range e.ops {
		x := &e.ops[i]
		if len(x.key) < 3 || x.kind == OpDeleteRange {
			continue
		}
		switch x.key[2] {
		case record.TableDead, record.TableOutput:
			visit(x.key, [Priorities]Seq{}, true)
		case record.TableLane:
			visit(x.key, record.CursorsOf(x.value), false)
		}
	}
}
