package repository

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// The key of a spill record names no repository, and its value depends on when the replica has spilled it. So a split does not
// copy the spill. It derives the children's spill records from the runs and references, with only the retained packets.

// spillID is the key of a spill record.
type spillID struct {
	index uint64
	base  uint32
	kind  byte
}

func (a spillID) compare(b spillID) int {
	return cmp.Or(cmp.Compare(a.index, b.index), cmp.Compare(a.base, b.base), cmp.Compare(a.kind, b.kind))
}

// plannedSpill describes a spill record of a child.
type plannedSpill struct {
	spillID
	half     int
	payloads []byteRange // of the entry; ascending, and not empty
}

type byteRange struct{ offset, length uint32 }

// payloadList collects spill records, so that they can be written in key order. Each entry is then read once.
type payloadList struct {
	spills []plannedSpill
	bytes  int // of memory
}

const maxPayloadListBytes = 64 << 20

func (l *payloadList) add(x plannedSpill) {
	l.spills = append(l.spills, x)
	l.bytes += 48 + 8*len(x.payloads)
}

func (l *payloadList) sort() {
	slices.SortFunc(l.spills, func(a, b plannedSpill) int { return a.compare(b.spillID) })
	l.spills = slices.CompactFunc(l.spills, func(a, b plannedSpill) bool { return a.spillID == b.spillID })
}

// keepLowest drops the higher half of the list, and returns the highest record that remains.
func (l *payloadList) keepLowest() spillID {
	l.sort()
	all, n := l.spills, (len(l.spills)+1)/2
	*l = payloadList{spills: all[:0]}
	for _, x := range all[:n] {
		l.add(x)
	}
	clear(all[n:])
	return all[n-1].spillID
}

// planRun passes the spill record of a run to add, unless the run has no retained packet.
func (h *Halves) planRun(r *splitRepo, p Priority, run *record.Run, add func(plannedSpill)) {
	retained := run.Packets[run.IndexAbove(r.Priorities[p].First-1):]
	x := plannedSpill{spillID{run.Index, run.Base, record.SpillRun}, h.halfOf([]byte(r.name)), make([]byteRange, len(retained))}
	for i := range retained {
		x.payloads[i] = byteRange{retained[i].Offset, retained[i].Length}
	}
	if len(retained) > 0 {
		add(x)
	}
}

// payloadRefPrefix is the length of the part of a key in record.TablePayload that identifies the payload.
const payloadRefPrefix = 3 + 8 + 4

// planSingle returns the spill record for a record of record.TablePayload.
func (h *Halves) planSingle(key, value []byte) (plannedSpill, error) {
	repo, _, err := ownerOf(key)
	if err != nil || len(value) != 4 {
		return plannedSpill{}, state.Corrupt(key, "payload table")
	}
	id := spillID{binary.BigEndian.Uint64(key[3:]), binary.BigEndian.Uint32(key[3+8:]), record.SpillSingle}
	return plannedSpill{id, h.halfOf(repo), []byteRange{{id.base, binary.BigEndian.Uint32(value)}}}, nil
}

// planAll passes all spill records of the children to add. It may repeat one.
func (h *Halves) planAll(parent Reader, add func(plannedSpill)) error {
	err := h.scanTable(parent, record.TableRepo, func(k, v []byte) error {
		name, _, err := ownerOf(k)
		r := &splitRepo{name: string(name), parent: parent, keys: &h.keys}
		err = cmp.Or(err, state.CorruptIf(k, r.Decode(v)))
		for p := Priority(0); p < Priorities && err == nil; p++ {
			err = r.eachRun(p, allSeqs(), func(run *record.Run) { h.planRun(r, p, run, add) })
		}
		return err
	})
	if err != nil {
		return err
	}
	return h.scanTable(parent, record.TablePayload, func(k, v []byte) error {
		x, err := h.planSingle(k, v)
		if err == nil {
			add(x)
		}
		return err
	})
}

