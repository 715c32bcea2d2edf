package state

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"github.com/waystation/waystation/actors/repository/internal/record"
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/storage"
)

// EachManifestRun visits an entry's runs with their repositories, until visit returns false or an error.
func (st *Partition) EachManifestRun(index uint64, visit func(r *Repo, x record.ManifestRun) (more bool, err error)) error {
	v, _, err := st.Reader.Get(st.Keys.Manifest(index))
	if err != nil {
		return err
	}
	for d, more := decode.New(bytes.Clone(v)), true; more && d.More(); {
		var x record.ManifestRun
		if !x.Decode(&d) {
			return Corrupt(st.Keys.Manifest(index), "manifest")
		}
		r, err := st.PeekRepo(x.Repo)
		if err == nil {
			more, err = visit(r, x)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// SpillRange identifies the bytes [From, To) of an entry. One spill record holds these bytes.
type SpillRange struct {
	Index    uint64
	Base     uint32
	Kind     byte
	From, To uint32
	Packets  []record.RunPacket // the run's packets, if Kind is record.SpillRun
}

// SpillSearch finds the ranges of an entry that the state still refers to.
type SpillSearch struct {
	State *Partition
	Index uint64
	Found func(SpillRange) error
	Runs  int        // examined so far
	run   record.Run // findRun's result
}

// FindAll finds all ranges of the entry that are still needed. It skips the entry's runs if the caller knows that they are settled.
func (s *SpillSearch) FindAll(settled bool) error {
	if !settled {
		if err := s.findRuns(); err != nil {
			return err
		}
	}
	return s.findPayloads()
}

// findRuns finds the retained payloads of the entry's runs.
func (s *SpillSearch) findRuns() error {
	defer s.State.UseNearReader()()
	return s.State.EachManifestRun(s.Index, func(r *Repo, x record.ManifestRun) (bool, error) {
		if s.Runs++; r.Priorities[x.Priority].Count == 0 || x.Last < r.Priorities[x.Priority].First {
			return true, nil // settled: nothing refers to it
		}
		return true, s.findRetained(r, x.Priority, x.First, x.Last)
	})
}

func (s *SpillSearch) findRetained(r *Repo, priority record.Priority, first, last record.Seq) error {
	x, err := s.findRun(r, priority, first, last)
	if err != nil || x == nil {
		return err
	}
	live := x.Packets[x.IndexAbove(r.Priorities[priority].First-1):]
	end := &live[len(live)-1]
	return s.Found(SpillRange{s.Index, x.Base, record.SpillRun, live[0].Offset, end.Offset + end.Length, live})
}

// findRun returns the stored remainder of one of the entry's runs, or nil. It first tries the run's
// original key, because an iteration also reads the following runs.
func (s *SpillSearch) findRun(r *Repo, priority record.Priority, first, last record.Seq) (*record.Run, error) {
	st := s.State
	if !r.AllInline() {
		v, ok, err := st.Reader.Get(st.Keys.Run(r.ID, priority, last))
		if err != nil {
			return nil, err
		}
		if ok && s.run.Decode(v) == nil && s.run.Index == s.Index { // the iteration reports damage
			return &s.run, nil
		}
	}
	for w := st.IterateRuns(r, nil, priority, max(first, r.Priorities[priority].First)); ; {
		x, err := w.Next()
		if err != nil || x == nil || x.First() > last {
			return nil, err
		}
		if x.Index == s.Index {
			return x, nil
		}
	}
}

// findPayloads finds the entry's payloads that the payload table refers to.
func (s *SpillSearch) findPayloads() error {
	st := s.State
	lower := bytes.Clone(record.AppendU64(st.Keys.Table(record.TablePayload), s.Index))
	type span struct{ offset, length uint32 }
	var spans []span
	bad := false
	err := st.Reader.Scan(lower, storage.PrefixEnd(lower), func(k, v []byte) bool {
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
		return Corrupt(lower, "payload table")
	}
	if err != nil {
		return err
	}
	for _, x := range spans {
		if err := s.Found(SpillRange{s.Index, x.offset, record.SpillSingle, x.offset, x.offset + x.length, nil}); err != nil {
			return err
		}
	}
	return nil
}

// SpilledRun caches one run's spill record. A worker gets a run's packets one after the other, and
// without this cache the lookup for each packet is the largest cost of a spilled backlog.
type SpilledRun struct {
	Index  uint64
	Base   uint32
	record []byte // nil: the cache is empty
}

// SpilledRecord returns the spill record of the run in which ref's payload was published, or nil if
// there is none.
func (st *Partition) SpilledRecord(ref record.Ref) ([]byte, error) {
	x := &st.LastSpilledRun
	if x.record == nil || x.Index != ref.Index || x.Base != ref.Base {
		v, ok, err := st.Get(st.Keys.Spill(ref.Index, ref.Base, record.SpillRun))
		if err != nil || !ok {
			return nil, err
		}
		*x = SpilledRun{Index: ref.Index, Base: ref.Base, record: bytes.Clone(v)}
	}
	return x.record, nil
}

// These constants limit one survey of how much of the log is still needed. The survey stops after the entry in which it reaches
// SurveyMaxRuns, because each run (a repository's consecutive packets) may cost a read of that repository.
const (
	SurveyMaxEntries = 32
	SurveyMaxRuns    = 1024
)

// SpillSurvey counts how much of a log range is still needed, to decide whether copying it is cheap. The counts add up over all calls for
// the same range, so that the allowed fraction applies to the whole range and not to each call.
type SpillSurvey struct {
	UpTo, Reached uint64
	ByPackets     bool
	Slack         int      // surveySlack, or 0
	All, Live     int      // counts of runs, or of packets if ByPackets is set
	Settled       []uint64 // entries without live runs; they can never get one again
}

// IsSettled reports whether the survey found that none of an entry's packets is still needed. Calls must be in index order.
func (s *SpillSurvey) IsSettled(index uint64) bool {
	for len(s.Settled) > 0 && s.Settled[0] < index {
		s.Settled = s.Settled[1:]
	}
	return len(s.Settled) > 0 && s.Settled[0] == index
}

// ReleasedEntries is a range of indexes that includes the spilled and detached entries of which payloads have stopped being
// needed. It tells the raft engine which files to examine. The zero value is empty.
type ReleasedEntries struct{ First, Last uint64 }

// Add extends the range so that it includes index.
func (r *ReleasedEntries) Add(index uint64) {
	r.First, r.Last = min(cmp.Or(r.First, index), index), max(r.Last, index)
}
