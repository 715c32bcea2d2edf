package replica

import (
	"fmt"
	"sort"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
)

// Contradicted says that the group's leader has other entries in places where those of
// this replica were committed: a majority has forgotten them, and the group went on
// without. Entries From to Last of this replica's log are in no other one, unless a
// further replica is down that has them as well. It wraps ErrQuarantined.
type Contradicted struct {
	// From is the first entry that differs, or the first that the log still has if
	// Before is set: then earlier ones, which are cut off, may differ too.
	From   uint64
	Before bool
	// Commit is the last entry that this replica knows to be committed, Last the last
	// one that it has. What lies between may have been acknowledged as well.
	Commit, Last uint64
	// Leader contradicts, in Term.
	Leader storage.ReplicaID
	Term   uint64
}

// Error names the entries.
func (c *Contradicted) Error() string {
	return fmt.Sprintf("committed entries %d to %d are missing in the log of replica %d, which leads in term %d: the other nodes have forgotten them",
		c.From, c.Commit, c.Leader, c.Term)
}

// Unwrap returns ErrQuarantined.
func (*Contradicted) Unwrap() error { return ErrQuarantined }

// maxRejections is how many messages are refused to find where two logs part.
const maxRejections = 32

// checkDivergence compares a leader's message with what this replica has. Raft itself relies on
// it that no replica ever forgets: it panics when a leader counts on entries that are
// not here, and where committed entries differ it may acknowledge the leader's without
// having them.
func (r *Replica) checkDivergence(m *pb.Message) error {
	if m.GetTerm() < r.hardState.Term {
		return nil // a leader that is deposed: raft ignores it
	}
	switch m.GetType() {
	case pb.MsgHeartbeat:
		// A leader tells each follower no more than that has acknowledged.
		if m.GetCommit() > r.log.written {
			return fmt.Errorf("%w: the leader knows that it had entry %d on disk, and it ends at %d", ErrRolledBack, m.GetCommit(), r.log.written)
		}
	case pb.MsgApp:
		return r.compareAppend(m)
	case pb.MsgSnap:
		return r.compareSnapshot(m)
	}
	return nil
}

// compareAppend looks for committed entries that differ from those of an append message.
func (r *Replica) compareAppend(m *pb.Message) error {
	if m.GetIndex() > r.hardState.Commit {
		return nil
	}
	if r.termDiffers(m.GetIndex(), m.GetLogTerm()) {
		return r.rejectAppend(m)
	}
	for _, e := range m.GetEntries() {
		if e.GetIndex() > r.hardState.Commit {
			break
		}
		if r.termDiffers(e.GetIndex(), e.GetTerm()) {
			return r.divergenceError(storage.ReplicaID(m.GetFrom()), m.GetTerm(), e.GetIndex())
		}
	}
	r.rejections = 0
	return nil
}

// termDiffers says that the log has an entry of another term at index.
func (r *Replica) termDiffers(index, term uint64) bool {
	if index < r.log.truncated.Index {
		return false // cut off: nobody knows
	}
	own, known := r.termAt(index)
	return known && own != term
}

// termAt returns the term of the entry at index, or false if it is not known. Of entries that are still being written
// only r.terms tells it: the log may still have those that they replace.
func (r *Replica) termAt(index uint64) (uint64, bool) {
	if term, known := r.terms.at(index); known {
		return term, true
	}
	term, err := r.log.Term(index)
	return term, err == nil
}

// divergenceError names the entries from index from on. by has others, in term.
func (r *Replica) divergenceError(by storage.ReplicaID, term, from uint64) error {
	first := r.log.truncated.Index + 1
	return &Contradicted{
		From: max(from, first), Before: from < first, Commit: r.hardState.Commit, Last: r.log.written,
		Leader: by, Term: term,
	}
}

// rejectAppend answers an append that follows an entry which differs from a committed one,
// as raft refuses one that follows an uncommitted: the leader then goes back to where
// both logs agree, so that the first missing entry is known.
func (r *Replica) rejectAppend(m *pb.Message) error {
	first := r.log.truncated.Index
	if r.rejections++; r.rejections > maxRejections || m.GetIndex() <= first {
		return r.divergenceError(storage.ReplicaID(m.GetFrom()), m.GetTerm(), first)
	}
	// The last entry that may be the leader's: terms only grow along a log.
	n := sort.Search(int(m.GetIndex()-first), func(i int) bool {
		term, known := r.termAt(m.GetIndex() - uint64(i))
		return !known || term <= m.GetLogTerm()
	})
	hint := m.GetIndex() - uint64(n)
	term, known := r.termAt(hint)
	if !known {
		return r.divergenceError(storage.ReplicaID(m.GetFrom()), m.GetTerm(), first)
	}
	r.outbox = append(r.outbox, &pb.Message{
		Type: pb.MsgAppResp.Enum(), To: new(m.GetFrom()), From: new(uint64(r.cfg.ID)), Term: new(m.GetTerm()),
		Index: new(m.GetIndex()), Reject: new(true), RejectHint: &hint, LogTerm: &term,
	})
	return errRejected
}
