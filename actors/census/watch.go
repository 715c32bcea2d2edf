package census

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
)

// Reading every repository (a survey) is too expensive for a web page that polls every two seconds. A watch uses the
// indexes to read only a few lanes of each group: the lanes that may be stuck, the longest leases, and the front of the
// queue. A partition is read again only if it has changed, and only after a pause. The pause depends on the number of
// reads and not on their duration, because reads take longer on a busy machine.
const (
	// watchedLanes limits how many possibly stuck lanes a node reads. It is divided among the node's groups and partitions.
	watchedLanes  = 4096
	maxWatchLimit = 32

	restPerRead  = 2 * time.Millisecond // about 100 times the duration of a read
	minWatchRest = time.Second
	maxWatchRest = 30 * time.Second
	// keepWatch is the time after which even an unchanged partition is read again, because delayed lanes may have become due.
	keepWatch = 5 * time.Minute
)

// WatchedGroup describes one partition's part of a group that has unsettled packets or dead letters.
type WatchedGroup struct {
	repository.GroupTotal
	Lanes []repository.WatchedLane
	// Capped is true if the watch reached a limit, so that some stuck lanes may be missing.
	Capped bool
}

// WatchedPartition is the result of Watch for one partition. It must not be changed.
type WatchedPartition struct {
	ID     repository.PartitionID
	Groups []WatchedGroup

	term, applied uint64
	// repeated is true if no entry was applied since the previous read. Only then is the list of leases certainly complete, because the
	// leader registers a lease shortly after Apply has granted it.
	repeated          bool
	readAt, restUntil time.Time
	unindexed         unindexedLanes
	oldestDead        map[repository.GroupID]repository.OldestDead
}

// Watch describes the partitions that this node leads and can read. It waits for a new pass over them. If ctx ends
// first, Watch returns the previous results.
func (c *Census) Watch(ctx context.Context) (list []*WatchedPartition) {
	cadence.Receive(ctx, c.startWatch())
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.led() {
		if term, leads := p.Leading(); leads && c.watched[p.ID()] != nil && c.watched[p.ID()].term == term {
			list = append(list, c.watched[p.ID()])
		}
	}
	return list
}

// startWatch starts a pass over the partitions, unless a pass is running. The returned channel is closed when the pass ends.
func (c *Census) startWatch() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return c.ctx.Done()
	}
	if c.watching == nil {
		done := make(chan struct{})
		c.watching = done
		c.scans.Go(func() {
			defer close(done)
			c.watchAll()
			c.mu.Lock()
			defer c.mu.Unlock()
			c.watching = nil
		})
	}
	return c.watching
}

func (c *Census) watchAll() {
	led, watched := c.led(), map[repository.PartitionID]*WatchedPartition{}
	for _, p := range led {
		c.mu.Lock()
		w := c.watched[p.ID()]
		c.mu.Unlock()
		w = c.watchPartition(p, w, len(led))
		c.mu.Lock()
		c.watched[p.ID()], watched[p.ID()] = w, w
		c.mu.Unlock()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watched = watched // without the partitions that this node no longer leads
}

// watchPartition reads p, or returns the previous result if it is recent enough. It returns nil if this node does not lead p or cannot read p.
func (c *Census) watchPartition(p Partition, last *WatchedPartition, led int) *WatchedPartition {
	term, leads := p.Leading()
	if !leads {
		return nil
	}
	w := &WatchedPartition{ID: p.ID(), term: term, applied: repository.Read(p, (*repository.View).Applied), readAt: time.Now()}
	if last != nil && last.term == term {
		w.repeated, w.unindexed = last.applied == w.applied, last.unindexed
		recent := w.readAt.Before(last.restUntil) || w.repeated && last.repeated && !last.unindexed.pending && w.readAt.Sub(last.readAt) < keepWatch
		if recent && repository.Read(p, (*repository.View).LastErase) <= last.applied { // read again after an erase, so that cached error texts are dropped
			return last
		}
	}
	reads, err := c.readWatched(p, w, led)
	if err != nil { // not logged here: the operation that needs the damaged record reports it
		return nil
	}
	w.restUntil = w.readAt.Add(min(max(time.Duration(reads*led)*restPerRead, minWatchRest), maxWatchRest))
	return w
}

func (c *Census) readWatched(p Partition, w *WatchedPartition, led int) (reads int, err error) {
	totals := repository.Read(p, (*repository.View).GroupsToWatch)
	limit := min(max(watchedLanes/max(len(totals)*led, 1), 1), maxWatchLimit)
	front := (limit + 3) / 4
	if w.unindexed, err = c.findUnindexed(p, w.unindexed, totals, front, led); err != nil {
		return 0, err
	}
	if w.oldestDead, reads, err = c.findOldestDead(p, totals); err != nil {
		return 0, err
	}
	var leased map[repository.GroupID][]string
	if c.OldestLeases != nil {
		leased = c.OldestLeases(p.ID(), front)
	}
	for _, t := range totals {
		g, n, err := c.watchGroup(p, t, slices.Concat(leased[t.ID], w.unindexed.byGroup[t.ID].repos), limit, front)
		if err != nil {
			return 0, err
		}
		w.Groups, reads = append(w.Groups, g), reads+n
	}
	return reads, nil
}

// findOldestDead returns each group's next dead letter to be deleted. It locks the state for each page separately.
func (c *Census) findOldestDead(p Partition, totals []repository.GroupTotal) (found map[repository.GroupID]repository.OldestDead, pages int, err error) {
	found = map[repository.GroupID]repository.OldestDead{}
	missing := func(t repository.GroupTotal) bool { return t.Dead > 0 && found[t.ID].AtMs == 0 }
	var next []byte
	for ; err == nil && (pages == 0 || next != nil) && slices.ContainsFunc(totals, missing); pages++ {
		err = p.View(func(m *repository.View) (err error) {
			next, err = m.FindOldestDead(found, next)
			return cmp.Or(err, c.ctx.Err())
		})
	}
	return found, pages, err
}

// watchGroup reads the lanes that are listed by the indexes or by the caller. It then reads recently failed lanes, until `limit` of them
// have proved to be stuck. It locks the state for each lane separately, so that Apply can run in between.
func (c *Census) watchGroup(p Partition, t repository.GroupTotal, also []string, limit, front int) (g WatchedGroup, reads int, err error) {
	var names, suspects []string
	now := c.nowMs()
	g.GroupTotal = t
	err = p.View(func(m *repository.View) (err error) {
		suspects = m.Suspects(t.ID)
		names, g.Capped, err = m.LanesToWatch(t.ID, now, limit, front)
		return err
	})
	names = slices.Compact(slices.Sorted(slices.Values(append(names, also...))))
	suspects = slices.DeleteFunc(suspects, func(repo string) bool { return slices.Contains(names, repo) })
	stuckSuspects := 0
	for i, repo := range slices.Concat(names, suspects) {
		if err != nil || stuckSuspects == limit || c.ctx.Err() != nil {
			g.Capped = true
			break
		}
		reads++
		err = p.View(func(m *repository.View) error {
			now := max(now, m.LogTime())
			l, err := m.WatchLane(t.ID, repo, now)
			cause, _ := diagnosis.CauseOf(&l, now)
			if !cause.IsStuck() && l.Failures == 0 {
				m.ClearSuspect(t.ID, repo)
			} else if cause.IsStuck() && i >= len(names) {
				stuckSuspects++
			}
			if cause.IsStuck() || l.Next.Seq != 0 {
				g.Lanes = append(g.Lanes, l)
			}
			return err
		})
	}
	return g, 1 + reads, cmp.Or(err, c.ctx.Err())
}