// copyPayloads visits all spill records in key order. If their list does not fit into memory, it makes several passes, each for
// the lowest keys that remain.
func (h *Halves) copyPayloads(parent *SpilledView, visit HalfVisitor) error {
	for done := (*spillID)(nil); ; {
		var list payloadList
		var last *spillID // of this pass; nil: all the rest fits
		err := h.planAll(parent.State, func(x plannedSpill) {
			if done != nil && x.compare(*done) <= 0 || last != nil && x.compare(*last) > 0 {
				return
			}
			if list.add(x); list.bytes > h.payloadBytes {
				last = new(list.keepLowest())
			}
		})
		if err == nil {
			err = h.writePayloads(parent, &list, visit)
		}
		if done = last; err != nil || last == nil {
			return err
		}
	}
}

// writePayloads visits the listed spill records in key order, and empties the list.
func (h *Halves) writePayloads(parent *SpilledView, list *payloadList, visit HalfVisitor) error {
	list.sort()
	spills := list.spills
	*list = payloadList{}
	applied, err := h.readIndex(parent.State, record.MetaApplied)
	spilledTo, spilledErr := h.readIndex(parent.State, record.MetaSpilled)
	if err = cmp.Or(err, spilledErr); err != nil {
		return err
	}
	r := payloadReader{parent: parent, keys: &h.keys, spilledTo: max(spilledTo, uint64(state.SeqFloor(applied)))}
	for i := range spills {
		x := &spills[i]
		value, err := r.read(x)
		if value != nil {
			err = visit(x.half, h.keyIn(x.half, h.keys.Spill(x.index, x.base, x.kind)), value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// payloadReader reads payloads from wherever the parent has them.
type payloadReader struct {
	parent    *SpilledView
	keys      *record.Keys
	spilledTo uint64
	index     uint64 // of the current entry
	entry     []byte // nil: the current entry is spilled
	buf       []byte
}

func (r *payloadReader) moveTo(index uint64) (err error) {
	r.index, r.entry = index, nil
	inLog := index > r.spilledTo
	if !inLog {
		_, inLog, err = DetachedEntries{r.keys.Partition, r.parent.State}.Place(index)
	}
	if err != nil || !inLog {
		return err
	}
	if r.parent.Read == nil {
		return fmt.Errorf("entry %d is not spilled", index)
	}
	r.entry, err = r.parent.Read(index)
	return err
}

// read returns the value of a spill record, which is valid until the next call. It returns nil if the parent has lost the record.
// The child then reports that damage when the payload is read, as the parent would have.
func (r *payloadReader) read(x *plannedSpill) ([]byte, error) {
	if x.index != r.index {
		if err := r.moveTo(x.index); err != nil {
			return nil, err
		}
	}
	data, start := r.entry, uint32(0) // data begins at the entry's offset start
	if data == nil {
		v, _, err := r.parent.State.Get(r.keys.Spill(x.index, x.base, x.kind))
		if shared, ok := record.SharedSpillIn(v, x.payloads[0].length); ok && x.kind == record.SpillSingle {
			v, _, err = r.parent.State.Get(r.keys.Spill(x.index, shared.Base, record.SpillRun))
		}
		if err != nil || len(v) < 4 {
			return nil, err
		}
		data, start = v[4:], binary.BigEndian.Uint32(v)
	}
	end := x.payloads[0].offset
	r.buf = record.AppendSpill(r.buf[:0], end, nil)
	for _, p := range x.payloads {
		if p.offset < max(start, end) || uint64(p.offset-start)+uint64(p.length) > uint64(len(data)) {
			return nil, state.Corrupt(r.keys.Spill(x.index, x.base, x.kind), "reference outside of the record")
		}
		r.buf = append(r.buf, make([]byte, p.offset-end)...)
		r.buf, end = append(r.buf, data[p.offset-start:][:p.length]...), p.offset+p.length
	}
	return r.buf, nil
}
