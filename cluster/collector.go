package cluster

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
	"github.com/waystation/waystation/storage/space"
)

// collector frees the files that hold detached entries (detach.go). While there are such files, it makes a pass over them
// every few seconds, oldest first:
//
//  1. It reads from the state which ranges of entries each file holds.
//  2. It estimates how much of each changed file is still needed (collector_survey.go).
//  3. It empties a file that is settled or sparse, or that a scrub waits for. To empty a file is to spill its entries,
//     which copies the few payloads that are still needed.
//  4. It flushes the state, and releases the files to which neither the durable state nor an open view refers.
//
// The collector stores nothing. Its estimates decide only when a file is emptied: step 4 alone decides whether a file may
// be deleted. So a wrong estimate or a crash cannot lose a packet.
type collector struct {
	engine *Engine
	wakeup chan struct{} // starts the passes
	urgent chan struct{} // ends the pause between two passes
	// obstacle says why the last pass could not free a file, or is nil.
	obstacle atomic.Pointer[string]
	// roomWanted means that a snapshot or a split was refused for lack of disk space since the last pass.
	roomWanted atomic.Bool

	// detaching is held from Log.Detach until the state has the places, so that a pass cannot miss a new reference.
	detaching sync.Mutex

	mu   sync.Mutex
	pins map[storage.SegmentNumber]int // the references of open views

	survey fileSurvey // used by the loop only
}

// groupRange is a range of detached entries with its group.
type groupRange struct {
	group *raftGroup
	storage.DetachedRange
}

// fileRanges has the ranges that refer to each file.
type fileRanges map[storage.SegmentNumber][]groupRange

const (
	// releaseBatchFiles is how many emptied files share one flush of the state.
	releaseBatchFiles = 16
	// copiesPerPass is how many files with live payloads one pass empties. Copying is slow, and settled files must not wait for it.
	copiesPerPass = 8
	// allSegments is no segment's number. A pin on it keeps all files.
	allSegments storage.SegmentNumber = 0
)

func newCollector(e *Engine) *collector {
	return &collector{engine: e, wakeup: make(chan struct{}, 1), urgent: make(chan struct{}, 1), pins: map[storage.SegmentNumber]int{}}
}

// wake starts the passes, unless they are running. It does not block.
func (c *collector) wake() { cadence.Wake(c.wakeup) }

// hurry starts a pass as soon as possible. It does not block.
func (c *collector) hurry() {
	cadence.Wake(c.urgent)
	c.wake()
}

// WantRoom makes the engine free the log's old files even if most of their packets must be copied first. Call it whenever
// work waits for disk space. It does not block.
func (e *Engine) WantRoom() { e.collector.roomWanted.Store(true) }

func (c *collector) loop() {
	e := c.engine
	for woken(e.ctx, c.wakeup) {
		for segments := e.cfg.Log.DetachedSegments(); len(segments) > 0; segments = e.cfg.Log.DetachedSegments() {
			c.report(c.runPass(segments))
			if !cadence.SleepOrWake(e.ctx, timedCheckInterval, c.urgent) {
				return
			}
		}
	}
}

// report records the result of a pass. It logs an obstacle once.
func (c *collector) report(err error) {
	if err == nil || c.engine.ctx.Err() != nil || errors.Is(err, ErrRemoved) { // the next pass omits a removed replica
		c.obstacle.Store(nil)
		return
	}
	text := describeObstacle(err)
	if before := c.obstacle.Swap(&text); (before == nil || *before != text) && !errors.Is(err, errReplicaNotAdded) {
		c.engine.cfg.Logger.Warn("old files of the log cannot be freed yet", "err", err)
	}
}

// runPass returns the last obstacle that it has met. An obstacle of one file does not keep the other files.
func (c *collector) runPass(segments []raftlog.DetachedSegment) (obstacle error) {
	c.awaitDetaching()
	ranges, err := c.references(nil)
	if err != nil {
		return err
	}
	c.survey.begin(c.engine, segments, ranges, c.roomWanted.Swap(false))
	var emptied []storage.SegmentNumber
	copies := 0
	for _, s := range segments {
		if c.engine.ctx.Err() != nil {
			return ErrStopped
		}
		live, due := c.survey.examine(s, ranges[s.Number])
		if !due && !s.BlocksScrub || live > 0 && c.isPinned(s.Number) { // a copy from a pinned file would only use space
			continue
		}
		if live > 0 && copies == copiesPerPass {
			c.hurry()
			continue
		}
		if err := c.emptyFile(ranges[s.Number], live, s.BlocksScrub); err != nil {
			obstacle = err
			continue
		}
		if live > 0 {
			copies++
		}
		// After a copy, the file is freed at once, because the next copy may need its space.
		if emptied = append(emptied, s.Number); live > 0 || len(emptied) == releaseBatchFiles {
			if err := c.release(emptied); err != nil {
				return err
			}
			emptied = emptied[:0]
		}
		if live > 0 && c.engine.scrubRoom() < 4*s.Bytes { // the log's cleanup would remove the file only after the next copy
			_ = c.engine.cfg.Log.ReclaimSpace() // the log reports its own failures as fatal
		}
	}
	return errors.Join(obstacle, c.release(emptied))
}

