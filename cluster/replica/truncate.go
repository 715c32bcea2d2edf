package replica

import (
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/waystation/waystation/internal/invariant"
	"github.com/waystation/waystation/storage"
)

// Truncate truncates the log up to at most upTo and returns the job to write, or false if nothing
// can be truncated. The caller guarantees that the state is durable up to upTo. Entries that
// another replica still needs are kept, except those at or below floor. A replica that needs those
// gets a snapshot.
func (r *Replica) Truncate(upTo, floor uint64) (TruncateJob, bool, error) {
	r.durableState = max(r.durableState, upTo)
	upTo = min(r.durableState, r.rn.BasicStatus().Applied, r.log.written, max(r.truncateBound(), floor))
	if upTo <= r.log.truncated.Index {
		return TruncateJob{}, false, nil
	}
	term, err := r.log.Term(upTo)
	if err != nil {
		return TruncateJob{}, false, fmt.Errorf("truncate log to %d: %w", upTo, err)
	}
	// Move the truncation point before the job is written, so that reads below it return
	// ErrCompacted regardless of the write's progress.
	to := storage.LogPosition{Index: upTo, Term: term}
	if !invariant.Broken(invariant.Unavailable) {
		r.log.truncated = to
	}
	return TruncateJob{To: to}, true, nil
}

// truncateBound returns the highest index that no other replica needs. Only the leader can compute
// it; followers receive it in heartbeats.
func (r *Replica) truncateBound() uint64 {
	if r.Alone() {
		return r.log.written
	}
	if r.rn.BasicStatus().RaftState != raft.StateLeader {
		return r.leaderTruncateBound
	}
	bound := r.log.written
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if id != uint64(r.cfg.ID) {
			bound = min(bound, r.neededAfter(&pr))
		}
	})
	return max(bound, r.log.truncated.Index)
}

// neededAfter returns the index after which a replica needs the log's entries.
func (r *Replica) neededAfter(pr *tracker.Progress) uint64 {
	first := r.log.truncated.Index
	switch {
	case pr.State == tracker.StateSnapshot:
		// The snapshot in transit is at least this new.
		return pr.PendingSnapshot
	case pr.Match == 0:
		// The replica has not responded in this term, and may need everything.
		return first
	case pr.Match < first && pr.Next <= first+1:
		// The replica waits for a snapshot, which will cover all that can be truncated.
		return r.log.written
	case pr.Match < first:
		// The replica has just installed a snapshot.
		return pr.Next - 1
	}
	return pr.Match
}
