package delivery

import "github.com/waystation/waystation/actors/repository"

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
