package replica

import (
	"fmt"
	"sort"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
)

// DivergenceError is the error of a replica whose committed entries differ from its leader's. A
// majority has lost those entries, and the group has continued without them. The entries From to
// Last exist only in this replica's log, unless another replica that is down has them too. It wraps
// ErrQuarantined.
type DivergenceError struct {
	// From is the first entry that differs. If MayStartEarlier is set, From is the first entry of the log,
	// and truncated entries may differ too.
	From            uint64
	MayStartEarlier bool
	// Commit is the last entry that this replica knows to be committed. Last is the last entry of
	// its log. The entries in between may have been acknowledged to clients too.
	Commit, Last uint64
	// Leader is the replica that has different entries, and Term is its term.
	Leader storage.ReplicaID
	Term   uint64
}

// Error names the entries.
func (c *DivergenceError) Error() string {
	return fmt.Sprintf("committed entries %d to %d are missing in the log of replica %d, which leads in term %d: the other nodes have forgotten them",
		c.From, c.Commit, c.Leader, c.Term)
}

// Unwrap returns ErrQuarantined.
func (*DivergenceError) Unwrap() error { return ErrQuarantined }

// maxRejections limits the appends that are rejected in search of the index where two logs diverge.
const maxRejections = 32

// checkDivergence compares a leader's message with this replica's log before raft sees it. Raft
// assumes that no replica ever loses data. It panics if a leader relies on entries that are missing
// here, and if committed entries differ, it may acknowledge the leader's entries without having
// them.
func (r *Replica) checkDivergence(m *pb.Message) error {
	if m.GetTerm() < r.hardState.Term {
		return nil // from a deposed leader; raft ignores it
	}
	switch m.GetType() {
	case pb.MsgHeartbeat:
		// A heartbeat's commit index never exceeds what this follower has acknowledged.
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

// termDiffers reports whether the log's entry at index is known to have a different term.
func (r *Replica) termDiffers(index, term uint64) bool {
	if index < r.log.truncated.Index {
		return false // truncated, so the term is unknown
	}
	own, known := r.termAt(index)
	return known && own != term
}

// termAt returns the term of the entry at index, or false if it is unknown. Unlike logView.Term,
// it also knows truncated entries.
func (r *Replica) termAt(index uint64) (uint64, bool) {
	if term, known := r.terms.at(index); known {
		return term, true
	}
	term, err := r.log.Term(index)
	return term, err == nil
}

// divergenceError reports that the entries of another replica (by, in the given term) differ from
// this replica's, starting at index from.
func (r *Replica) divergenceError(by storage.ReplicaID, term, from uint64) error {
	first := r.log.truncated.Index + 1
	return &DivergenceError{
		From: max(from, first), MayStartEarlier: from < first, Commit: r.hardState.Commit, Last: r.log.written,
		Leader: by, Term: term,
	}
}

// rejectAppend rejects an append whose preceding entry differs from a committed entry, as raft
// would for an uncommitted one. The leader then backs up to where the logs agree, which reveals the
// first lost entry.
func (r *Replica) rejectAppend(m *pb.Message) error {
	first := r.log.truncated.Index
	if r.rejections++; r.rejections > maxRejections || m.GetIndex() <= first {
		return r.divergenceError(storage.ReplicaID(m.GetFrom()), m.GetTerm(), first)
	}
	// Find the last entry that can match the leader's log. Terms never decrease along a log.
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

// compareSnapshot looks for committed entries that differ from those that a snapshot covers. Raft
// would silently replace them or, if the snapshot is older than the log, acknowledge the leader's
// entries without having them.
func (r *Replica) compareSnapshot(m *pb.Message) error {
	in := InstallOf(m.GetSnapshot())
	return r.CompareCommitted(CommittedLog{To: in.To.Index, Terms: in.Terms, Reporter: storage.ReplicaID(m.GetFrom()), Term: m.GetTerm()})
}

// CommittedLog holds the terms of a group's committed entries, as reported by one of its replicas.
type CommittedLog struct {
	// To is the index of the last of these entries.
	To    uint64
	Terms Terms
	// Reporter is the reporting replica, and Term is its current term.
	Reporter storage.ReplicaID
	Term     uint64
}

// CompareCommitted returns a *DivergenceError if this replica has committed entries that differ
// from those in a. Entries after a.To are not compared.
func (r *Replica) CompareCommitted(a CommittedLog) error {
	if len(a.Terms) == 0 {
		return nil
	}
	upTo, first := min(r.hardState.Commit, a.To), r.log.truncated.Index
	differs := func(index uint64) bool {
		own, known := r.terms.at(index)
		if !known && index >= first {
			own, known = r.termAt(index)
		}
		theirs, exact := a.Terms.at(index)
		return known && (exact && own != theirs || own > a.Terms[0].Term && !exact)
	}
	if !differs(upTo) {
		return nil
	}
	if upTo <= first {
		return r.divergenceError(a.Reporter, a.Term, first)
	}
	from := first + uint64(sort.Search(int(upTo-first), func(i int) bool { return differs(first + uint64(i)) }))
	if from <= a.Terms[0].First {
		from = first // earlier entries may differ too
	}
	return r.divergenceError(a.Reporter, a.Term, from)
}
