package replica

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
)

// indexUnknown stands for the index of a proposed entry that Ready has not returned yet.
const indexUnknown = math.MaxUint64

// ProposeConf proposes a configuration change if this replica leads in term. ErrNotLeader and
// ErrDropped are as in Propose. It returns ErrConf if the change is invalid, if the previous change
// is not applied yet (raft would silently replace the new one with an empty entry), or if too few
// voters have stored the previous change.
//
// A change that removes a voter always goes through a joint configuration; relaxVoteCheck depends
// on that.
func (r *Replica) ProposeConf(term uint64, cc *pb.ConfChangeV2) error {
	s := r.rn.BasicStatus()
	if s.RaftState != raft.StateLeader || s.GetTerm() != term {
		return ErrNotLeader
	}
	if r.termStart == 0 || s.Applied < r.termStart || r.leavingJoint || r.confChangeTerm == term && s.Applied < r.confChangeIndex {
		return fmt.Errorf("%w: an earlier change is in progress", ErrConf)
	}
	if r.conf.Joint() != cc.LeaveJoint() {
		return fmt.Errorf("%w: a joint configuration must be left before the next change", ErrConf)
	}
	if !r.removalConfirmed() {
		return fmt.Errorf("%w: too few voters have stored the previous change", ErrConf)
	}
	next, refused := r.conf.Next(cc)
	if refused != nil {
		return refused
	}
	if !r.conf.Joint() && !next.Joint() && r.conf.losesVotes(next) {
		cc.Transition = pb.ConfChangeTransitionJointImplicit.Enum()
	}
	err := r.rn.ProposeConfChange(cc)
	if errors.Is(err, raft.ErrProposalDropped) {
		return ErrDropped
	}
	if err == nil {
		r.confChangeIndex, r.confChangeTerm = indexUnknown, term
	}
	return err
}

// applyConf switches raft to the configuration that the apply loop has stored.
func (r *Replica) applyConf(e *storage.Entry) {
	cc, err := ConfChange(e)
	if err != nil {
		panic(err) // the apply loop would have failed on this entry
	}
	next, refused := r.conf.Next(cc)
	if refused != nil {
		return
	}
	if got := fromConfState(r.rn.ApplyConfChange(cc)); !got.Equal(next) {
		panic(fmt.Sprintf("entry %d changes the configuration to %v, raft says %v", e.Index, next, got))
	}
	before := r.conf
	r.conf = &next
	if r.leadership.Leads && !next.Joint() && before.losesVotes(next) {
		r.removalIndex = r.log.written
		r.proposeRemovalBarrier()
	}
}

// transferIfOutgoing starts a leadership transfer if this leader is only an outgoing voter. It runs
// before raft learns that the joint configuration is applied, and raft does not leave that
// configuration during a transfer. Otherwise the leader would step down on applying its own
// removal, possibly with later entries that no other replica has. Voters that do not know yet that
// the removal is committed would need its vote, which raft denies to candidates with shorter logs.
func (r *Replica) transferIfOutgoing() {
	if !r.conf.Joint() || !r.conf.AutoLeave || slices.Contains(r.conf.Voters, r.cfg.ID) {
		return
	}
	var to Progress
	for _, p := range r.Progress() {
		if !slices.Contains(r.conf.Voters, p.Replica) {
			continue
		}
		if to.Replica == 0 || p.Active && !to.Active || p.Active == to.Active && p.Match > to.Match {
			to = p
		}
	}
	if to.Replica != 0 {
		r.rn.TransferLeader(uint64(to.Replica))
	}
}

// removalConfirmed reports whether a majority of the remaining voters know, on disk, that the last
// removal of a voter is committed. Until then they may need the removed voter's vote to elect a
// leader. So the removal is not reported, and no other change is accepted.
//
// An entry proposed after the removal was applied here is sent with a commit index that covers the
// removal, and followers write both together. Once that entry is committed, the removal is
// confirmed. The first entry of a term has the same effect.
func (r *Replica) removalConfirmed() bool {
	return r.removalIndex == 0 || r.hardState.Commit > r.removalIndex
}

// proposeRemovalBarrier proposes an empty entry to confirm a removal, if no other entry has
// followed. The proposal may be dropped, for example during a leadership transfer; the next tick
// retries.
func (r *Replica) proposeRemovalBarrier() {
	if r.removalIndex != 0 && r.log.written == r.removalIndex && !r.removalConfirmed() {
		_ = r.rn.Propose(nil)
	}
}

// syncCommitOfConfChange syncs the commit index when it covers a configuration change. Normally the
// commit index is written with the next append. But a replica that forgot in a crash that a removal
// was committed would wait for votes from replicas that have been deleted since.
func (r *Replica) syncCommitOfConfChange(jobs *Jobs) {
	if jobs.Apply == nil || !slices.ContainsFunc(jobs.Apply.Entries, changesMembers) {
		return
	}
	if jobs.Append == nil {
		if !r.hardStateDirty {
			return
		}
		jobs.Append = &AppendJob{}
	}
	jobs.Append.Sync = true
	if r.hardStateDirty {
		hard := r.hardState
		jobs.Append.HardState, r.hardStateDirty = &hard, false
	}
}

func changesMembers(e storage.Entry) bool { return pb.EntryType(e.Type) != pb.EntryNormal }

// recordConfChange records the position of the newest configuration change, including one that raft
// proposed itself. While that change is unapplied, raft would replace another change with an empty
// entry, and its proposer would never get a result.
func (r *Replica) recordConfChange(ents []storage.Entry) {
	for i := range ents {
		if IsConfChange(&ents[i]) {
			r.confChangeIndex, r.confChangeTerm = ents[i].Index, ents[i].Term
		}
	}
}
