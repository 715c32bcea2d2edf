package replica

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// relaxVoteCheck lets a replica that is no longer a voter grant its vote to any candidate that has
// all committed entries, even if the replica's own log is longer. It does so by raising the log
// position in the vote request.
//
// A removed voter may have a longer log than every remaining voter, because a leader sends entries
// before it has written them. If that leader crashes, the remaining voters may know only the joint
// configuration, and so still need a vote from a removed voter. Under raft's rule the removed
// voters would refuse forever, because their logs are longer, and they never campaign themselves.
//
// This is safe. Let y be the last configuration change in this replica's log, and x the change
// before it. No entry after y can be committed with this replica's acknowledgement alone:
//
//   - A leader that counts acknowledgements for an entry after y has y in its
//     log. It knows that x is committed, because y was proposed after x was
//     applied and was sent with a commit index that covers x. So it counts
//     under x or y, never under an older configuration.
//   - Under y, this replica does not count.
//   - Under x, a majority of the remaining voters is needed too: a voter is only
//     removed through a joint configuration, which x enters and y leaves.
//   - A later change that makes this replica a voter again precedes every entry
//     for which its acknowledgement counts. So the check is relaxed only if the
//     log holds no unapplied configuration change.
//
// The candidate has every entry that this replica knows to be committed, including y. So it counts
// votes under x, y or a later change. In each case it needs a majority of the voters after that
// change, and they apply raft's normal check.
func (r *Replica) relaxVoteCheck(m *pb.Message) {
	if t := m.GetType(); t != pb.MsgVote && t != pb.MsgPreVote || r.conf.Empty() || r.conf.Votes(r.cfg.ID) {
		return
	}
	s := r.rn.BasicStatus()
	if r.rn.HasReady() || s.Applied != s.GetCommit() || !r.candidateHas(m, s.GetCommit()) || r.candidateHas(m, r.log.written) {
		return // with a pending Ready, logView may not have all entries yet
	}
	last, err := r.log.Term(r.log.written)
	if err != nil || r.mayHaveConfChange(s.Applied+1) {
		return
	}
	m.LogTerm, m.Index = &last, new(r.log.written)
}

// candidateHas reports whether the candidate's log is at least as up to date as this log up to
// index. If those entries are committed, the candidate has them.
func (r *Replica) candidateHas(m *pb.Message, index uint64) bool {
	term, err := r.log.Term(index)
	return err == nil && (m.GetLogTerm() > term || m.GetLogTerm() == term && m.GetIndex() >= index)
}

// mayHaveConfChange reports whether the log has a configuration change at or after from, or cannot
// be read.
func (r *Replica) mayHaveConfChange(from uint64) bool {
	for from <= r.log.written {
		ents, err := r.log.entryTypes(from, r.log.written+1, r.cfg.MaxMessageBytes)
		if err != nil || len(ents) == 0 {
			return true
		}
		if slices.ContainsFunc(ents, func(e *pb.Entry) bool { return e.GetType() != pb.EntryNormal }) {
			return true
		}
		from += uint64(len(ents))
	}
	return false
}
