package delivery

import (
	"sync/atomic"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// readyWindow is a group's window in one partition, guarded by the keeper's lock;
// the counts can be read without it.
type readyWindow struct {
	*lease.Window
	g            *consumerGroup
	ready        [repository.Ranks]atomic.Int32
	total        int
	backfilling  bool             // a backfill command is under way
	backfilled   bool             // one has ended
	loaded       atomic.Bool      // see paged
	variantLanes variantLaneQueue // for the workers of the variant
	closed       bool             // shut
}

// wantsPage says whether a page should be read now. While lanes are being indexed,
// their end will ask for one. The caller holds the keeper's lock.
func (w *readyWindow) wantsPage(nowMs int64) bool { return !w.backfilling && w.WantsPage(nowMs) }

// addPage adds lanes of a page that goes on at next, and answers where it goes on, and
// whether it leaves some out: where the window is full, the next priority is next.
func (w *readyWindow) addPage(lanes []repository.LaneEvent, next []byte) (_ []byte, full bool) {
	room := true
	for i := range lanes {
		room = w.Fill(lanes[i].Repo, lanes[i].Rank)
	}
	if next == nil || room {
		return next, false
	}
	rank := lanes[len(lanes)-1].Rank
	w.Beyond(rank)
	if rank++; rank == repository.Ranks {
		return nil, true
	}
	return repository.RunnableAt(rank), true
}

// markLoaded is called once the window has seen the whole index, or the first lanes of
// one that is longer or still being filled: no lane that waits for nothing stays
// unseen in a small index, and nobody waits for the end of a long one. It wakes all
// who wait for that. The lanes themselves were published before.
func (w *readyWindow) markLoaded() {
	if w.loaded.Load() {
		return
	}
	// An event may have published lanes and not woken anybody yet. A pull that then finds the window warm and its
	// session idle would return nothing.
	w.g.wake(int(w.g.readyLanes.Load()))
	w.loaded.Store(true)
	w.g.wake(1 << 30)
}

// updateCounts brings the counts up to date and says by how many lanes it grew. The
// caller holds the keeper's lock, and wakes that many sessions once it does not.
func (w *readyWindow) updateCounts() int {
	total := 0
	for r := range repository.Rank(repository.Ranks) {
		n := w.Ready(r)
		total += n
		if was := int(w.ready[r].Swap(int32(n))); was != n {
			w.g.readyByRank[r].Add(int64(n - was))
		}
	}
	grown := total - w.total
	w.total = total
	w.g.readyLanes.Add(int64(grown))
	return max(grown, 0) + w.takeNewVariantLanes()
}

// Add is lease.Window.Add, unless the lane is the variant's: in the window it would be
// taken out and read from the index again and again, for as long as it waits.
func (w *readyWindow) Add(repo string, rank repository.Rank, readyMs, nowMs int64) (grown bool) {
	if readyMs <= nowMs && w.routeToVariant(repo, rank) {
		return false
	}
	return w.Window.Add(repo, rank, readyMs, nowMs)
}

// Fill is lease.Window.Fill, unless the lane is the variant's.
func (w *readyWindow) Fill(repo string, rank repository.Rank) (room bool) {
	return w.routeToVariant(repo, rank) || w.Window.Fill(repo, rank)
}

// Put is lease.Window.Put, unless the lane is the variant's.
func (w *readyWindow) Put(l *lease.Lane) bool {
	if w.routeToVariant(l.Repo, l.Rank) {
		return w.Drop(l)
	}
	return w.Window.Put(l)
}

// takeNewVariantLanes is how many lanes were set aside since it was asked last: their workers are to be
// woken. The caller holds the keeper's lock.
func (w *readyWindow) takeNewVariantLanes() (n int) {
	n, w.variantLanes.unannounced = w.variantLanes.unannounced, 0
	return n
}

// routeToVariant keeps a lane for the variant's workers and says whether it does. What they
// are too slow for is the others'. The caller holds the keeper's lock.
func (w *readyWindow) routeToVariant(repo string, rank repository.Rank) bool {
	v := w.g.variants
	if w.closed || !v.routes(repo) {
		return false
	}
	there, added := w.variantLanes.push(repo, rank, w.g.d.cfg.WindowLanes)
	if added {
		v.readyLanes.Add(1)
	}
	return there
}

// divertToVariant sets aside a lane that a stable worker has just taken: then it is not for that one.
func (w *readyWindow) divertToVariant(l *lease.Lane) bool {
	if !w.routeToVariant(l.Repo, l.Rank) {
		return false
	}
	w.Drop(l)
	return true
}

// clearVariantLanes empties what was set aside. The caller holds the keeper's lock.
func (w *readyWindow) clearVariantLanes() {
	w.g.variants.readyLanes.Add(-int64(len(w.variantLanes.names)))
	w.variantLanes = variantLaneQueue{}
}
