package repository

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/storage"
)

// eachManifestRun visits an entry's runs with their repositories, until visit returns false or an error.
func (m *View) eachManifestRun(index uint64, visit func(r *repo, x record.ManifestRun) (more bool, err error)) error {
	v, _, err := m.state.Get(m.keys.Manifest(index))
	if err != nil {
		return err
	}
	for d, more := decode.New(bytes.Clone(v)), true; more && d.More(); {
		var x record.ManifestRun
		if !x.Decode(&d) {
			return corrupt(m.keys.Manifest(index), "manifest")
		}
		r, err := m.peekRepo(x.Repo)
		if err == nil {
			more, err = visit(r, x)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Spilled returns the index of the last spilled entry. The log may be truncated through it once the
// spill's writes are durable.
func (m *View) Spilled() uint64 { return m.spilled }

// spillRange is the bytes [from, to) of an entry that one spill record holds.
type spillRange struct {
	index    uint64
	base     uint32
	kind     byte
	from, to uint32
	packets  []record.RunPacket // the run's packets, if kind is record.SpillRun
}

// spillSearch finds the ranges of an entry that the state still refers to.
type spillSearch struct {
	m     *View
	index uint64
	found func(spillRange) error
	runs  int        // examined so far
	run   record.Run // findRun's result
}

// findAll finds all ranges of the entry that are still needed. It skips the entry's runs if the caller knows that they are settled.
func (s *spillSearch) findAll(settled bool) error {
	if !settled {
		if err := s.findRuns(); err != nil {
			return err
		}
	}
	return s.findPayloads()
}

// findRuns finds the retained payloads of the entry's runs.
func (s *spillSearch) findRuns() error {
	defer s.m.useNearReader()()
	return s.m.eachManifestRun(s.index, func(r *repo, x record.ManifestRun) (bool, error) {
		if s.runs++; r.Priorities[x.Priority].Count == 0 || x.Last < r.Priorities[x.Priority].First {
			return true, nil // settled: nothing refers to it
		}
		return true, s.findRetained(r, x.Priority, x.First, x.Last)
	})
}

func (s *spillSearch) findRetained(r *repo, priority Priority, first, last Seq) error {
	x, err := s.findRun(r, priority, first, last)
	if err != nil || x == nil {
		return err
	}
	live := x.Packets[x.IndexAbove(r.Priorities[priority].First-1):]
	end := &live[len(live)-1]
	return s.found(spillRange{s.index, x.Base, record.SpillRun, live[0].Offset, end.Offset + end.Length, live})
}

// findRun returns the stored remainder of one of the entry's runs, or nil. It first tries the run's
// original key, because an iteration also reads the following runs.
func (s *spillSearch) findRun(r *repo, priority Priority, first, last Seq) (*record.Run, error) {
	m := s.m
	if !r.AllInline() {
		v, ok, err := m.state.Get(m.keys.Run(r.id, priority, last))
		if err != nil {
			return nil, err
		}
		if ok && s.run.Decode(v) == nil && s.run.Index == s.index { // the iteration reports damage
			return &s.run, nil
		}
	}
	for w := m.iterateRuns(r, nil, priority, max(first, r.Priorities[priority].First)); ; {
		x, err := w.next()
		if err != nil || x == nil || x.First() > last {
			return nil, err
		}
		if x.Index == s.index {
			return x, nil
		}
	}
}

// findPayloads finds the entry's payloads that the payload table refers to.
func (s *spillSearch) findPayloads() error {
	m := s.m
	lower := bytes.Clone(record.AppendU64(m.keys.Table(record.TablePayload), s.index))
	type span struct{ offset, length uint32 }
	var spans []span
	bad := false
	err := m.state.Scan(lower, storage.PrefixEnd(lower), func(k, v []byte) bool {
		if bad = len(v) != 4; bad {
			return false
		}
		x := span{binary.BigEndian.Uint32(k[len(lower):]), binary.BigEndian.Uint32(v)}
		if n := len(spans); n == 0 || spans[n-1] != x { // skip further references to the same payload
			spans = append(spans, x)
		}
		return true
	})
	if bad {
		return corrupt(lower, "payload table")
	}
	if err != nil {
		return err
	}
	for _, x := range spans {
		if err := s.found(spillRange{s.index, x.offset, record.SpillSingle, x.offset, x.offset + x.length, nil}); err != nil {
			return err
		}
	}
	return nil
}

// ReadSpill returns a copy of the payload that ref refers to, if this replica has spilled it.
func (m *View) ReadSpill(ref Ref) ([]byte, bool, error) {
	spilled, err := m.spilledRecord(ref)
	if err != nil {
		return nil, false, err
	}
	if spilled == nil { // the payload outlived its run
		return m.spilledBytes(ref, record.SpillSingle, ref.Offset)
	}
	if data, ok := record.PayloadIn(spilled, ref); ok {
		return bytes.Clone(data), true, nil
	}
	// The packet left the run before the run was spilled, so it has its own record.
	data, ok, err := m.spilledBytes(ref, record.SpillSingle, ref.Offset)
	if _, blanked := record.BytesIn(spilled, ref); err == nil && !ok && !blanked {
		err = refOutsideError(m.keys.Spill(ref.Index, ref.Base, record.SpillRun))
	}
	return data, ok, err
}

// spilledRun caches one run's spill record. A worker gets a run's packets one after the other, and
// without this cache the lookup for each packet is the largest cost of a spilled backlog.
type spilledRun struct {
	index  uint64
	base   uint32
	record []byte // nil: the cache is empty
}

// spilledRecord returns the spill record of the run in which ref's payload was published, or nil if
// there is none.
func (m *View) spilledRecord(ref Ref) ([]byte, error) {
	x := &m.lastSpilledRun
	if x.record == nil || x.index != ref.Index || x.base != ref.Base {
		v, ok, err := m.get(m.keys.Spill(ref.Index, ref.Base, record.SpillRun))
		if err != nil || !ok {
			return nil, err
		}
		*x = spilledRun{index: ref.Index, base: ref.Base, record: bytes.Clone(v)}
	}
	return x.record, nil
}

// spilledBytes returns a copy of one payload from a spill record.
func (m *View) spilledBytes(ref Ref, kind byte, base uint32) ([]byte, bool, error) {
	key := m.keys.Spill(ref.Index, base, kind)
	v, ok, err := m.get(key)
	if err != nil || !ok {
		return nil, false, err
	}
	data, ok := record.PayloadIn(v, ref)
	if !ok {
		return nil, false, refOutsideError(key)
	}
	return bytes.Clone(data), true, nil
}

func refOutsideError(key []byte) error {
	return corrupt(key, "reference outside of the record")
}

// Limits of one call of PlanSpill, besides surveyMaxRuns. Entries and packets may be very small, and
// each range costs a read of the state.
const (
	planMaxEntries = 128
	planMaxRanges  = 256
)

// PlanSpill calls need for each byte range that Spill would copy from the entries after Spilled(),
// in the order of the entries. It changes nothing. It stops at upTo, or earlier after about budget
// bytes or a limited number of entries, and returns the last entry that it has examined.
//
// A later Spill of these entries uses no byte outside the ranges.
func (m *View) PlanSpill(upTo uint64, budget int, need func(index uint64, from, to int)) (reached uint64, err error) {
	ranges := 0
	search := spillSearch{m: m, found: func(x spillRange) error {
		to := max(x.from, x.to)
		budget, ranges = budget-int(to-x.from), ranges+1
		need(x.index, int(x.from), int(to))
		return nil
	}}
	end := min(upTo, m.spilled+planMaxEntries)
	for reached = m.spilled; reached < end && budget > 0 && ranges < planMaxRanges && search.runs < surveyMaxRuns; reached++ {
		search.index = reached + 1
		_, settled := slices.BinarySearch(m.spillSurvey.settled, search.index)
		if err := search.findAll(settled); err != nil {
			return 0, err
		}
	}
	return reached, nil
}

// Limits of one call of SpillableIndex. It stops after the entry in which it reaches surveyMaxRuns,
// because each run may cost a read of its repository.
const (
	surveyMaxEntries = 32
	surveyMaxRuns    = 1024
)

// If most of the log is settled, a survey tolerates surveySlack additional live runs, so that a few
// old packets do not keep all later entries in the log. That share is estimated from sampledRuns
// runs in each of surveySamples entries.
const (
	surveySlack   = 8
	surveySamples = 8
	sampledRuns   = 16
)

// spillSurvey accumulates the counts of all calls of SpillableIndex with the same arguments, so
// that the allowed share of live runs applies to the whole range and not to each call.
type spillSurvey struct {
	upTo, reached uint64
	byPackets     bool
	slack         int      // surveySlack, or 0
	all, live     int      // counts of runs, or of packets if byPackets is set
	settled       []uint64 // entries without live runs; they can never get one again
}

// isSettled reports whether the survey found no live run in an entry. Calls must be in index order.
func (s *spillSurvey) isSettled(index uint64) bool {
	for len(s.settled) > 0 && s.settled[0] < index {
		s.settled = s.settled[1:]
	}
	return len(s.settled) > 0 && s.settled[0] == index
}

// SpillableIndex returns the highest index, at most upTo, through which the log is cheap to spill:
// at most about an eighth of its unspilled runs are still referenced. It examines a limited number
// of entries per call. Spill those, then call it again with the same upTo. Call it from the apply
// loop, between entries.
//
// If byPackets is set, it counts packets instead of runs. That leaves a busy repository's backlog
// in the log: it is only one run per entry, but has many packets, which its workers will soon
// settle.
func (m *View) SpillableIndex(upTo uint64, byPackets bool) (uint64, error) {
	defer m.useNearReader()()
	s := &m.spillSurvey
	if s.upTo != upTo || s.byPackets != byPackets {
		slack, err := m.allowedSlack(upTo, byPackets)
		if err != nil {
			return 0, err
		}
		*s = spillSurvey{upTo: upTo, byPackets: byPackets, slack: slack}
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

// allowedSlack samples the unspilled entries up to upTo. It returns surveySlack if at most half is
// live, and 0 otherwise.
func (m *View) allowedSlack(upTo uint64, packets bool) (int, error) {
	all, live := 0, 0
	for i := uint64(0); i < surveySamples && m.spilled < upTo; i++ {
		x, err := m.measureEntry(m.spilled+1+(upTo-m.spilled)*i/surveySamples, packets, sampledRuns)
		if err != nil {
			return 0, err
		}
		all, live = all+x.all, live+x.live
	}
	if live > all/2 {
		return 0, nil
	}
	return surveySlack, nil
}

// entryUsage describes an entry: its number of runs, and its total and live counts, in runs or in
// packets.
type entryUsage struct{ runs, all, live int }

// measureEntry returns the usage of an entry's first maxRuns runs.
func (m *View) measureEntry(index uint64, packets bool, maxRuns int) (x entryUsage, err error) {
	err = m.eachManifestRun(index, func(r *repo, run record.ManifestRun) (bool, error) {
		all, live := int(run.Last-run.First)+1, 0 // an upper bound: it includes interleaved packets of other priorities
		if left := &r.Priorities[run.Priority]; left.Count > 0 && run.Last >= left.First {
			live = int(min(uint64(run.Last-max(run.First, left.First))+1, left.Count))
		}
		if !packets {
			all, live = 1, min(live, 1)
		}
		x.runs, x.all, x.live = x.runs+1, x.all+all, x.live+live
		return x.runs < maxRuns, nil
	})
	return x, err
}
