package repository

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
)

// The spill is a replica's own copy of payloads that outlive the log's prefix. It
// decides nothing: replicas are compared without it. An entry is spilled once,
// before the log is truncated above it; from then on its references resolve here.

// addToManifest remembers which runs an entry made, so that the truncation finds
// them without a scan.
func (m *Machine) addToManifest(repo string, rank Rank, x *run) {
	b := appendBytes(m.manifest, repo)
	b = append(b, byte(rank))
	b = binary.AppendUvarint(b, uint64(x.first()))
	m.manifest = binary.AppendUvarint(b, uint64(x.last()-x.first()))
}

// Spilled is the index up to which entries are spilled: the log may be truncated
// through it once that is durable.
func (m *Machine) Spilled() uint64 { return m.spilled }

// Spill adds to eff what of the entry at index is still referred to, and that it
// is spilled. Entries are spilled in order: index is Spilled()+1. read returns the
// entry's bytes and is called only if something lives. Call it from the apply
// loop, between entries.
func (m *Machine) Spill(index uint64, read func() ([]byte, error), eff *Effects) error {
	m.eff = eff
	defer func() { m.eff = nil }()
	if index != m.spilled+1 {
		return fmt.Errorf("spill entry %d: %d is next", index, m.spilled+1)
	}
	sp := spiller{m: m, index: index, read: read}
	if !m.spillSurvey.isSettled(index) {
		if err := sp.spillRuns(); err != nil {
			return err
		}
	}
	if err := sp.spillPayloads(); err != nil {
		return err
	}
	eff.delete(m.keyManifest(index))
	eff.set(m.keyMeta(metaSpilled), binary.BigEndian.AppendUint64(m.vbuf[:0], index))
	m.spilled = index
	return nil
}

// One call of Settled looks at so many entries at most, and ends with the one in which
// it has seen so many runs: each may cost a read of its repository.
const (
	surveyMaxEntries = 32
	surveyMaxRuns    = 1024
)

// Where most is settled, so many runs more may wait than are little beside the others: what waits longest
// keeps all behind it in the log. How much is settled some entries say, by some of their runs each.
const (
	surveySlack   = 8
	surveySamples = 8
	sampledRuns   = 16
)

// spillSurvey is what calls of Settled with the same bound have seen, so that what is little
// is so of all that they name, and not each time anew.
type spillSurvey struct {
	upTo, reached uint64
	byPackets     bool
	slack         int      // settledFew, or 0
	all, live     int      // runs, or packets of those who are byPackets
	settled       []uint64 // entries of which no run is referred to, and never will be again
}

// isSettled says whether an entry's runs were all seen to be settled. Entries are asked for in order.
func (s *spillSurvey) isSettled(index uint64) bool {
	for len(s.settled) > 0 && s.settled[0] < index {
		s.settled = s.settled[1:]
	}
	return len(s.settled) > 0 && s.settled[0] == index
}

// Settled is the highest index, at most upTo, to which the log is as good as
// settled: of what its entries hold beyond the spill, little is still referred to,
// so that spilling costs next to nothing. It looks at some entries at a time: call it
// again, with the same upTo, once these are spilled. Call it as Spill.
//
// Who is patient leaves what a busy repository has waiting in the log: in each entry that is one run, with
// many packets, which its workers will soon have settled.
func (m *Machine) Settled(upTo uint64, byPackets bool) (uint64, error) {
	defer m.useNearReader()()
	s := &m.spillSurvey
	if s.upTo != upTo || s.byPackets != byPackets {
		few, err := m.allowedSlack(upTo, byPackets)
		if err != nil {
			return 0, err
		}
		*s = spillSurvey{upTo: upTo, byPackets: byPackets, slack: few}
	}
	s.reached = max(s.reached, m.spilled)
	runs, end := 0, min(upTo, s.reached+surveyMaxEntries)
	for ; s.reached < end && runs < surveyMaxRuns; s.reached++ {
		x, err := m.measureEntry(s.reached+1, byPackets, math.MaxInt)
		if err != nil {
			return 0, err
		}
		if s.live+x.live > (s.all+x.all)/8+s.slack {
			break
		}
		if s.all, s.live = s.all+x.all, s.live+x.live; x.live == 0 {
			s.settled = append(s.settled, s.reached+1)
		}
		runs += x.runs
	}
	return s.reached, nil
}