// awaitDetaching waits until the state has all places that the log has returned so far. Later places are in segments that
// are not retired yet.
func (c *collector) awaitDetaching() {
	c.detaching.Lock()
	defer c.detaching.Unlock()
}

// references returns the detached ranges of all replicas in r, or in the current state if r is nil. It fails if it cannot
// know them all.
func (c *collector) references(r storage.Reader) (fileRanges, error) {
	groups := c.engine.groups.Load()
	if err := c.checkStates(groups); err != nil {
		return nil, err
	}
	all := fileRanges{}
	for _, g := range groups.list {
		sm, ok := g.sm.(Detacher)
		if !ok {
			continue
		}
		ranges, err := sm.DetachedRanges(r)
		if err != nil {
			return nil, err
		}
		for _, x := range ranges {
			all[x.Segment] = append(all[x.Segment], groupRange{g, x})
		}
	}
	return all, nil
}

// errReplicaNotAdded is normal while a node starts.
var errReplicaNotAdded = errors.New("a stored replica has not started")

// checkStates returns an error if the states of the groups may not list all detached entries. That is the case if a stored
// replica is not among the groups. It is also the case if a state is older than its log: the operator may still put the
// right state back.
func (c *collector) checkStates(groups *groupSet) error {
	stored, err := c.engine.cfg.Log.Replicas()
	if err != nil {
		return err
	}
	for _, x := range stored {
		switch g := groups.byID[x.Group]; {
		case x.State != storage.ReplicaLive:
		case g == nil:
			return fmt.Errorf("group %d: %w", x.Group, errReplicaNotAdded)
		case g.failure.Load() != nil:
			durable, done := c.engine.cfg.State.Durable()
			applied, _, err := g.sm.AppliedIn(durable)
			if done(); err != nil || applied < x.Truncated.Index {
				return errors.Join(fmt.Errorf("the state of group %d is unreadable, or older than its log", x.Group), err)
			}
		}
	}
	return nil
}

var errNoRoomToEmpty = fmt.Errorf("%w to copy the waiting packets out of a file", storage.ErrNoRoom)

// emptyFile spills the entries of a file's ranges. live estimates the bytes to copy.
func (c *collector) emptyFile(ranges []groupRange, live int64, forScrub bool) error {
	e := c.engine
	room := e.room(space.SpillRest)
	if forScrub {
		room = max(room, e.scrubRoom())
	}
	if live > room {
		return errNoRoomToEmpty
	}
	for _, x := range ranges {
		if x.group.failure.Load() != nil {
			return x.group.stoppedErr()
		}
	}
	done := make(chan spillResult, 1)
	for _, x := range ranges {
		source := &detachedSpill{sm: x.group.sm.(Detacher), next: x.First}
		e.spiller.requests.push(&spillRequest{
			group: x.group, detached: source, cheapUpTo: x.Last, skipSurvey: true, givesWay: true, bytesLeft: &room, done: done,
		})
		select {
		case <-e.ctx.Done():
			return ErrStopped
		case result := <-done:
			if result.err != nil {
				return result.err
			}
		}
	}
	return nil // a spill may have ended early, which release notices
}

// release frees those of the files to which nothing refers.
func (c *collector) release(files []storage.SegmentNumber) error {
	e := c.engine
	if files = slices.DeleteFunc(files, c.isPinned); len(files) == 0 {
		return nil
	}
	if err := e.cfg.State.Flush(); err != nil {
		e.fatal(fmt.Errorf("free files of the log: %w", err))
		return err
	}
	durable, done := e.cfg.State.Durable()
	defer done()
	ranges, err := c.references(durable)
	if err != nil {
		return err
	}
	for _, n := range files {
		// The pins are read again, because a view may have been opened just before a file's last range was spilled.
		if len(ranges[n]) == 0 && !c.isPinned(n) {
			e.cfg.Log.Release(n)
		}
	}
	return nil
}

// pin keeps the files to which a new view of g refers, until unpin is called. It runs in the apply loop, so no range is
// spilled between the view's creation and this call.
func (c *collector) pin(g *raftGroup, view storage.Reader) (unpin func()) {
	if !g.hasDetached.Load() {
		return func() {}
	}
	ranges, err := g.sm.(Detacher).DetachedRanges(view)
	if err != nil {
		ranges = []storage.DetachedRange{{Segment: allSegments}}
	}
	add := func(n int) {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, x := range ranges {
			if c.pins[x.Segment] += n; c.pins[x.Segment] == 0 {
				delete(c.pins, x.Segment)
			}
		}
	}
	add(1)
	return sync.OnceFunc(func() { add(-1) })
}

func (c *collector) isPinned(n storage.SegmentNumber) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pins[n] > 0 || c.pins[allSegments] > 0
}
