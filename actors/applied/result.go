package applied

import (
	"sync"

	"github.com/waystation/waystation/actors/repository"
)

// Result is what Apply returns to the proposer of an entry.
type Result struct {
	Effects repository.Effects
	Index   uint64 // the entry's raft index
	owner   *freeList[Result]
}

func (s *State) newResult() *Result {
	r := s.results.get()
	r.owner = &s.results
	r.Effects.Reset()
	return r
}

// Drop recycles r, which must not be used afterwards. The raft engine calls it where no proposer
// waits for the entry, as on a follower.
func (r *Result) Drop() { r.owner.put(r) }

// freeList recycles large objects of which only one or two are in use at a time. An object that is
// not returned is left to the garbage collector.
type freeList[T any] struct {
	mu   sync.Mutex
	free []*T
}

func (p *freeList[T]) get() *T {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.free); n > 0 {
		v := p.free[n-1]
		p.free = p.free[:n-1]
		return v
	}
	return new(T)
}

func (p *freeList[T]) clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free = nil
}

func (p *freeList[T]) put(v *T) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.free) < 4 {
		p.free = append(p.free, v)
	}
}
