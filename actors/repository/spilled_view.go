package repository

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
)

// SpilledView presents a partition's records as if all applied entries were spilled. A replica
// without any log needs them in this form. SpilledView writes nothing: it reads the referenced
// payloads from the log during the scan. State must not change meanwhile.
type SpilledView struct {
	Partition PartitionID
	State     Reader
	// Read returns the bytes of an entry that is applied in State but not spilled.
	Read func(index uint64) ([]byte, error)
}

// Scan visits the keys in [lower, upper) in order until visit returns false. Key and value are
// valid during the visit only.
func (w *SpilledView) Scan(lower, upper []byte, visit func(key, value []byte) bool) error {
	m, err := New(w.Partition, w.State, Options{})
	if err != nil {
		return err
	}
	s := spilledViewScan{w: w, m: m, lower: lower, upper: upper, visit: visit}
	from, upTo := m.state.Spilled, m.state.Applied
	if from >= upTo {
		return s.emitStored(lower, upper)
	}
	mark := state.CloneKey(m.state.Keys.Meta(record.MetaSpilled))
	for _, step := range []func() error{
		func() error { return s.emitStored(lower, mark) },
		func() error { s.emit(mark, binary.BigEndian.AppendUint64(nil, upTo)); return nil },
		func() error {
			return s.emitStored(append(state.CloneKey(mark), 0), state.CloneKey(m.state.Keys.Manifest(from+1)))
		},
		func() error {
			return s.emitStored(state.CloneKey(m.state.Keys.Manifest(upTo+1)), state.CloneKey(record.AppendU64(m.state.Keys.Table(record.TableSpill), from+1)))
		},
		func() error { return s.emitSpill(from+1, upTo) },
		func() error {
			return s.emitStored(state.CloneKey(record.AppendU64(m.state.Keys.Table(record.TableSpill), upTo+1)), upper)
		},
	} {
		if err := step(); err != nil || s.stopped {
			return err
		}
	}
	return nil
}

type spilledViewScan struct {
	w            *SpilledView
	m            *Machine
	lower, upper []byte
	visit        func(key, value []byte) bool
	stopped      bool
}

// emit visits one record if it is in the requested range.
func (s *spilledViewScan) emit(key, value []byte) {
	if bytes.Compare(key, s.lower) >= 0 && (s.upper == nil || bytes.Compare(key, s.upper) < 0) {
		s.stopped = !s.visit(key, value)
	}
}

// emitStored visits the stored records in [from, to) that are in the requested range.
func (s *spilledViewScan) emitStored(from, to []byte) error {
	if bytes.Compare(from, s.lower) < 0 {
		from = s.lower
	}
	if s.upper != nil && (to == nil || bytes.Compare(to, s.upper) > 0) {
		to = s.upper
	}
	if to != nil && bytes.Compare(from, to) >= 0 {
		return nil
	}
	return s.w.State.Scan(from, to, func(key, value []byte) bool {
		s.stopped = !s.visit(key, value)
		return !s.stopped
	})
}

// emitSpill visits the spill records that Spill would write for the entries first to last.
func (s *spilledViewScan) emitSpill(first, last uint64) error {
	var eff Effects
	var records []state.WriteOp
	for index := first; index <= last && !s.stopped; index++ {
		eff.Reset()
		if err := s.m.Spill(index, func() ([]byte, error) { return s.w.Read(index) }, &eff); err != nil {
			return err
		}
		records = records[:0]
		for _, x := range eff.overlay.Ops {
			if x.Kind == OpSet && x.Key[2] == record.TableSpill {
				records = append(records, x)
			}
		}
		slices.SortFunc(records, func(a, b state.WriteOp) int { return bytes.Compare(a.Key, b.Key) })
		for i := range records {
			if s.emit(records[i].Key, records[i].Value); s.stopped {
				break
			}
		}
	}
	return nil
}
