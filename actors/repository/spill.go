package repository

import (
	"encoding/binary"
	"fmt"

	"github.com/waystation/waystation/actors/repository/internal/legacy"
	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// The spill is a replica's local copy of the payloads that are still needed when the log is
// truncated. It affects no decision, and replicas are compared without it. Each entry is spilled
// once, before it is truncated, unless it is detached first (detach.go). From then on its references are resolved in the spill.

// Spill adds writes to eff that copy the still referenced payloads of the entry at index, and
// advance the spilled index. index must be Spilled()+1. read returns the entry's bytes, and is
// called only if a payload is needed. Call Spill from the apply loop, between entries.
func (m *Machine) Spill(index uint64, read func() ([]byte, error), eff *Effects) error {
	m.writeTo(eff)
	defer m.writeTo(nil)
	if index != m.state.Spilled+1 {
		return fmt.Errorf("spill entry %d: out of order, entry %d must be spilled next", index, m.state.Spilled+1)
	}
	if err := m.copyPayloads(index, m.state.SpillSurvey.IsSettled(index), read); err != nil {
		return err
	}
	m.advanceSpilled(index, eff)
	return nil
}

// copyPayloads writes the spill records of an entry, and deletes its manifest. It skips the entry's runs if the caller
// knows that they are settled.
func (m *Machine) copyPayloads(index uint64, settled bool, read func() ([]byte, error)) error {
	w := spillWriter{m: m, read: read}
	search := state.SpillSearch{State: &m.state, Index: index, Found: w.copy}
	if err := search.FindAll(settled); err != nil {
		return err
	}
	m.eff.delete(m.state.Keys.Manifest(index))
	return nil
}

func (m *Machine) advanceSpilled(index uint64, eff *Effects) {
	eff.set(m.state.Keys.Meta(record.MetaSpilled), binary.BigEndian.AppendUint64(m.vbuf[:0], index))
	m.state.Spilled = index
}

// spillWriter copies the still needed parts of one log entry into the state. It reads the entry only when the first part is copied.
type spillWriter struct {
	m    *Machine
	read func() ([]byte, error)
	data []byte
}

func (w *spillWriter) copy(x state.SpillRange) (err error) {
	m := w.m
	if w.data == nil {
		if w.data, err = w.read(); err != nil {
			return fmt.Errorf("read entry %d: %w", x.Index, err)
		}
	}
	if x.From > x.To || uint64(x.To) > uint64(len(w.data)) {
		return fmt.Errorf("spill entry %d: reference [%d,%d) is outside the entry of %d bytes", x.Index, x.From, x.To, len(w.data))
	}
	m.vbuf = record.AppendSpill(m.vbuf[:0], x.From, w.data[x.From:x.To])
	if x.Kind == record.SpillRun && !m.state.Replays(legacy.NoWithdrawals) { // the bytes between the packets may be those of an erased one
		record.BlankGaps(m.vbuf, x.Packets)
	}
	m.eff.reserve(len(m.vbuf))
	m.eff.set(m.state.Keys.Spill(x.Index, x.Base, x.Kind), m.vbuf)
	return nil
}

// dropSpill deletes a run's spilled payloads, if it is spilled. A record that a dead letter shares stays, as it does after a read error.
func (m *Machine) dropSpill(x *record.Run) {
	if x.Index > m.state.Spilled {
		return
	}
	m.state.Released.Add(x.Index)
	for i := range x.Packets {
		p := &x.Packets[i]
		shared, ok, err := m.loadSharedSpill(x.Index, p.Offset, p.Length)
		if ok {
			shared.RunIsGone = true
			m.storeSharedSpill(x.Index, p.Offset, shared)
		}
		if ok || err != nil {
			return
		}
	}
	m.deleteSpilledRun(x.Index, x.Base)
}

// dropSeparateSpill undoes spillSeparately.
func (m *Machine) dropSeparateSpill(ref *Ref) {
	if shared, ok, _ := m.loadSharedSpill(ref.Index, ref.Offset, ref.Length); ok && shared.RunIsGone { // after a read error the record stays
		m.deleteSpilledRun(ref.Index, shared.Base)
	}
	m.state.Released.Add(ref.Index)
	m.eff.delete(m.state.Keys.Spill(ref.Index, ref.Offset, record.SpillSingle))
}

func (m *Machine) loadSharedSpill(index uint64, offset, length uint32) (shared record.SharedSpill, ok bool, err error) {
	if length < record.MinSharedBytes {
		return shared, false, nil
	}
	v, _, err := m.state.Get(m.state.Keys.Spill(index, offset, record.SpillSingle))
	shared, ok = record.SharedSpillIn(v, length)
	return shared, ok, err
}

func (m *Machine) storeSharedSpill(index uint64, offset uint32, shared record.SharedSpill) {
	m.vbuf = shared.Append(m.vbuf[:0])
	m.eff.set(m.state.Keys.Spill(index, offset, record.SpillSingle), m.vbuf)
}

func (m *Machine) deleteSpilledRun(index uint64, base uint32) {
	m.eff.delete(m.state.Keys.Spill(index, base, record.SpillRun))
	if x := &m.state.LastSpilledRun; x.Index == index && x.Base == base {
		*x = state.SpilledRun{}
	}
}

// spillSeparately gives a new dead letter its own copy of the payload if its run is already
// spilled, because the run's copy is deleted with the run. A large payload is shared instead:
// see record.SharedSpill. It ignores an unreadable payload: a later read of the dead letter reports the error.
func (m *Machine) spillSeparately(ref Ref) {
	if ref.Index > m.state.Spilled {
		return
	}
	if _, isShared, _ := m.loadSharedSpill(ref.Index, ref.Offset, ref.Length); isShared {
		return
	}
	spilled, err := m.state.SpilledRecord(ref)
	data, ok := record.PayloadIn(spilled, ref)
	if err != nil || !ok {
		return
	}
	if ref.Length >= record.MinSharedBytes && record.HoldsOnly(spilled, ref) && !m.state.Replays(legacy.NoSharedSpill) {
		m.storeSharedSpill(ref.Index, ref.Offset, record.SharedSpill{Base: ref.Base})
		return
	}
	m.vbuf = record.AppendSpill(m.vbuf[:0], ref.Offset, data)
	m.eff.set(m.state.Keys.Spill(ref.Index, ref.Offset, record.SpillSingle), m.vbuf)
}

// SpillRecord holds spilled payloads of one run. It is immutable. The zero value holds none.
type SpillRecord struct {
	index uint64
	value []byte
}

// FindSpillRecord returns the record that holds the bytes of ref. It needs no Machine, so it can run concurrently
// with Apply. It may miss a payload that Apply moves meanwhile, so only View.ReadSpill can confirm that a payload was
// deleted. The values that the Reader's Get method returns must stay valid.
func FindSpillRecord(state Reader, p PartitionID, ref Ref) (r SpillRecord, ok bool, err error) {
	keys := record.Keys{Partition: p}
	for _, at := range [...]struct {
		base uint32
		kind byte
	}{{ref.Base, record.SpillRun}, {ref.Offset, record.SpillSingle}} {
		v, _, err := state.Get(keys.Spill(ref.Index, at.base, at.kind))
		if err != nil {
			return SpillRecord{}, false, err
		}
		if _, ok := record.PayloadIn(v, ref); ok {
			return SpillRecord{ref.Index, v}, true, nil
		}
	}
	return SpillRecord{}, false, nil
}

// Payload returns the bytes of ref without copying them, if r holds them. last reports whether they
// are at the end of the record.
func (r *SpillRecord) Payload(ref Ref) (data []byte, last, ok bool) {
	if r.index != ref.Index {
		return nil, false, false
	}
	if data, ok = record.PayloadIn(r.value, ref); !ok {
		return nil, false, false
	}
	_, more := record.BytesIn(r.value, Ref{Offset: ref.Offset + ref.Length, Length: 1})
	return data, !more, true
}
