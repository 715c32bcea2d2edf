package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
	"github.com/waystation/waystation/storage/space"
)

// scrubber removes erased content from this node's files. Apply has only removed it from the state's
// live records. One pass serves all groups that need it, and all their erases so far:
//
//  1. Rewrite each group's range of the state. This comes first, so that it does not rewrite the
//     payloads that the next step spills, which hold nothing erased.
//  2. Spill and truncate each group's log through its erase, in the truncator's usual order. If the
//     disk has no room for a copy of the logs, detach and truncate the entries of all groups first.
//  3. Move all live entries of all groups to new segment files, spill all detached entries, and remove the old files.
//  4. Wait until the replaced tables are deleted, and until no snapshot is staged.
//  5. Sync a record of each group's index (scrubrecord.go).
//
// Each step can be repeated, so a pass that fails or is interrupted by a crash simply starts again.
// The scrubber looks for work when a replica starts or installs a snapshot, at each timed check, and
// when it is asked for a confirmation. So Apply pays nothing for it.
type scrubber struct {
	engine *Engine
	wakeup chan struct{}
	// activity says what the pass is doing or why it has failed; nil between passes.
	activity atomic.Pointer[string]

	mu      sync.Mutex
	removed map[storage.RaftGroupID]StateMachine // requested scrubs of removed replicas
	holds   []*scrubHold
}

// Eraser is implemented by a StateMachine whose entries can erase content.
type Eraser interface {
	// LastErase returns the index of the last applied entry that has erased content, or 0. The
	// state's records and all later spills must be free of that content. It is called from any
	// goroutine.
	LastErase() uint64
}

const (
	// scrubRetryDelay is the first pause after a failed pass. It doubles up to maxScrubRetryDelay,
	// because a pass that fails late has rewritten much.
	scrubRetryDelay    = time.Second
	maxScrubRetryDelay = time.Minute
	// scrubPollInterval is the time between two checks whether a log is truncated.
	scrubPollInterval = 50 * time.Millisecond
	// collectPollInterval is the time between two checks whether the collector has freed all old files.
	collectPollInterval = 250 * time.Millisecond
	// scrubGraceTimeouts is for how many election timeouts the log is kept for a replica that
	// lacks the erase. A replica that is only a little behind then needs no snapshot.
	scrubGraceTimeouts = 2
	// scarceScrubGrace replaces that time if a snapshot may not fit on the disks. It outlasts a node's restart.
	scarceScrubGrace = 2 * time.Minute
	// scrubSpillBytes limits the spill of one round, so that the truncator's other rounds get a turn.
	scrubSpillBytes = 128 << 20
)

// scrubTarget is one group's part of a pass.
type scrubTarget struct {
	id    storage.RaftGroupID
	sm    StateMachine
	group *raftGroup  // nil for a removed replica
	done  scrubRecord // to write at the end
	files storage.ReplacedFiles
}

func newScrubber(e *Engine) *scrubber {
	return &scrubber{engine: e, wakeup: make(chan struct{}, 1), removed: map[storage.RaftGroupID]StateMachine{}}
}

// wake makes the scrubber look for work. It does not block.
func (s *scrubber) wake() { cadence.Wake(s.wakeup) }

func (s *scrubber) loop() {
	e := s.engine
	for delay := (cadence.Backoff{Min: scrubRetryDelay, Max: maxScrubRetryDelay}); woken(e.ctx, s.wakeup); {
		err := e.fatalIfSyncFailed(s.runPass(e.ctx))
		if err == nil {
			s.activity.Store(nil)
			delay.Reset()
			continue
		}
		if e.ctx.Err() != nil || e.failed.Load() {
			return
		}
		e.cfg.Logger.Warn("erased content is still on disk; trying again later", "err", err)
		s.report(describeObstacle(err))
		if !s.pause(delay.Next()) {
			return
		}
		s.wake()
	}
}

// pause waits after a failed pass, but only until the room on disk has doubled. It returns false if the engine stops.
func (s *scrubber) pause(length time.Duration) bool {
	room := max(s.engine.scrubRoom(), spillOvershootBytes)
	for ; length > 0 && s.engine.scrubRoom()/2 < room; length -= scrubRetryDelay {
		if !cadence.Sleep(s.engine.ctx, min(length, scrubRetryDelay)) {
			return false
		}
	}
	return true
}

func describeObstacle(err error) string {
	if errors.Is(err, storage.ErrNoRoom) {
		return err.Error() + ". Let workers process the backlog, purge it, or enlarge the disk"
	}
	return err.Error()
}

func (s *scrubber) report(activity string) { s.activity.Store(&activity) }

