package delivery

import (
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// asideLanes are a partition's lanes that wait for the variant's workers, each once, by
// priority. Like the window they are a page of the replicated index: what is not here
// is found there. The keeper's lock guards them.
type asideLanes struct {
	queues [repository.Ranks][]string
	names  map[string]struct{}
	fresh  int  // that came since somebody was told
	left   bool // some had no room
}

// push says whether the lane is there now, and whether it was not before.
func (a *asideLanes) push(repo string, rank repository.Rank, limit int) (there, added bool) {
	if _, there = a.names[repo]; there {
		return true, false
	}
	if len(a.names) >= limit {
		a.left = true
		return false, false
	}
	if a.names == nil {
		a.names = map[string]struct{}{}
	}
	a.names[repo] = struct{}{}
	a.fresh++
	a.queues[rank] = append(a.queues[rank], repo)
	return true, true
}

// pop takes the lane that has waited longest at the highest priority; in each fourth
// turn the high ones come last, so that the others are never left for good.
func (a *asideLanes) pop(turn int) (repo string, rank repository.Rank, ok bool) {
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
func (w *laneWindow) Add(repo string, rank repository.Rank, readyMs, nowMs int64) (grown bool) {
	if readyMs <= nowMs && w.setAside(repo, rank) {
		return false
	}
	return w.Window.Add(repo, rank, readyMs, nowMs)
}

// Fill is lease.Window.Fill, unless the lane is the variant's.
func (w *laneWindow) Fill(repo string, rank repository.Rank) (room bool) {
	return w.setAside(repo, rank) || w.Window.Fill(repo, rank)
}

// Put is lease.Window.Put, unless the lane is the variant's.
func (w *laneWindow) Put(l *lease.Lane) bool {
	if w.setAside(l.Repo, l.Rank) {
		return w.Drop(l)
	}
	return w.Window.Put(l)
}

// news is how many lanes were set aside since it was asked last: their workers are to be
// woken. The caller holds the keeper's lock.
func (w *laneWindow) news() (n int) {
	n, w.aside.fresh = w.aside.fresh, 0
	return n
}

// setAside keeps a lane for the variant's workers and says whether it does. What they
// are too slow for is the others'. The caller holds the keeper's lock.
func (w *laneWindow) setAside(repo string, rank repository.Rank) bool {
	v := w.g.variants
	if w.gone || !v.wants(repo) {
		return false
	}
	there, added := w.aside.push(repo, rank, w.g.d.cfg.WindowLanes)
	if added {
		v.ready.Add(1)
	}
	return there
}

// divert sets aside a lane that a stable worker has just taken: then it is not for that one.
func (w *laneWindow) divert(l *lease.Lane) bool {
	if !w.setAside(l.Repo, l.Rank) {
		return false
	}
	w.Drop(l)
	return true
}

// forgetAside empties what was set aside. The caller holds the keeper's lock.
func (w *laneWindow) forgetAside() {
	w.g.variants.ready.Add(-int64(len(w.aside.names)))
	w.aside = asideLanes{}
}

// sortAgain reads the index again, for another route.
func (k *keeper) sortAgain(g *consumers) {
	k.mu.Lock()
	if w := k.windows[g.id]; w != nil {
		w.forgetAside()
		w.Later(k.d.cfg.NowMs())
	}
	k.mu.Unlock()
	k.poke()
}

// takeAside moves up to n lanes that were set aside to ws. One that somebody has in
// hand comes back once that one is done with it.
func (k *keeper) takeAside(g *consumers, turn, n int, ws *workset) {
	k.mu.Lock()
	defer k.mu.Unlock()
	w := k.windows[g.id]
	if w == nil || !k.serving {
		return
	}
	wanted := n
	for n > 0 {
		repo, rank, ok := w.aside.pop(turn)
		if !ok {
			break
		}
		g.variants.ready.Add(-1)
		if l, free := w.Claim(repo, rank); free {
			ws.picks = append(ws.picks, pick{k, w, l, k.term})
			n--
		} else {
			w.Window.Add(repo, rank, 0, 0)
		}
	}
	if w.aside.left && len(w.aside.names)*4 < k.d.cfg.WindowLanes {
		w.aside.left = false
		atMs := k.d.cfg.NowMs()
		if n == wanted { // all were being granted: a page right now would find the same lanes again
			atMs++
		}
		w.Later(atMs)
		k.poke()
	}
	w.publish()
}

// pick takes up to want lanes, the partitions in turn.
func (v *variants) pick(ws *workset, turn, want int) {
	ws.picks = ws.picks[:0]
	for i := range v.g.d.keepers {
		if len(ws.picks) >= want || v.ready.Load() <= 0 {
			return
		}
		v.g.d.keepers[(turn+i)%len(v.g.d.keepers)].takeAside(v.g, turn, want-len(ws.picks), ws)
	}
}

// wake lets sessions of the variant look for lanes, as many as there are; all of them
// where every session is woken.
func (v *variants) wake(n int) {
	if n < 1<<30 {
		n = int(v.ready.Load())
	}
	if n <= 0 || v.idle.Load() == 0 {
		return
	}
	v.g.mu.Lock()
	defer v.g.mu.Unlock()
	all := n >= len(v.hungry) // those who get nothing, too: the route may have changed
	kept := v.hungry[:0]
	for _, s := range v.hungry {
		if n > 0 && (all || s.entitled()) {
			s.hungry = false
			s.poke()
			n--
			continue
		}
		kept = append(kept, s)
	}
	clear(v.hungry[len(kept):])
	v.hungry = kept
	v.idle.Store(int32(len(v.hungry)))
}
