package replica

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
)

// termJump is by how much the term grows when replicas that have just started elect a
// leader: more elections than there can have been since a copy of a disk was made.
//
// A replica whose disk was rolled back has forgotten terms, too. Elected with its vote, a
// leader could lead in a term that was used before: two different entries would have the
// same index and term, which nothing could tell apart, and whoever comes back with the
// forgotten entries could win an election against those that were committed since. So
// the first leader that started replicas elect by themselves leads in a term above all
// that can have been forgotten. Terms are raised to a multiple, so that replicas which
// start together come to the same one and need no further round.
//
// The multiple is that of the second in which the process began. What was forgotten is
// older than that, while a number counted from the term on disk may have been used: by an
// election after the copy was made, of which this replica has forgotten that, too.
const termJump = 1 << 20

// maybeJumpTerm raises the term of a replica that has started and heard no leader since, before it
// takes part in an election. m is the message of a candidate, nil for its own candidacy.
func (r *Replica) maybeJumpTerm(m *pb.Message) {
	if !r.termUntrusted || r.heldAtStart {
		return
	}
	if r.rn.BasicStatus().Lead != 0 {
		r.termUntrusted = false // its term is in use
		return
	}
	if m == nil && r.ticks < r.termJumpTick {
		return
	}
	if t := m.GetType(); m != nil && t != pb.MsgVote && t != pb.MsgPreVote {
		return
	}
	to := max(r.cfg.Start.HardState.Term/termJump+1, r.cfg.StartedAt) * termJump
	other := slices.IndexFunc(slices.Concat(r.conf.Voters, r.conf.Outgoing, r.conf.Learners), func(id storage.ReplicaID) bool { return id != r.cfg.ID })
	if other < 0 {
		return // it is alone, or has not applied yet who is there
	}
	if r.termUntrusted = false; r.rn.BasicStatus().GetTerm() >= to {
		return
	}
	from := slices.Concat(r.conf.Voters, r.conf.Outgoing, r.conf.Learners)[other]
	// An answer of a later term makes raft a follower in that term, and says nothing else.
	_ = r.rn.Step(&pb.Message{Type: pb.MsgHeartbeatResp.Enum(), From: new(uint64(from)), To: new(uint64(r.cfg.ID)), Term: &to})
}
