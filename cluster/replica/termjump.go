package replica

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
)

// termJump is the step by which restarted replicas raise their term before they elect a leader. It
// exceeds the number of elections that can have happened since a disk was copied.
//
// A replica whose disk was rolled back has forgotten terms as well as entries. With its vote, a
// leader could be elected in a term that was used before. Two different entries could then have the
// same index and term and be indistinguishable, and a replica that returns with the forgotten
// entries could win an election against the entries committed since. So the first leader that
// restarted replicas elect leads in a term above all that they can have forgotten. The term is
// raised to a multiple of termJump, so that replicas that start in the same second agree without
// another round.
//
// The multiple is at least the process's start time in seconds, which is later than any forgotten
// election. A multiple derived only from the term on disk might have been used by an election after
// the copy was made.
const termJump = 1 << 20

// maybeJumpTerm raises the term of a restarted replica before the replica takes part in an election. It does nothing if
// the replica has heard from a leader. m is the message being stepped, or nil on a tick.
//
// Only a sole voter raises its term after a timeout. Any other replica may have a healthy leader that is only far away
// or unreachable, and a higher term would force that leader to step down.
func (r *Replica) maybeJumpTerm(m *pb.Message) {
	if !r.needsTermJump() {
		return
	}
	if t := m.GetType(); t == pb.MsgVote || t == pb.MsgPreVote || m == nil && r.ticks >= r.termJumpTick && !r.hasOtherVoters() {
		r.jumpTerm()
	}
}

// jumpTermBeforeCandidacy raises the term and campaigns again if m grants a pre-vote. Such a grant shows that
// another voter has no leader either. The result is true if m must be dropped.
func (r *Replica) jumpTermBeforeCandidacy(m *pb.Message) bool {
	if m.GetType() != pb.MsgPreVoteResp || m.GetReject() || !r.needsTermJump() {
		return false
	}
	_ = r.Campaign() // fails only while a configuration change is unapplied; the election timeout then retries
	return true
}

func (r *Replica) hasOtherVoters() bool {
	return slices.ContainsFunc(slices.Concat(r.conf.Voters, r.conf.Outgoing), func(id storage.ReplicaID) bool { return id != r.cfg.ID })
}

func (r *Replica) needsTermJump() bool {
	if r.termUntrusted && r.rn.BasicStatus().Lead != 0 {
		r.termUntrusted = false // the leader's term is valid
	}
	return r.termUntrusted && !r.heldAtStart
}

func (r *Replica) jumpTerm() {
	if !r.needsTermJump() {
		return
	}
	to := max(r.cfg.Start.HardState.Term/termJump+1, r.cfg.StartedAt) * termJump
	other := slices.IndexFunc(slices.Concat(r.conf.Voters, r.conf.Outgoing, r.conf.Learners), func(id storage.ReplicaID) bool { return id != r.cfg.ID })
	if other < 0 {
		return // the replica is alone, or has not applied its configuration yet
	}
	if r.termUntrusted = false; r.rn.BasicStatus().GetTerm() >= to {
		return
	}
	from := slices.Concat(r.conf.Voters, r.conf.Outgoing, r.conf.Learners)[other]
	// A response with a higher term makes raft a follower in that term, and has no other effect.
	_ = r.rn.Step(&pb.Message{Type: pb.MsgHeartbeatResp.Enum(), From: new(uint64(from)), To: new(uint64(r.cfg.ID)), Term: &to})
}
