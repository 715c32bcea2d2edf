package cluster

import (
	"math"
	"time"

	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/space"
)

// A replica on a full disk accepts no entries. So it never learns that its packets were settled, and cannot free their files.
// A snapshot ends this deadlock once the group's backlog is small:
//
//  1. The leader truncates its log past the replica, so that raft sends a snapshot.
//  2. The receiver lets a small snapshot use the disk's reserve.
//  3. The new state refers to none of the old files, so the collector frees them.

const (
	// smallBacklogBytes is the largest backlog of a group for which its leader starts these steps.
	smallBacklogBytes = spaceCheckBytes / 2
	// reserveSnapshotPause is the time between two snapshots of a group that may use the reserve. The receiver cannot know
	// a snapshot's size in advance, so each attempt with a large one is wasted.
	reserveSnapshotPause = 30 * time.Second
)

// stuckReplicas returns the replicas on full disks that lack entries of g's log, if this node leads g and its backlog is small.
// It also returns the index that all other replicas have reached.
func (g *raftGroup) stuckReplicas() (stuck []storage.ReplicaID, othersMatch uint64) {
	isFull, s := g.engine.cfg.ReplicaDiskFull, g.status.Load()
	if isFull == nil || s == nil || g.failure.Load() != nil {
		return nil, 0
	}
	othersMatch = math.MaxUint64
	for _, p := range s.progress {
		if p.Replica == g.replica || !isFull(g.id, p.Replica) {
			othersMatch = min(othersMatch, p.Match)
		} else if p.Match < s.Applied && !p.NeedsSnapshot {
			stuck = append(stuck, p.Replica)
		}
	}
	if planner, ok := g.sm.(SpillPlanner); ok && len(stuck) > 0 && planner.LiveBytes() > smallBacklogBytes {
		return nil, 0
	}
	return stuck, othersMatch
}

// truncationsForStuckReplicas plans to truncate the whole log of each group that has a stuck replica.
func (t *truncator) truncationsForStuckReplicas() (truncations []truncation) {
	for _, g := range t.engine.allGroups() {
		if stuck, _ := g.stuckReplicas(); len(stuck) > 0 && g.applied.Load() > g.truncateTo.Load() {
			truncations = append(truncations, truncation{group: g, upTo: g.applied.Load(), settledOnly: true, skipSurvey: true})
		}
	}
	return truncations
}

// giveUpOnStuckReplicas returns the index up to which g's log may be truncated although stuck replicas need it, or 0.
func (g *raftGroup) giveUpOnStuckReplicas() (floor uint64) {
	stuck, othersMatch := g.stuckReplicas()
	for _, r := range stuck {
		g.engine.ReportUnreachable(g.id, r) // otherwise raft assumes that the dropped appends have arrived
		floor = othersMatch
	}
	return floor
}

// admitSnapshot returns how many bytes of a snapshot may be staged before the free space is checked again, or why none may.
// The caller holds Engine.receiveSemaphore.
func (e *Engine) admitSnapshot(g *raftGroup) (bytes uint64, err error) {
	if err = e.checkSpace(); err == nil {
		return spaceCheckBytes, nil
	}
	if e.ctx.Err() != nil || e.cfg.Room == nil || time.Since(g.reserveUsedAt) < reserveSnapshotPause {
		return 0, err
	}
	g.reserveUsedAt = time.Now()
	return uint64(min(e.room(space.SmallSnapshot), spaceCheckBytes)), nil
}