// allowedSlack looks at entries all over what is not spilled up to upTo.
func (m *Machine) allowedSlack(upTo uint64, packets bool) (int, error) {
	all, living := 0, 0
	for i := uint64(0); i < surveySamples && m.spilled < upTo; i++ {
		x, err := m.measureEntry(m.spilled+1+(upTo-m.spilled)*i/surveySamples, packets, sampledRuns)
		if err != nil {
			return 0, err
		}
		all, living = all+x.all, living+x.live
	}
	if living > all/2 {
		return 0, nil
	}
	return surveySlack, nil
}

// entryUsage is what an entry has: its runs, and what counts, runs or packets, of all of them and of those that
// are still referred to.
type entryUsage struct{ runs, all, live int }

// measureEntry looks at the first runs of an entry, at most so many.
func (m *Machine) measureEntry(index uint64, packets bool, maxRuns int) (x entryUsage, err error) {
	key := bytes.Clone(m.keyManifest(index))
	v, ok, err := m.state.Get(key)
	if err != nil || !ok {
		return x, err
	}
	d := decoder{b: bytes.Clone(v)}
	for x.runs < maxRuns && d.more() {
		repo, rank, first := d.bytes(), Rank(d.byte()), Seq(d.uvarint())
		last := first + Seq(d.uvarint())
		if d.err != nil || rank >= Ranks {
			return x, &CorruptError{key, "manifest"}
		}
		r, err := m.peekRepo(repo)
		if err != nil {
			return x, err
		}
		all, living := int(last-first)+1, 0 // with what has another priority between them
		if left := &r.ranks[rank]; left.count > 0 && last >= left.first {
			living = int(min(uint64(last-max(first, left.first))+1, left.count))
		}
		if !packets {
			all, living = 1, min(living, 1)
		}
		x.runs, x.all, x.live = x.runs+1, x.all+all, x.live+living
	}
	return x, nil
}

type spiller struct {
	m     *Machine
	index uint64
	read  func() ([]byte, error)
	data  []byte
}

func (s *spiller) entryBytes(from, to uint32) ([]byte, error) {
	if s.data == nil {
		var err error
		if s.data, err = s.read(); err != nil {
			return nil, fmt.Errorf("read entry %d: %w", s.index, err)
		}
	}
	if from > to || uint64(to) > uint64(len(s.data)) {
		return nil, fmt.Errorf("spill entry %d: reference [%d,%d) in %d bytes", s.index, from, to, len(s.data))
	}
	return s.data[from:to], nil
}

// spillRuns copies what lives of the entry's spillRuns.
func (s *spiller) spillRuns() error {
	m := s.m
	defer m.useNearReader()()
	key := bytes.Clone(m.keyManifest(s.index))
	v, ok, err := m.state.Get(key)
	if err != nil || !ok {
		return err
	}
	d := decoder{b: bytes.Clone(v)}
	for d.more() {
		repo, rank, first := d.bytes(), Rank(d.byte()), Seq(d.uvarint())
		last := first + Seq(d.uvarint())
		if d.err != nil || rank >= Ranks {
			break
		}
		r, err := m.peekRepo(repo)
		if err != nil {
			return err
		}
		if r.ranks[rank].count == 0 || last < r.ranks[rank].first {
			continue // settled: nothing refers to it
		}
		if err := s.spillRun(r, rank, first, last); err != nil {
			return err
		}
	}
	if d.err != nil {
		return &CorruptError{key, d.err.Error()}
	}
	return nil
}

func (s *spiller) spillRun(r *repo, rank Rank, first, last Seq) error {
	m := s.m
	for w := m.iterateRuns(r, nil, rank, max(first, r.ranks[rank].first)); ; {
		x, err := w.next()
		if err != nil || x == nil || x.first() > last {
			return err
		}
		if x.index == s.index {
			return s.copyRun(x, x.indexAbove(r.ranks[rank].first-1))
		}
	}
}

