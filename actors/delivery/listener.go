package delivery

import (
	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/repository"
)

// LeaderStarted is called when this node leads a partition from now on. It does
// not block.
func (d *Service) LeaderStarted(p *actors.Partition, term uint64) {
	d.leaders[p.ID()].beginTerm(term)
}

// Lanes is called with the lanes that turned runnable. It keeps nothing of
// events but their repositories' names, and does not block.
func (d *Service) Lanes(p *actors.Partition, events []repository.LaneEvent) {
	d.leaders[p.ID()].addLanes(events)
}

// Expect grants packets in the entry that brings them, if workers wait for some and nothing else of their repositories
// is to be done: they are delivered a round earlier. It calls grant, from this call, for each of them.
func (d *Service) Expect(p *actors.Partition, term uint64, arrivals []actors.Arrival, grant actors.GrantFunc) {
	pl := d.leaders[p.ID()]
	pl.earlyBuf = pl.earlyBuf[:0]
	pl.mu.Lock()
	if pl.serving && pl.term == term {
		for _, w := range pl.windows {
			if w.Idle() && w.g.wantsEarlyGrants() {
				pl.earlyBuf = append(pl.earlyBuf, w)
			}
		}
	}
	pl.mu.Unlock()
	if len(pl.earlyBuf) == 0 {
		return
	}
	cb := d.newBatch()
	for _, w := range pl.earlyBuf {
		pl.grantEarly(cb, w, term, arrivals)
	}
	clear(pl.earlyBuf)
	for i, op := range cb.grants {
		cb.grants[i] = nil
		grant(&op.cmd, op.onDone)
	}
	cb.grants = cb.grants[:0]
	cb.submit()
}

// LeaderStopped is called when this node leads a partition no more. It does not
// block.
func (d *Service) LeaderStopped(p *actors.Partition, term uint64) {
	d.leaders[p.ID()].endTerm(term)
}
