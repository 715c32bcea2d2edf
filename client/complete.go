package client

import (
	"context"
	"errors"
	"slices"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/prefetch"
)

// complete releases the window space of finished packets and runs their callbacks. The caller must
// not hold p.mu.
func (p *publisher) complete(done []completion) {
	if len(done) == 0 {
		return
	}
	var bytes int64
	for i := range done {
		bytes += done[i].packet.cost
	}
	// Release first, because a callback may publish again.
	p.c.window.release(len(done), bytes)
	for i := range done {
		if next := i + 8; next < len(done) {
			prefetch.Func(&done[next].packet.callback)
		}
		if d := &done[i]; d.packet.callback != nil {
			d.packet.callback(d.receipt, d.err)
		}
	}
	p.mu.Lock()
	for i := range done {
		if f := done[i].packet.flushGroup; f != nil {
			p.leaveFlushGroup(f)
		}
		if l := done[i].packet.lane; l.progress != nil {
			close(l.progress)
			l.progress = nil
		}
	}
	p.mu.Unlock()
	for i := range done {
		if pkt := done[i].packet; pkt.pooled {
			pkt.reset()
			p.c.packetPool.Put(pkt)
		}
	}
}

func (p *publisher) leaveFlushGroup(f *flushGroup) {
	if f.pending--; f.pending > 0 || !f.sealed {
		return
	}
	close(f.done)
	p.sealedFlushGroups = slices.DeleteFunc(p.sealedFlushGroups, func(o *flushGroup) bool { return o == f })
}

// sealFlushGroup seals the current flush group and starts a new one. It returns the done channels
// of all groups that are not finished.
func (p *publisher) sealFlushGroup() []chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.flushGroup.pending > 0 {
		p.flushGroup.sealed, p.flushGroup.done = true, make(chan struct{})
		p.sealedFlushGroups = append(p.sealedFlushGroups, p.flushGroup)
		p.flushGroup = &flushGroup{}
	}
	var open []chan struct{}
	for _, f := range p.sealedFlushGroups {
		open = append(open, f.done)
	}
	return open
}

// flushLane blocks until the packets that a lane has now are finished. It returns false if ctx ends first.
func (p *publisher) flushLane(ctx context.Context, hash uint64, repo string) bool {
	p.mu.Lock()
	l := p.findLane(hash, repo)
	if l == nil {
		p.mu.Unlock()
		return true
	}
	for oldest, end := l.Keys(); oldest < end; oldest, _ = l.Keys() {
		if l.progress == nil {
			l.progress = make(chan struct{})
		}
		progress := l.progress
		p.mu.Unlock()
		if !cadence.Receive(ctx, progress) {
			return false
		}
		p.mu.Lock()
	}
	p.mu.Unlock()
	return true
}

// abandon is called when the caller stops waiting for a packet. It returns what is known about the
// outcome, or ended == true if the packet finished in the meantime.
//
// A packet that may have been accepted stays queued until its outcome is known, with its own copy
// of the caller's content and metadata. Its error is always CodeUnknown, never the refusal of an
// earlier try.
func (p *publisher) abandon(pkt *pendingPacket) (known error, ended bool) {
	p.encodeMu.Lock()
	p.mu.Lock()
	if pkt.finished {
		p.mu.Unlock()
		p.encodeMu.Unlock()
		return nil, true
	}
	pkt.callback = nil
	var done []completion
	if pkt.lane.Withdraw(pkt.key) {
		known = pkt.unansweredError(false)
		done = append(done, p.finish(pkt, Receipt{}, nil))
		done = p.advance(pkt.lane, done)
	} else {
		known = pkt.unansweredError(true)
		pkt.cloneCallerData()
		p.leaveFlushGroup(pkt.flushGroup) // Flush does not wait for abandoned packets
		pkt.flushGroup = nil
	}
	p.mu.Unlock()
	p.encodeMu.Unlock()
	p.complete(done)
	return known, false
}

// giveUp fails the queued packets for which old returns true.
func (p *publisher) giveUp(old func(*pendingPacket) bool) {
	p.mu.Lock()
	var done []completion
	for _, l := range p.busy.list() {
		l.GiveUp(old)
		done = p.advance(l, done)
	}
	p.mu.Unlock()
	p.complete(done)
}

// failAll fails all queued packets with an error that no retry can fix.
func (p *publisher) failAll(err error) {
	e, _ := errors.AsType[*Error](err)
	p.giveUp(func(pkt *pendingPacket) bool {
		pkt.lastRefusal = e
		return true
	})
}

// stopAll fails all packets when the client is closed.
func (p *publisher) stopAll() {
	p.mu.Lock()
	var done []completion
	for l := range p.lanes.All() {
		l.Stop()
		done = p.collectEnded(l, done)
	}
	p.mu.Unlock()
	p.complete(done)
}