// copyRun keeps a run's payloads from its first retained packet on.
func (s *spiller) copyRun(x *run, live int) error {
	m, from := s.m, x.packets[live].offset
	to := x.packets[len(x.packets)-1].offset + x.packets[len(x.packets)-1].length
	data, err := s.entryBytes(from, to)
	if err != nil {
		return err
	}
	m.vbuf = append(binary.BigEndian.AppendUint32(m.vbuf[:0], from), data...)
	m.eff.set(m.keySpill(s.index, x.base, spillRun), m.vbuf)
	return nil
}

// dropSpill deletes a run's spilled payload, if it is spilled.
func (m *Machine) dropSpill(index uint64, base uint32) {
	if index > m.spilled {
		return
	}
	m.eff.delete(m.keySpill(index, base, spillRun))
	if x := &m.lastSpilledRun; x.index == index && x.base == base {
		*x = spilledRun{}
	}
}

// spillSeparately gives a new dead letter its own copy, if its run is spilled already: the
// run's copy goes with the run. What can't be read stays unread, and is named
// when somebody asks for it.
func (m *Machine) spillSeparately(ref Ref) {
	if ref.Index > m.spilled {
		return
	}
	record, err := m.spilledRecord(ref)
	data, ok := payloadIn(record, ref)
	if err != nil || !ok {
		return
	}
	m.vbuf = append(binary.BigEndian.AppendUint32(m.vbuf[:0], ref.Offset), data...)
	m.eff.set(m.keySpill(ref.Index, ref.Offset, spillSingle), m.vbuf)
}

// spilledBytes reads one payload of a record of the spill, in new memory.
func (m *Machine) spilledBytes(ref Ref, kind byte, base uint32) ([]byte, bool, error) {
	key := m.keySpill(ref.Index, base, kind)
	v, ok, err := m.get(key)
	if err != nil || !ok {
		return nil, false, err
	}
	data, ok := payloadIn(v, ref)
	if !ok {
		return nil, false, refOutsideError(key)
	}
	return bytes.Clone(data), true, nil
}

func refOutsideError(key []byte) error {
	return &CorruptError{bytes.Clone(key), "reference outside of the record"}
}

// payloadIn finds a payload in a record of the spill; ok is false if it lies outside.
func payloadIn(record []byte, ref Ref) (data []byte, ok bool) {
	if len(record) < 4 {
		return nil, false
	}
	start := binary.BigEndian.Uint32(record)
	if ref.Offset < start || uint64(ref.Offset-start)+uint64(ref.Length) > uint64(len(record)-4) {
		return nil, false
	}
	at := 4 + ref.Offset - start
	return record[at : at+ref.Length], true
}

// spilledRun is the spill's record of one run. A worker gets a run's packets one after the
// other: to search the whole state for each of them was what a spilled backlog cost most.
type spilledRun struct {
	index  uint64
	base   uint32
	record []byte // nil: none was read
}

// spilledRecord returns the spill's record of the run that ref's payload was published in, or nil if it is not there.
func (m *Machine) spilledRecord(ref Ref) ([]byte, error) {
	x := &m.lastSpilledRun
	if x.record == nil || x.index != ref.Index || x.base != ref.Base {
		v, ok, err := m.get(m.keySpill(ref.Index, ref.Base, spillRun))
		if err != nil || !ok {
			return nil, err
		}
		*x = spilledRun{index: ref.Index, base: ref.Base, record: bytes.Clone(v)}
	}
	return x.record, nil
}

// ReadSpill returns the payload that ref refers to, in new memory, if this replica
// has spilled it.
func (m *Machine) ReadSpill(ref Ref) ([]byte, bool, error) {
	record, err := m.spilledRecord(ref)
	if err != nil {
		return nil, false, err
	}
	if record == nil { // it outlived its run
		return m.spilledBytes(ref, spillSingle, ref.Offset)
	}
	if data, ok := payloadIn(record, ref); ok {
		return bytes.Clone(data), true, nil
	}
	// It left the run before that was spilled, and lies by itself.
	data, ok, err := m.spilledBytes(ref, spillSingle, ref.Offset)
	if err == nil && !ok {
		err = refOutsideError(m.keySpill(ref.Index, ref.Base, spillRun))
	}
	return data, ok, err
}
