package repository

import (
	"fmt"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/storage"
)

// Detaching is the alternative to spilling an entry that is mostly unsettled. The spilled index passes the entry, so the
// log may be truncated, but nothing is copied: the state records where the entry lies in the log's files. A detached
// entry keeps its manifest and has no spill records, so it can be spilled later like an entry that is still in the log.
// Like the spill, all of this is local to a replica and affects no decision.

// Detach adds writes to eff that record the place of the entry at index, and advance the spilled index. index must be
// Spilled()+1. Call Detach from the apply loop, between entries.
func (m *Machine) Detach(index uint64, place storage.EntryPlace, eff *Effects) error {
	if index != m.state.Spilled+1 {
		return fmt.Errorf("detach entry %d: out of order, entry %d must be next", index, m.state.Spilled+1)
	}
	x := &m.state.LastDetached
	if x.Segment != place.Segment || x.Last+1 != index {
		*x = storage.DetachedRange{Segment: place.Segment, First: index}
	}
	x.Last = index
	m.vbuf = record.AppendPlace(m.vbuf[:0], place)
	eff.set(m.state.Keys.Detached(index), m.vbuf)
	m.storeDetachedRange(*x, eff)
	m.advanceSpilled(index, eff)
	return nil
}

func (m *Machine) storeDetachedRange(x storage.DetachedRange, eff *Effects) {
	m.vbuf = record.AppendDetachedRange(m.vbuf[:0], x)
	eff.set(m.state.Keys.DetachedRange(x.First), m.vbuf)
}

// SpillDetached is like Spill, for the first entry of a range of detached entries. The range then starts at the next
// entry. If no range starts at index, as after a snapshot has replaced the state, SpillDetached does nothing.
func (m *Machine) SpillDetached(index uint64, read func() ([]byte, error), eff *Effects) error {
	m.writeTo(eff)
	defer m.writeTo(nil)
	var x storage.DetachedRange
	found, err := m.state.GetRecord(m.state.Keys.DetachedRange(index), func(v []byte) (err error) {
		x, err = record.DecodeDetachedRange(v)
		return err
	})
	if !found {
		return err
	}
	if err := m.copyPayloads(index, false, read); err != nil {
		return err
	}
	eff.delete(m.state.Keys.Detached(index))
	eff.delete(m.state.Keys.DetachedRange(index))
	if x.First++; x.First <= x.Last {
		m.storeDetachedRange(x, eff)
	}
	if x.Last == m.state.LastDetached.Last {
		m.state.LastDetached = storage.DetachedRange{} // its key has changed, so Detach must not extend it
	}
	return nil
}

// DetachedEntries reads the records of one partition's detached entries. It needs no Machine, so it can be used
// concurrently with Apply.
type DetachedEntries struct {
	Partition PartitionID
	State     Reader
}

// Place returns where an entry is stored. ok is false if the entry is not detached.
func (d DetachedEntries) Place(index uint64) (p storage.EntryPlace, ok bool, err error) {
	keys := record.Keys{Partition: d.Partition}
	key := keys.Detached(index)
	v, ok, err := d.State.Get(key)
	if err != nil || !ok {
		return p, false, err
	}
	p, err = record.DecodePlace(v)
	return p, err == nil, state.CorruptIf(key, err)
}

// Sizes returns the sizes in bytes of the entries of a range, in order.
func (d DetachedEntries) Sizes(x storage.DetachedRange) (sizes []uint32, _ error) {
	keys := record.Keys{Partition: d.Partition}
	err := state.ScanChecked(d.State.Scan, state.CloneKey(keys.Detached(x.First)), keys.Detached(x.Last+1), func(k, v []byte) (bool, error) {
		p, err := record.DecodePlace(v)
		sizes = append(sizes, p.Size)
		return true, state.CorruptIf(k, err)
	})
	return sizes, err
}

// Ranges returns all ranges of detached entries, in order.
func (d DetachedEntries) Ranges() (all []storage.DetachedRange, _ error) {
	keys := record.Keys{Partition: d.Partition}
	lower := keys.Table(record.TableDetachedRange)
	err := state.ScanChecked(d.State.Scan, lower, storage.PrefixEnd(lower), func(k, v []byte) (bool, error) {
		x, err := record.DecodeDetachedRange(v)
		all = append(all, x)
		return true, state.CorruptIf(k, err)
	})
	return all, err
}
