package cluster

import (
	"time"

	"github.com/waystation/waystation/cluster/replica"
	"github.com/waystation/waystation/storage"
)

// Status describes this node's replica of one group. The fields are read one after another while
// the group runs, so they are not an atomic snapshot.
type Status struct {
	Group   storage.RaftGroupID
	Replica storage.ReplicaID
	// Leader is the leading replica, or 0 if unknown. Leads is set if this replica leads in Term.
	Leader storage.ReplicaID
	Leads  bool
	Term   uint64
	// Established is set if this replica leads and has applied the first entry of Term, so that
	// Conf includes all changes by earlier leaders. If the last change removed a voter, enough
	// voters have also stored that change for the removed replica to be deleted safely.
	Established bool
	// Commit is the last index known to be committed. Applied is the last index applied by this
	// replica.
	Commit, Applied uint64
	// First and Last are the indexes of the log's first and last entries. The log is empty if First
	// is Last+1.
	First, Last uint64
	// LogBytes is the size of the group's entries in the log.
	LogBytes int64
	// CacheBytes is the size of the group's entry cache.
	CacheBytes int64
	// Conf is the configuration after the last applied change.
	Conf replica.Conf
	// SlowestApply is the longest time that applying one entry took within the last minute,
	// including the current entry. Later entries waited that long.
	SlowestApply time.Duration
	// Terms holds the terms of the entries up to Commit. It is shared and must not be modified.
	Terms replica.Terms
	// Progress is the leader's view of the other replicas at its last tick, sorted by id. It is nil
	// on followers and must not be modified.
	Progress []replica.Progress
	// Snapshots lists the snapshots that this leader is sending, or that wait to be sent.
	Snapshots []replica.SnapshotProgress
	// Err is the reason why the replica has stopped, or nil. It wraps ErrQuarantined if the replica
	// must be replaced.
	Err error
}

// Status returns the status of a group. Err is ErrNoGroup if this node has no replica of it.
func (e *Engine) Status(id storage.RaftGroupID) Status {
	g := e.group(id)
	if g == nil {
		return Status{Group: id, Err: ErrNoGroup}
	}
	s := g.status.Load()
	out := Status{
		Group: id, Replica: g.replica, Leader: s.Leader, Term: s.Term,
		Commit: s.Commit, Applied: g.applied.Load(), First: s.First, Last: s.Last,
		LogBytes: e.cfg.Log.Bytes(id), CacheBytes: g.cache.Bytes(),
		Progress: s.progress, SlowestApply: g.applyTimer.recentMax(), Terms: s.CommittedTerms(),
	}
	if s.Conf != nil {
		out.Conf = *s.Conf
	}
	out.Leads = g.leaderTerm.Load() == s.Term && s.Leads
	out.Established = out.Leads && s.Established
	if f := g.failure.Load(); f != nil {
		out.Err, out.Leads, out.Established, out.Leader, out.Progress = f.err, false, false, 0, nil
	}
	if out.Leads {
		out.Snapshots = e.senderFor(g).progress(g)
	}
	return out
}

// HasNoOtherReplica reports whether this node has no other replica of group g to send entries to: either its
// replica is the group's only one, or it has no replica of the group.
func (e *Engine) HasNoOtherReplica(g storage.RaftGroupID) bool {
	gr := e.group(g)
	return gr == nil || gr.status.Load().Alone
}

// Groups returns the groups of which this node has a replica, sorted by id.
func (e *Engine) Groups() []storage.RaftGroupID {
	groups := e.allGroups()
	ids := make([]storage.RaftGroupID, len(groups))
	for i, g := range groups {
		ids[i] = g.id
	}
	return ids
}
