package replica

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/internal/invariant"
	"github.com/waystation/waystation/storage"
)

// logView implements raft.Storage. It covers the entries of all append jobs returned so far. Raft
// keeps entries in its own memory until they are written, so it never asks here for an entry whose
// write is in progress.
type logView struct {
	group     storage.RaftGroupID
	reader    LogReader
	cache     Cache
	truncated storage.LogPosition
	// written is the last index returned in an append job, whether or not the job is complete. The
	// stale tail is measured from it; see the package documentation.
	written uint64
	// confirmed is used only by the planted bug invariant.StaleTail.
	confirmed uint64
	start     Start
	// terms points to Replica.terms.
	terms *Terms
	// changesEnd is an index after which the log has no configuration change.
	changesEnd uint64
	// uncached answers Entries if the first entry is not cached.
	uncached func(lo, hi, maxBytes uint64) ([]*pb.Entry, error)
	// snapshot returns the metadata for a replica that needs truncated entries.
	snapshot func() *pb.Snapshot
	// lastDiskError is the last disk error. Raft's panic keeps only its text.
	lastDiskError error
}

var _ raft.Storage = (*logView)(nil)

func (l *logView) InitialState() (*pb.HardState, *pb.ConfState, error) {
	hs := l.start.HardState
	return &pb.HardState{Term: &hs.Term, Vote: &hs.Vote, Commit: &hs.Commit}, l.start.Conf.State(), nil
}

func (l *logView) FirstIndex() (uint64, error) { return l.truncated.Index + 1, nil }

func (l *logView) LastIndex() (uint64, error) { return l.written, nil }

func (l *logView) Term(index uint64) (uint64, error) {
	switch {
	case index == l.truncated.Index:
		return l.truncated.Term, nil
	case index < l.truncated.Index:
		return 0, raft.ErrCompacted
	case index > l.written:
		return 0, raft.ErrUnavailable
	case index == l.start.Last.Index && index == l.written:
		return l.start.Last.Term, nil
	}
	if t, ok := l.cache.Term(index); ok {
		return t, nil
	}
	if t, ok := l.terms.at(index); ok {
		return t, nil
	}
	t, err := l.reader.Term(l.group, index)
	return t, l.readErr("read term of entry", index, err)
}

func (l *logView) Entries(lo, hi, maxBytes uint64) ([]*pb.Entry, error) {
	if lo <= l.truncated.Index {
		return nil, raft.ErrCompacted
	}
	if hi > l.written+1 {
		return nil, raft.ErrUnavailable
	}
	if ents := l.cache.Slice(lo, hi, maxBytes); ents != nil {
		return ents, nil
	}
	return l.uncached(lo, hi, maxBytes)
}

// uncachedEnd lowers hi to the first cached index after lo.
func (l *logView) uncachedEnd(lo, hi uint64) uint64 {
	if first := l.cache.First(); first > lo {
		return min(hi, first)
	}
	return hi
}

// maxPlaceholders limits one result of entryTypes.
const maxPlaceholders = 1024

// entryTypes is Entries for a search for configuration changes: only the entries' types are valid.
// It reads the disk only up to a configuration change, or for entries from before the start.
func (l *logView) entryTypes(lo, hi, maxBytes uint64) ([]*pb.Entry, error) {
	if lo > l.changesEnd {
		return slices.Repeat([]*pb.Entry{{}}, int(min(hi-lo, maxPlaceholders))), nil
	}
	return l.read(lo, min(hi, l.changesEnd+1), maxBytes)
}

// read returns entries from the cache, or else from the disk. It may block.
func (l *logView) read(lo, hi, maxBytes uint64) ([]*pb.Entry, error) {
	if lo <= l.truncated.Index {
		return nil, raft.ErrCompacted
	}
	if ents := l.cache.Slice(lo, hi, maxBytes); ents != nil {
		return ents, nil
	}
	ents, err := l.reader.Entries(l.group, lo, l.uncachedEnd(lo, hi), maxBytes)
	if err != nil {
		return nil, l.readErr("read entry", lo, err)
	}
	return RaftEntries(ents), nil
}

func (l *logView) Snapshot() (*pb.Snapshot, error) {
	if s := l.snapshot(); s != nil {
		return s, nil
	}
	return nil, raft.ErrSnapshotTemporarilyUnavailable
}

// install replaces the whole log with a snapshot at position to.
func (l *logView) install(to storage.LogPosition) {
	l.cache.Clear()
	l.truncated, l.written, l.changesEnd = to, to.Index, to.Index
	l.start.Last = storage.LogPosition{}
}

// readErr maps storage errors to raft's, which raft compares with ==. An entry that was truncated
// during the read must give ErrCompacted, because ErrUnavailable makes raft panic. Any other error
// makes raft panic too, as it should: the log cannot be read.
func (l *logView) readErr(verb string, index uint64, err error) error {
	switch {
	case err == nil:
		return nil
	case invariant.Broken(invariant.Unavailable) && errors.Is(err, storage.ErrCompacted):
		return raft.ErrUnavailable
	case errors.Is(err, storage.ErrCompacted), index <= l.truncated.Index:
		return raft.ErrCompacted
	default:
		l.lastDiskError = fmt.Errorf("%s %d of group %d: %w", verb, index, l.group, err)
		return l.lastDiskError
	}
}

// append records the entries of a new append job. It returns the range of written entries that they
// overwrite; from is 0 if there is none.
func (l *logView) append(ents []*pb.Entry) (from, to uint64) {
	if len(ents) == 0 {
		return 0, 0
	}
	if i := ents[0].GetIndex(); i <= l.staleTo() {
		from, to = i, l.staleTo()
	}
	for _, e := range ents {
		if e.GetType() != pb.EntryNormal {
			l.changesEnd = max(l.changesEnd, e.GetIndex())
		}
	}
	l.cache.Put(ents)
	l.written = ents[len(ents)-1].GetIndex()
	// The term that was read at startup for the last entry may no longer be valid.
	l.start.Last = storage.LogPosition{}
	return from, to
}

// RaftEntries converts stored entries to raft's type. It does not copy their payloads.
func RaftEntries(ents []storage.Entry) []*pb.Entry {
	type cell struct {
		e           pb.Entry
		term, index uint64
		typ         pb.EntryType
	}
	cells := make([]cell, len(ents))
	out := make([]*pb.Entry, len(ents))
	for i := range ents {
		c := &cells[i]
		c.term, c.index, c.typ = ents[i].Term, ents[i].Index, pb.EntryType(ents[i].Type)
		c.e.Term, c.e.Index, c.e.Type, c.e.Data = &c.term, &c.index, &c.typ, ents[i].Data
		out[i] = &c.e
	}
	return out
}

// fromRaft converts entries for writing or applying. Their payloads are shared
// with raft and the cache.
func fromRaft(ents []*pb.Entry) []storage.Entry {
	out := make([]storage.Entry, len(ents))
	for i, e := range ents {
		out[i] = storage.Entry{Index: e.GetIndex(), Term: e.GetTerm(), Type: uint8(e.GetType()), Data: e.GetData()}
	}
	return out
}
