package actors

import (
	"sync"
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/internal/prefetch"
)

// actorLRU has the live actors by when they were last used. What is used again is noticed only when its turn
// comes, so that a packet costs nothing here. To look at all actors instead whenever some must go took a
// twentieth of a node's CPU where there were a million repositories.
//
// Where there are very many repositories, hardly one is used again before it must go: those that come in the
// order of their times stand in a row, and only who was used since has to be sorted in.
type actorLRU struct {
	mu   sync.Mutex
	fifo queue[lruItem]
	heap lease.Deadlines[*activeRepo]
}

// lruItem is a resident and when it was last used, as far as it is known here.
type lruItem struct {
	repo   *activeRepo
	usedAt time.Duration
}

// add puts a resident in, unless it is there.
func (a *actorLRU) add(r *activeRepo) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.inFIFO || r.lruNode.Waits() {
		return
	}
	at := time.Duration(r.usedAt.Load())
	if n := a.fifo.len(); n > 0 && at < a.fifo.peek(n-1).usedAt {
		a.addToHeap(r, at)
		return
	}
	a.fifo.push(lruItem{r, at})
	r.inFIFO = true
}

func (a *actorLRU) addToHeap(r *activeRepo, at time.Duration) {
	r.lruNode.Value = r
	a.heap.Set(&r.lruNode, at)
}

// lruTakeBatch bounds how many residents are taken out under one lock: new actors wait for it.
const lruTakeBatch = 256

// takeUnused removes at most n residents that were not used since a time, the longest unused first.
func (a *actorLRU) takeUnused(n int, since int64) (out []*activeRepo) {
	for n > 0 {
		before := len(out)
		out = a.takeBatch(min(n, lruTakeBatch), since, out)
		if n -= len(out) - before; len(out) == before {
			break
		}
	}
	return out
}

func (a *actorLRU) takeBatch(n int, since int64, out []*activeRepo) []*activeRepo {
	a.mu.Lock()
	defer a.mu.Unlock()
	for n > 0 {
		r, at := a.popOldest(time.Duration(since))
		if r == nil {
			break
		}
		if used := time.Duration(r.usedAt.Load()); used > at {
			a.addToHeap(r, used)
			continue
		}
		out = append(out, r)
		n--
	}
	return out
}

// lruPrefetchDistance is how far ahead in the row it is asked for when one was last used.
const lruPrefetchDistance = 8

// popOldest removes and returns who was used longest ago, as far as it is known here, unless that is after since.
func (a *actorLRU) popOldest(since time.Duration) (*activeRepo, time.Duration) {
	first := a.fifo.peek(0)
	inRow := first.repo != nil && first.usedAt <= since
	if inRow {
		since = first.usedAt
	}
	if age, ok := a.heap.Due(since); ok {
		return age.Value, age.At()
	}
	if !inRow {
		return nil, 0
	}
	a.fifo.pop()
	first.repo.inFIFO = false
	if next := a.fifo.peek(lruPrefetchDistance).repo; next != nil {
		prefetch.Object(&next.usedAt)
	}
	return first.repo, first.usedAt
}
