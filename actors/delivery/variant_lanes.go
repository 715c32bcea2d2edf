package delivery

import (
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// variantLaneQueue are a partition's lanes that wait for the variant's workers, each once, by
// priority. Like the window they are a page of the replicated index: what is not here
// is found there. The keeper's lock guards them.
type variantLaneQueue struct {
	queues      [repository.Ranks][]string
	names       map[string]struct{}
	unannounced int  // that came since somebody was told
	overflowed  bool // some had no room
}

// push says whether the lane is there now, and whether it was not before.
func (a *variantLaneQueue) push(repo string, rank repository.Rank, limit int) (there, added bool) {
	if _, there = a.names[repo]; there {
		return true, false
	}
	if len(a.names) >= limit {
		a.overflowed = true
		return false, false
	}
	if a.names == nil {
		a.names = map[string]struct{}{}
	}
	a.names[repo] = struct{}{}
	a.unannounced++
	a.queues[rank] = append(a.queues[rank], repo)
	return true, true
}

// pop takes the lane that has waited longest at the highest priority; in each fourth
// turn the high ones come last, so that the others are never left for good.
func (a *variantLaneQueue) pop(turn int) (repo string, rank repository.Rank, ok bool) {
	first := repository.Rank(0)
	if turn%4 == 3 {
		first = repository.Rank(1 + turn/4%(repository.Ranks-1))
	}
	for i := range repository.Rank(repository.Ranks) {
		rank = (first + i) % repository.Ranks
		if q := a.queues[rank]; len(q) > 0 {
			repo, q[0] = q[0], ""
			a.queues[rank] = q[1:]
			delete(a.names, repo)
			return repo, rank, true
		}
	}
	return "", 0, false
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

// rerouteLanes reads the index again, for another route.
func (pl *partitionLeader) rerouteLanes(g *consumerGroup) {
	pl.mu.Lock()
	if w := pl.windows[g.id]; w != nil {
		w.clearVariantLanes()
		w.Later(pl.d.cfg.NowMs())
	}
	pl.mu.Unlock()
	pl.wake()
}

// takeVariantLanes moves up to n lanes that were set aside to ws. One that somebody has in
// hand comes back once that one is done with it.
func (pl *partitionLeader) takeVariantLanes(g *consumerGroup, turn, n int, cb *commandBatch) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	w := pl.windows[g.id]
	if w == nil || !pl.serving {
		return
	}
	wanted := n
	for n > 0 {
		repo, rank, ok := w.variantLanes.pop(turn)
		if !ok {
			break
		}
		g.variants.readyLanes.Add(-1)
		if l, free := w.Claim(repo, rank); free {
			cb.picked = append(cb.picked, pickedLane{pl, w, l, pl.term})
			n--
		} else {
			w.Window.Add(repo, rank, 0, 0)
		}
	}
	if w.variantLanes.overflowed && len(w.variantLanes.names)*4 < pl.d.cfg.WindowLanes {
		w.variantLanes.overflowed = false
		atMs := pl.d.cfg.NowMs()
		if n == wanted { // all were being granted: a page right now would find the same lanes again
			atMs++
		}
		w.Later(atMs)
		pl.wake()
	}
	w.updateCounts()
}

// pickLanes takes up to want lanes, the partitions in turn.
func (v *variantRouter) pickLanes(cb *commandBatch, turn, want int) {
	cb.picked = cb.picked[:0]
	for i := range v.g.d.leaders {
		if len(cb.picked) >= want || v.readyLanes.Load() <= 0 {
			return
		}
		v.g.d.leaders[(turn+i)%len(v.g.d.leaders)].takeVariantLanes(v.g, turn, want-len(cb.picked), cb)
	}
}

// wake lets sessions of the variant look for lanes, as many as there are; all of them
// where every session is woken.
func (v *variantRouter) wake(n int) {
	if n < 1<<30 {
		n = int(v.readyLanes.Load())
	}
	if n <= 0 || v.waitingCount.Load() == 0 {
		return
	}
	v.g.mu.Lock()
	defer v.g.mu.Unlock()
	all := n >= len(v.waiting) // those who get nothing, too: the route may have changed
	kept := v.waiting[:0]
	for _, s := range v.waiting {
		if n > 0 && (all || s.inActiveVariant()) {
			s.waiting = false
			s.wake()
			n--
			continue
		}
		kept = append(kept, s)
	}
	clear(v.waiting[len(kept):])
	v.waiting = kept
	v.waitingCount.Store(int32(len(v.waiting)))
}
