package repository

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/actors/repository/internal/state"
	"github.com/waystation/waystation/storage"
)

// SpilledView presents a partition's records as if all applied entries were spilled. A replica
// without any log needs them in this form. SpilledView writes nothing: it reads the referenced
// payloads from the log during the scan. State must not change meanwhile.
type SpilledView struct {
	Partition PartitionID
	State     Reader
	// Read returns the bytes of an entry that is applied in State but not spilled. The entry may be detached.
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
	unspilled, err := DetachedEntries{w.Partition, w.State}.Ranges()
	if err != nil {
		return err
	}
	if m.state.Spilled < m.state.Applied {
		unspilled = append(unspilled, storage.DetachedRange{First: m.state.Spilled + 1, Last: m.state.Applied})
	}
	if len(unspilled) == 0 {
		s.emitStored(lower, upper)
		return s.err
	}
	keys := record.Keys{Partition: w.Partition}
	table := func(t byte) []byte { return state.CloneKey(keys.Table(t)) }
	mark := state.CloneKey(keys.Meta(record.MetaSpilled))
	s.emitStored(lower, mark)
	s.emit(mark, binary.BigEndian.AppendUint64(nil, m.state.Applied))
	s.emitStored(append(state.CloneKey(mark), 0), table(record.TableManifest))
	next := table(record.TableManifest + 1)
	for _, x := range unspilled {
		s.emitStored(next, record.AppendU64(table(record.TableSpill), x.First))
		s.emitSpill(x.First, x.Last)
		next = record.AppendU64(table(record.TableSpill), x.Last+1)
	}
	s.emitStored(next, table(record.TableDetached))
	s.emitStored(table(record.TableDetachedRange+1), upper)
	return s.err
}

// spilledViewScan is one call of Scan. Its methods do nothing after an error, or after the visitor has ended the scan.
type spilledViewScan struct {
	w            *SpilledView
	m            *Machine
	lower, upper []byte
	visit        func(key, value []byte) bool
	stopped      bool
	err          error
}

// emit visits one record if it is in the requested range.
func (s *spilledViewScan) emit(key, value []byte) {
	if !s.stopped && bytes.Compare(key, s.lower) >= 0 && (s.upper == nil || bytes.Compare(key, s.upper) < 0) {
		s.stopped = !s.visit(key, value)
	}
}

// emitStored visits the stored records in [from, to) that are in the requested range.
func (s *spilledViewScan) emitStored(from, to []byte) {
	if bytes.Compare(from, s.lower) < 0 {
		from = s.lower
	}
	if s.upper != nil && (to == nil || bytes.Compare(to, s.upper) > 0) {
		to = s.upper
	}
	if s.stopped || to != nil && bytes.Compare(from, to) >= 0 {
		return
	}
	s.err = s.w.State.Scan(from, to, func(key, value []byte) bool {
		s.stopped = !s.visit(key, value)
		return !s.stopped
	})
	s.stopped = s.stopped || s.err != nil
}

// emitSpill visits the spill records that Spill would write for the entries first to last.
func (s *spilledViewScan) emitSpill(first, last uint64) {
	var eff Effects
	var records []state.WriteOp
	for index := first; index <= last && !s.stopped; index++ {
		eff.Reset()
		s.m.writeTo(&eff)
		if s.err = s.m.copyPayloads(index, false, func() ([]byte, error) { return s.w.Read(index) }); s.err != nil {
			s.stopped = true
		}
		records = records[:0]
		for _, x := range eff.overlay.Ops {
			if x.Kind == OpSet && x.Key[2] == record.TableSpill {
				records = append(records, x)
			}
		}
		slices.SortFunc(records, func(a, b state.WriteOp) int { return bytes.Compare(a.Key, b.Key) })
		for i := range records {
			s.emit(records[i].Key, records[i].Value)
		}
	}
}
