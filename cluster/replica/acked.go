package replica

import (
	"cmp"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
)

// Acked records that a replica had the log of Term's leader on disk up to Index. A replica's Acked
// only grows, by term and then by index, because acknowledged entries are not overwritten during
// their leader's term. A replica that starts with less has therefore lost part of its log: its data
// folder was rolled back, or its disk lost synced writes.
type Acked struct {
	Replica     storage.ReplicaID
	Term, Index uint64
}

// Compare orders two records of one replica, older first.
func (a Acked) Compare(b Acked) int {
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index))
}

// MergeAcked merges a into list, which has one record per replica, and reports whether the list
// changed.
func MergeAcked(list []Acked, a Acked) ([]Acked, bool) {
	i := slices.IndexFunc(list, func(x Acked) bool { return x.Replica == a.Replica })
	switch {
	case i < 0:
		return append(list, a), true
	case a.Compare(list[i]) <= 0:
		return list, false
	}
	list[i] = a
	return list, true
}

// recordAcked records how far the sender of an accepted message has its log on disk. A follower
// reports that in its acknowledgements, a leader in its heartbeats (see routeMessage).
func (r *Replica) recordAcked(m *pb.Message) {
	a := Acked{Replica: storage.ReplicaID(m.GetFrom()), Term: m.GetTerm()}
	switch m.GetType() {
	case pb.MsgAppResp:
		if m.GetReject() || !r.leadership.Leads || m.GetTerm() != r.leadership.Term {
			return
		}
		a.Index = m.GetIndex()
	case pb.MsgHeartbeat:
		if m.GetTerm() < r.hardState.Term {
			return
		}
		a.Index = m.GetLogTerm()
	}
	if a.Index == 0 {
		return
	}
	var news bool
	if r.acked, news = MergeAcked(r.acked, a); news {
		r.ackedShared = nil
	}
}

// ackedSnapshot returns the records of the group's other replicas in an immutable slice.
func (r *Replica) ackedSnapshot() []Acked {
	if r.ackedShared == nil && len(r.acked) > 0 {
		r.acked = slices.DeleteFunc(r.acked, func(a Acked) bool { return !r.conf.Empty() && !r.conf.Has(a.Replica) })
		r.ackedShared = slices.Clone(r.acked)
	}
	return r.ackedShared
}

// CheckAcked checks a held replica against another node's record of what it acknowledged. If the
// replica started with less on disk, it must not run, and the error is ErrRolledBack.
func (r *Replica) CheckAcked(a Acked) error {
	has := Acked{Replica: r.cfg.ID, Term: r.cfg.Start.HardState.Term, Index: r.cfg.Start.Last.Index}
	if !r.heldAtStart || a.Replica != has.Replica || a.Compare(has) <= 0 {
		return nil
	}
	return fmt.Errorf("%w: it had entries up to %d in term %d on disk, and now ends at %d in term %d", ErrRolledBack, a.Index, a.Term, has.Index, has.Term)
}

// EndStartupHold ends the hold of Config.HoldAtStart. It does nothing if the replica is not held.
func (r *Replica) EndStartupHold() {
	if !r.heldAtStart {
		return
	}
	r.heldAtStart = false
	r.termJumpTick = r.ticks + uint64(r.cfg.ElectionTicks) - 2 // before raft's earliest election timeout
	if r.SoleVoter() {
		_ = r.Campaign() // fails only while a configuration change is unapplied; the election timeout then retries
	}
}

// Held reports whether the replica is still kept out of its group.
func (r *Replica) Held() bool { return r.heldAtStart }

// CommitJob returns a job that writes the commit index, or nil if the log already has it. The
// replica then still knows after a crash which entries were committed.
func (r *Replica) CommitJob() *AppendJob {
	if !r.hardStateDirty || r.rn.HasReady() && r.applyFetch.job == nil { // during that fetch, raft always has a Ready
		return nil
	}
	hard := r.hardState
	r.hardStateDirty = false
	return &AppendJob{HardState: &hard, Sync: true}
}
