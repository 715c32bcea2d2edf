package replica

import (
	"errors"
	"io"
	"testing"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// brokenLog fails every read.
type brokenLog struct{ err error }

func (l brokenLog) Entries(storage.RaftGroupID, uint64, uint64, uint64) ([]storage.Entry, error) {
	return nil, l.err
}

func (l brokenLog) Term(storage.RaftGroupID, uint64) (uint64, error) { return 0, l.err }

// unreadable is restarted with a log that cannot be read, and without the terms of its entries.
func unreadable(t *testing.T) *Replica {
	return restarted(t, func(c *Config) { c.Group, c.Log, c.Start.Terms = 4, brokenLog{io.EOF}, nil })
}

func TestUnreadableLogIsNeverGuessed(t *testing.T) {
	r := unreadable(t)
	_, ok, err := r.Truncate(8, 8)
	testkit.Prints(t, "truncation", "false true 6", ok, errors.Is(err, io.EOF), r.Status().First)
	_, err = r.log.Snapshot()
	testkit.Prints(t, "snapshot", "true", errors.Is(err, raft.ErrSnapshotTemporarilyUnavailable))
	_, err = r.log.read(7, 9, 1)
	testkit.Prints(t, "entries", "read entry 7 of group 4: EOF", err)
	testkit.Prints(t, "may have a change", "true", r.mayHaveConfChange(10))
	testkit.Prints(t, "a candidate has the entry", "false", r.candidateHas(messageTo(r, pb.MsgVote, 2, 10, 20, 9), 9))
	testkit.Prints(t, "a term differs", "false", r.termDiffers(8, 99))
	testkit.Prints(t, "a rejection without a hint", "{6 true 9 10 2 11}", contradiction(r.rejectAppend(messageTo(r, pb.MsgApp, 2, 11, 9, 6))))
}

func TestTruncatedEntriesAreNeverServed(t *testing.T) {
	r := restarted(t, nil)
	r.cfg.Cache.Put(RaftEntries(entriesOf(6, 6, 6, 7, 7, 8)))
	_, ok, err := r.Truncate(8, 8)
	_, term := r.log.Term(7)
	_, entries := r.log.Entries(8, 10, 1<<20)
	testkit.Prints(t, "truncated; term and entries are refused", "true <nil> true true", ok, err, errors.Is(term, raft.ErrCompacted), errors.Is(entries, raft.ErrCompacted))
	own, known := r.termAt(7)
	testkit.Prints(t, "the term is kept for comparisons", "6 true", own, known)
}

func TestUnknownTermsAreNoDivergence(t *testing.T) {
	testkit.Prints(t, "error", "<nil>", unreadable(t).CompareCommitted(CommittedLog{To: 9, Terms: Terms{{7, 8}}}))
}