func (s *scrubber) runPass(ctx context.Context) error {
	e, begin := s.engine, time.Now()
	targets, err := s.removedTargets()
	if targets = append(targets, s.runningTargets()...); err != nil || len(targets) == 0 {
		return err
	}
	s.report("rewriting the state")
	for _, t := range targets {
		lower, upper := t.sm.KeyRange()
		if t.files, err = e.cfg.State.Scrub(ctx, lower, upper, scrubPacer{logCleaner{e}}); err != nil {
			return err
		}
	}
	graceEnd := e.sinceOpen() + s.grace()
	if _, err = s.truncateLogs(s.detachIfNoRoom(), graceEnd); err != nil {
		return err
	}
	if targets, err = s.truncateLogs(targets, graceEnd); err != nil {
		return err
	}
	s.report("rewriting the log")
	if err := s.scrubLog(ctx); err != nil {
		return err
	}
	for _, t := range targets {
		if err := s.finish(ctx, t); err != nil {
			return err
		}
		e.cfg.Logger.Info("erased content removed from disk", "group", t.id, "replica", t.done.replica, "took", time.Since(begin).Round(time.Millisecond))
	}
	return nil
}

// grace returns for how long a pass keeps the logs for replicas that are behind.
func (s *scrubber) grace() time.Duration {
	e := s.engine
	if e.scrubRoom() < e.cfg.Log.DiskBytes()+e.cfg.State.DiskBytes() {
		return scarceScrubGrace
	}
	return scrubGraceTimeouts * e.snapshotSender.electionTimeout()
}

// runningTargets lists the running replicas whose last erase is not scrubbed.
func (s *scrubber) runningTargets() (targets []*scrubTarget) {
	for _, g := range s.engine.allGroups() {
		if index, ok := g.unscrubbedErase(); ok && g.failure.Load() == nil && !s.isHeld(g.id, index) {
			g.cache.Shrink() // the cache may hold the erased content
			targets = append(targets, &scrubTarget{id: g.id, sm: g.sm, group: g, done: scrubRecord{g.replica, index}})
		}
	}
	return targets
}

// removedTargets lists the requested scrubs of removed replicas. It deletes their data once more,
// because a crash may have interrupted RemoveGroup.
func (s *scrubber) removedTargets() (targets []*scrubTarget, err error) {
	s.mu.Lock()
	requested := maps.Clone(s.removed)
	s.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(requested)) {
		if s.isHeld(id, allErases) {
			continue
		}
		t, err := s.prepareRemoved(id, requested[id])
		if err != nil {
			return nil, err
		}
		if t == nil {
			s.forgetRemoved(id)
		} else {
			targets = append(targets, t)
		}
	}
	return targets, nil
}

// prepareRemoved returns nil if the replica is scrubbed already, or a new one has replaced it.
func (s *scrubber) prepareRemoved(id storage.RaftGroupID, sm StateMachine) (*scrubTarget, error) {
	e := s.engine
	e.addMu.Lock()
	defer e.addMu.Unlock()
	r, _, err := storedRecord(e.cfg.Log, id)
	if err != nil || e.group(id) != nil || r.State != storage.ReplicaTombstone || e.scrubbedIndex(id, r.Replica) == allErases {
		return nil, err
	}
	if e.scrubRoom() <= 0 {
		return nil, fmt.Errorf("scrub removed replica: %w", storage.ErrNoRoom)
	}
	t := &scrubTarget{id: id, sm: sm, done: scrubRecord{r.Replica, allErases}}
	return t, e.deleteReplicaData(&raftGroup{id: id, replica: r.Replica, sm: sm})
}

func (s *scrubber) forgetRemoved(id storage.RaftGroupID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.removed, id)
}

// detachIfNoRoom detaches the applied entries of all groups, unless the logs fit twice into the scrub's room. It returns
// how far each log must then be truncated. The groups share the files, so a copy of one group's entries frees nothing.
// The collector instead copies and frees one file at a time.
func (s *scrubber) detachIfNoRoom() (detached []*scrubTarget) {
	e := s.engine
	groups, room := e.allGroups(), e.scrubRoom()
	for _, g := range groups {
		room -= 2 * g.sizes.retained()
	}
	if room >= 0 || !e.mayDetach() {
		return nil
	}
	for _, g := range groups {
		if sm, ok := g.sm.(Detacher); ok && g.failure.Load() == nil {
			g.detachAll()
			detached = append(detached, &scrubTarget{id: g.id, group: g, done: scrubRecord{index: sm.Spilled()}})
		}
	}
	return detached
}

