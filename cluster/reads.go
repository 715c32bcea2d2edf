package cluster

import (
	"slices"
	"sync"
)

// readRounds holds the ReadIndex rounds that raft has not confirmed yet. All reads that were queued
// when a round began share that round.
type readRounds struct {
	lastID uint64
	rounds map[uint64][]func(uint64, error)
}

// begin copies dones into a new round and returns the round's id.
func (r *readRounds) begin(dones []func(uint64, error)) uint64 {
	if r.rounds == nil {
		r.rounds = map[uint64][]func(uint64, error){}
	}
	r.lastID++
	r.rounds[r.lastID] = slices.Clone(dones)
	return r.lastID
}

func (r *readRounds) end(id uint64) []func(uint64, error) {
	dones := r.rounds[id]
	delete(r.rounds, id)
	return dones
}

func (r *readRounds) failOne(id uint64, err error) {
	for _, done := range r.end(id) {
		done(0, err)
	}
}

// fail fails all open rounds, in no particular order.
func (r *readRounds) fail(err error) {
	for id := range r.rounds {
		r.failOne(id, err)
	}
}

// confirmedReads holds the reads that raft has confirmed until their index is applied. The list is
// sorted, because raft confirms with non-decreasing indexes.
type confirmedReads struct {
	mu     sync.Mutex
	closed error
	list   []confirmedRead
}

type confirmedRead struct {
	index uint64
	dones []func(uint64, error)
}

// add keeps dones until index is applied, or calls them at once. It calls applied under the lock,
// and release is called after the applied index has grown, so release cannot miss a read.
func (c *confirmedReads) add(index uint64, dones []func(uint64, error), applied func() uint64) {
	c.mu.Lock()
	err := c.closed
	now := applied()
	if err == nil && now < index {
		c.list = append(c.list, confirmedRead{index, dones})
		c.mu.Unlock()
		return
	}
	c.mu.Unlock()
	if err != nil {
		now = 0
	}
	for _, done := range dones {
		done(now, err)
	}
}

// release completes the reads whose index is applied.
func (c *confirmedReads) release(applied uint64) {
	c.mu.Lock()
	n := 0
	for n < len(c.list) && c.list[n].index <= applied {
		n++
	}
	if n == 0 {
		c.mu.Unlock()
		return
	}
	ready := slices.Clone(c.list[:n])
	c.list = slices.Delete(c.list, 0, n)
	c.mu.Unlock()
	for _, r := range ready {
		for _, done := range r.dones {
			done(applied, nil)
		}
	}
}

// fail fails all current and future reads with err.
func (c *confirmedReads) fail(err error) {
	c.mu.Lock()
	list := c.list
	c.list, c.closed = nil, err
	c.mu.Unlock()
	for _, r := range list {
		for _, done := range r.dones {
			done(0, err)
		}
	}
}
