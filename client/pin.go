package client

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

// Every lane is pinned to one pipe: the one to its partition's leader, where that
// is known and there is a stream to it, else the one to the entry, which is any
// node that takes packets for all. A lane changes its pipe only with nothing in
// flight: it waits for the answers to what it sent on the old one, but for no
// longer than maxDrain, as a node that was stopped, or cut off, never gives them.
// Then the positions tell what was accepted from what was not.

// switchTimeout is far above what a living node takes to answer, or to refuse what it
// can no longer accept.
const switchTimeout = 150 * time.Millisecond

// updateLeaderMap takes a new atlas in.
func (p *publisher) updateLeaderMap() {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := p.c.leaderMap.Load()
	if p.leaderMap == next {
		return
	}
	old := p.leaderMap
	p.leaderMap = next
	p.refreshRouting()
	p.expediteOnLeaderChange(old)
	p.wakeSupervisor()
}

// refreshRouting finds out again which pipe leads to which node, and then where the
// lanes belong.
func (p *publisher) refreshRouting() {
	p.indexStreams()
	p.routeAll()
}

func (p *publisher) indexStreams() {
	clear(p.streamsByNode)
	for _, addr := range slices.Sorted(maps.Keys(p.streams)) {
		if s := p.streams[addr]; s.up && s.node != "" && p.leaderMap != nil && s.cluster == p.leaderMap.cluster && p.streamsByNode[s.node] == nil {
			p.streamsByNode[s.node] = s
		}
	}
	p.missesLeader = p.leaderMap != nil && slices.ContainsFunc(p.leaderMap.leaders, func(l partitionLeader) bool { return l.node != "" && p.streamsByNode[l.node] == nil })
}

// routeAll looks for every lane where it belongs: now for those that have
// something to do, when they do for the others.
func (p *publisher) routeAll() {
	p.routingVersion++
	for l := range p.lanes.All() {
		if !l.Idle() {
			p.route(l)
		}
	}
}

// route pins a lane where it belongs, or begins to drain it first.
func (p *publisher) route(l *publishLane) {
	l.routingVersion = p.routingVersion
	want := p.preferredStream(l)
	switch {
	case want == l.stream:
		l.switching = false
		p.markReady(l)
		if l.inReadyList {
			want.requestSend()
		}
	case l.InFlight() == 0:
		p.pin(l, want)
	case !l.switching:
		l.switching = true
		l.switchDeadline = time.Now().Add(p.c.cfg.switchTimeout)
		p.unmarkReady(l)
		if p.c.cfg.usePositions { // else a resend could be a second packet
			p.switching = append(p.switching, l)
			p.wakeSupervisor()
		}
	}
}

// pin gives a lane that has nothing in flight to a pipe.
func (p *publisher) pin(l *publishLane, s *nodeStream) {
	p.unmarkReady(l)
	l.stream, l.switching = s, false
	if l.delayed && s.usable() {
		p.expedite(l)
	}
	p.markReady(l)
	if l.inReadyList {
		s.requestSend()
	}
}

// preferredStream is the pipe that a lane belongs to.
func (p *publisher) preferredStream(l *publishLane) *nodeStream {
	if m := p.leaderMap; m != nil {
		if s := p.streamsByNode[m.leaders[m.partitionOf(l)].node]; s != nil {
			return s
		}
	}
	// Nobody knows better than where it is: that node forwards.
	if l.stream != nil && l.stream.usable() {
		return l.stream
	}
	return p.chooseEntryStream(time.Now())
}

// chooseEntryStream is the pipe for what has no better one.
func (p *publisher) chooseEntryStream(now time.Time) *nodeStream {
	if p.entryStream != nil && p.entryStream.usable() {
		return p.entryStream
	}
	if s := p.firstUsableStream(); s != nil {
		p.entryStream = s
		return s
	}
	if p.entryStream == nil || !p.entryStream.running {
		p.entryStream = p.nextTarget(now)
	}
	return p.entryStream
}

func (p *publisher) firstUsableStream() *nodeStream {
	var best *nodeStream
	for _, s := range p.streams {
		if s.usable() && (best == nil || s.addr < best.addr) {
			best = s
		}
	}
	return best
}

// nextTarget is the pipe to try next: that which may be tried first, of several
// the one behind the last.
func (p *publisher) nextTarget(now time.Time) *nodeStream {
	targets := p.conns.knownTargets()
	var best *nodeStream
	for i := range targets {
		at := (p.nextTargetIndex + i) % len(targets)
		s := p.streamTo(targets[at])
		if s.running {
			continue
		}
		if best == nil || s.retryAt.Before(best.retryAt) && best.retryAt.After(now) {
			best = s
		}
	}
	switch {
	case best != nil:
	case p.entryStream != nil: // all are being tried
		return p.entryStream
	default:
		best = p.streamTo(targets[p.nextTargetIndex%len(targets)])
	}
	p.nextTargetIndex = (slices.Index(targets, best.addr) + 1) % len(targets)
	return best
}

// forceOverdueSwitches gives the lanes up to their new pipes whose answers did not come, and
// returns how long the next one has; 0 when there is none.
func (p *publisher) forceOverdueSwitches(now time.Time) (wait time.Duration, done []completion) {
	p.mu.Lock()
	none := len(p.switching) == 0
	p.mu.Unlock()
	if none {
		return 0, nil
	}
	p.encodeMu.Lock() // nothing is on its way into a frame
	defer p.encodeMu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.switching) > 0 {
		l := p.switching[0]
		if l.switching {
			if d := l.switchDeadline.Sub(now); d > 0 {
				return d, done
			}
			done = p.forceSwitch(l, done)
		}
		p.switching[0] = nil
		p.switching = p.switching[1:]
	}
	p.switching = nil
	return 0, done
}

// forceSwitch has a lane wait no longer for the answers to what it sent. They may come
// still, and then say nothing new: the resend's count.
func (p *publisher) forceSwitch(l *publishLane, done []completion) []completion {
	l.generation++
	l.Lost()
	return p.advance(l, done) // places it
}

// expediteOnLeaderChange ends the waits of lanes whose partition has another leader than in old:
// what they were refused for may be over.
func (p *publisher) expediteOnLeaderChange(old *leaderMap) {
	if old == nil || old.seed != p.leaderMap.seed || len(old.leaders) != len(p.leaderMap.leaders) {
		return
	}
	for _, l := range p.delayed.lanes {
		if at := p.leaderMap.partitionOf(l); old.leaders[at] != p.leaderMap.leaders[at] {
			p.expedite(l)
		}
	}
}

// expedite ends a lane's wait for a leader, a little later than now, as all that waits
// for the leader does the same.
func (p *publisher) expedite(l *publishLane) {
	at := time.Now().Add(rand.N(maxRetryJitter))
	if l.needsEpoch || l.overloaded || !at.Before(l.resumeAt) {
		return
	}
	l.resumeAt = at
	p.delayed.unordered = true
	p.wakeSupervisor()
}

const maxRetryJitter = 10 * time.Millisecond