// truncateLogs blocks until the targets' logs are truncated through their erases. It returns the
// targets without those whose replicas have stopped meanwhile.
func (s *scrubber) truncateLogs(targets []*scrubTarget, graceEnd time.Duration) ([]*scrubTarget, error) {
	e := s.engine
	for {
		targets = slices.DeleteFunc(targets, func(t *scrubTarget) bool { return t.group != nil && t.group.failure.Load() != nil })
		waiting := false
		for _, t := range targets {
			if t.group != nil && e.cfg.Log.Truncated(t.id).Index < t.done.index {
				waiting = true
				s.requestTruncation(t.group, t.done.index, e.sinceOpen() < graceEnd)
			}
		}
		if !waiting {
			return targets, nil
		}
		if !cadence.Sleep(e.ctx, scrubPollInterval) {
			return nil, ErrStopped
		}
	}
}

// requestTruncation is called repeatedly until g's log is truncated through index. With patient it
// waits for the replicas that still need these entries.
func (s *scrubber) requestTruncation(g *raftGroup, index uint64, patient bool) {
	t := s.engine.truncator
	switch {
	case g.logPinned.Load():
		s.report("waiting for a snapshot to be sent")
	case patient && g.truncateTo.Load() >= index:
		s.report("waiting for a replica that is behind, for at most two minutes")
	case s.engine.scrubRoom() < spillOvershootBytes:
		s.report("waiting for free disk space")
	default:
		s.report("copying the waiting packets out of the log")
	}
	if g.scrubTo.Store(index); !patient {
		g.scrubFloor.Store(index)
	}
	if upTo := g.truncateTo.Load(); upTo >= index {
		t.truncate(g, upTo)
	} else {
		t.wake()
	}
}

// scrubTruncations plans the truncations that a scrub waits for, and the budget of their spills.
func (t *truncator) scrubTruncations() (truncations []truncation, budget *int64) {
	for _, g := range t.engine.allGroups() {
		if upTo := g.scrubTo.Load(); upTo > g.truncateTo.Load() && upTo >= g.status.Load().First && g.canSpill() {
			truncations = append(truncations, truncation{group: g, upTo: upTo, settledOnly: true, skipSurvey: true})
		}
	}
	if len(truncations) == 0 {
		return nil, nil
	}
	return truncations, new(min(t.engine.scrubRoom()/2, scrubSpillBytes))
}

// scrubRoom returns how many bytes a scrub may write now.
func (e *Engine) scrubRoom() int64 { return max(e.room(space.Erase), 0) }

// scrubPacer implements storage.ScrubPacer.
type scrubPacer struct{ logCleaner }

// HasRoom implements storage.ScrubPacer.
func (p scrubPacer) HasRoom(bytes int64) bool { return p.engine.scrubRoom() >= bytes }

// BeforeCopy implements storage.CleanupPacer.
func (p scrubPacer) BeforeCopy(bytes int) bool {
	return p.HasRoom(int64(bytes)) && p.engine.background.wait(bytes)
}

// scrubLog replaces all files of the log. The collector empties the files that hold detached entries.
func (s *scrubber) scrubLog(ctx context.Context) error {
	e := s.engine
	err := e.cfg.Log.Scrub(ctx, scrubPacer{logCleaner{e}})
	for ; errors.Is(err, raftlog.ErrDetachedLeft); err = e.cfg.Log.FinishScrub() {
		activity := "copying the waiting packets out of old files, or waiting for a backup or a snapshot that reads these files"
		if obstacle := e.collector.obstacle.Load(); obstacle != nil {
			activity = "waiting to free old files of the log: " + *obstacle
		}
		s.report(activity)
		e.collector.hurry()
		if !cadence.Sleep(ctx, collectPollInterval) {
			return ErrStopped
		}
	}
	return err
}

// finish waits for the last files that may hold a target's erased content, and syncs its record.
func (s *scrubber) finish(ctx context.Context, t *scrubTarget) error {
	e := s.engine
	s.report("waiting for an earlier read to release old files: a count for a listing or for the metrics, a backup, a verification or a snapshot")
	if err := t.files.Wait(ctx); err != nil {
		return err
	}
	if t.group != nil {
		s.report("waiting for a snapshot to be received")
		if err := s.waitForStage(ctx, t.group); err != nil {
			return err
		}
	}
	s.report("recording the removal")
	write := func(b *raftlog.LogBatch) { b.PutNodeRecord(scrubKey(t.id), t.done.marshal()) }
	if err := e.writeSynced(write); err != nil {
		return err
	}
	if t.group == nil {
		s.forgetRemoved(t.id)
	}
	return nil
}

// waitForStage blocks until g has no staged snapshot, which may be older than the erase. It fails if
// the replica stops, because a stopped replica may keep its stage.
func (s *scrubber) waitForStage(ctx context.Context, g *raftGroup) error {
	for {
		limited, cancel := context.WithTimeout(ctx, time.Second)
		err := s.engine.cfg.State.WaitForStage(limited, g.id)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		if g.failure.Load() != nil {
			return g.stoppedErr()
		}
	}
}
