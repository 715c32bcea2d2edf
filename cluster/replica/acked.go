package replica

import (
	"cmp"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
)

// Acked is a promise that a replica made: in Term it had the log of that term's
// leader on disk, up to Index. Such promises only grow, by term and then by index,
// since nobody overwrites what it acknowledged to a leader while that leads. So a
// replica that starts with less than it once acknowledged has lost a part of its log:
// its data folder was rolled back, or its disk dropped writes that it had confirmed.
type Acked struct {
	Replica     storage.ReplicaID
	Term, Index uint64
}

// Compare orders promises of one replica by their age.
func (a Acked) Compare(b Acked) int {
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index))
}

// MergeAcked adds the promise a to a list that has one for each replica, and says
// whether it was news.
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

// recordAcked notes what a message that raft has taken says about its sender's log: a
// follower's acknowledgement, or a leader's heartbeat, which carries how far the
// leader's own log is on disk (post).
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

// ackedSnapshot returns the promises of the group's other replicas, in a slice that never
// changes.
func (r *Replica) ackedSnapshot() []Acked {
	if r.ackedShared == nil && len(r.acked) > 0 {
		r.acked = slices.DeleteFunc(r.acked, func(a Acked) bool { return !r.conf.Empty() && !r.conf.Has(a.Replica) })
		r.ackedShared = slices.Clone(r.acked)
	}
	return r.ackedShared
}

// Reminded tells a replica that is held what another one knows of its promises. If it
// has less than that on disk, it must not run: the error is ErrRolledBack.
func (r *Replica) Reminded(a Acked) error {
	has := Acked{Replica: r.cfg.ID, Term: r.cfg.Start.HardState.Term, Index: r.cfg.Start.Last.Index}
	if !r.heldAtStart || a.Replica != has.Replica || a.Compare(has) <= 0 {
		return nil
	}
	return fmt.Errorf("%w: it had entries up to %d in term %d on disk, and now ends at %d in term %d", ErrRolledBack, a.Index, a.Term, has.Index, has.Term)
}

// Admit lets a replica that was held take part. It does nothing for others.
func (r *Replica) Admit() {
	if !r.heldAtStart {
		return
	}
	r.heldAtStart = false
	r.termJumpTick = r.ticks + uint64(r.cfg.ElectionTicks) - 2 // raft's timeout is longer
	if r.SoleVoter() {
		_ = r.Campaign() // fails only while a change of voters is not applied: the election timeout follows
	}
}

// Held says that the replica does not take part yet.
func (r *Replica) Held() bool { return r.heldAtStart }

// CommitJob returns a job that writes the commit index if the log has an older one,
// else nil. After a crash the replica then knows what was committed up to here.
func (r *Replica) CommitJob() *AppendJob {
	if !r.hardStateDirty || r.rn.HasReady() {
		return nil
	}
	hard := r.hardState
	r.hardStateDirty = false
	return &AppendJob{HardState: &hard, Sync: true}
}
