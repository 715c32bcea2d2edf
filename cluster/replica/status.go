package replica

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/waystation/waystation/storage"
)

// Status describes a replica.
type Status struct {
	Leadership
	Commit, Applied uint64
	// First and Last are the indexes of the log's first and last entries. The log is empty if First
	// is Last+1.
	First, Last uint64
	// Conf is raft's current configuration. It is shared and must not be modified. Alone and
	// SoleVoter are derived from it.
	Conf             *Conf
	Alone, SoleVoter bool
	// Established is set if this replica leads and has applied the first entry of its term, so that
	// Conf includes all changes by earlier leaders. If the last change removed a voter, enough
	// voters have also stored that change for the removed replica to be deleted safely.
	Established bool
	// Acked records how far each other replica has its log on disk. It is shared and must not be
	// modified. The caller stores it periodically, for Config.Acked.
	Acked []Acked
	// Terms holds the terms of the log's entries, including truncated ones.
	Terms Terms
}

// CommittedTerms returns the terms of the entries that the replica knows to be committed.
func (s *Status) CommittedTerms() Terms { return s.Terms.upTo(s.Commit) }

// Progress is a leader's view of another replica.
type Progress struct {
	Replica storage.ReplicaID
	// Match is the last index that the replica is known to have on disk.
	Match uint64
	// Learner is set if the replica does not vote.
	Learner bool
	// Active is set if the replica has sent a message within the last election timeout.
	Active bool
	// NeedsSnapshot is set if the replica is receiving a snapshot or needs one.
	NeedsSnapshot bool
	// CatchingUp is set if the replica is being sent entries from disk, or has many committed
	// entries left to apply. If it became the leader now, proposals would wait.
	CatchingUp bool
	// KeepsUp is true if the replica is far and has all entries that were committed a short time ago (0.5 to 1 election timeouts). The
	// lag of a far replica is measured in time and not in entries, because the entries of a whole round trip are always in flight.
	KeepsUp bool
}

// Status returns the replica's status as of the last Ready.
func (r *Replica) Status() Status {
	applied := r.rn.BasicStatus().Applied
	return Status{
		Leadership: r.leadership, Commit: r.hardState.Commit, Applied: applied,
		First: r.log.truncated.Index + 1, Last: r.log.written,
		Conf: r.conf, Alone: r.Alone(), SoleVoter: r.SoleVoter(),
		Established: r.leadership.Leads && r.termStart != 0 && applied >= r.termStart && r.removalConfirmed(),
		Acked:       r.ackedSnapshot(),
		Terms:       r.terms,
	}
}

// Progress returns the leader's view of the other replicas, sorted by id, or nil if this replica
// does not lead.
//
// Active is computed here. Raft clears its own flag at every quorum check, so all replicas would
// look inactive just after one.
func (r *Replica) Progress() []Progress {
	if r.rn.BasicStatus().RaftState != raft.StateLeader {
		return nil
	}
	var out []Progress
	r.rn.WithProgress(func(id uint64, typ raft.ProgressType, pr tracker.Progress) {
		if id == uint64(r.cfg.ID) {
			return
		}
		out = append(out, Progress{
			Replica: storage.ReplicaID(id), Match: pr.Match, Learner: typ == raft.ProgressTypeLearner,
			Active:        r.active(id),
			CatchingUp:    r.catchUpOf(storage.ReplicaID(id)) != nil || slices.Contains(r.catchUps.applying, id),
			KeepsUp:       r.keepsUp(storage.ReplicaID(id), &pr),
			NeedsSnapshot: pr.State == tracker.StateSnapshot || pr.Match < r.log.truncated.Index,
		})
	})
	slices.SortFunc(out, func(a, b Progress) int { return cmp.Compare(a.Replica, b.Replica) })
	return out
}

// Successor returns the active voter with the longest log, which can take over the leadership
// soonest, or 0.
func (r *Replica) Successor() (id storage.ReplicaID) {
	var match uint64
	for _, p := range r.Progress() {
		if p.Active && !p.Learner && r.conf.Votes(p.Replica) && p.Match > match {
			id, match = p.Replica, p.Match
		}
	}
	return id
}

// progressOf returns the replication progress that raft tracks for the given replica.
func (r *Replica) progressOf(of storage.ReplicaID) (found tracker.Progress) {
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if id == uint64(of) {
			found = pr
		}
	})
	return found
}
