package repository

import (
	"cmp"
	"slices"

	"github.com/waystation/waystation/internal/protocol/wire"
)

// This file models the time to live of packets and of groups, and the retention.

func (l *modelLane) holds(p *modelPacket) bool {
	for _, h := range l.held {
		if h == p {
			return true
		}
	}
	return false
}

// exempts returns for how long a lane protects a packet from expiry and retention.
func (l *modelLane) exempts(p *modelPacket) int64 {
	switch {
	case l.lease != 0 && l.holds(p):
		return second
	case l.blocked == p.seq:
		return minute
	}
	return 0
}

// outlives is exempts for the time to live, which no longer applies after a redrive in place.
func (l *modelLane) outlives(p *modelPacket) int64 {
	if l.renewed[p.seq] != 0 && l.settled[p.seq] == "" {
		return minute
	}
	return l.exempts(p)
}

func (r *modelRepo) exempt(p *modelPacket) (forMs int64) {
	for _, l := range r.lanes {
		forMs = max(forMs, l.outlives(p))
	}
	return forMs
}

// expirePacket ends a packet past its time to live in every lane. While it is leased, it ends only
// in lanes whose head it is.
func (m *referenceModel) expirePacket(r *modelRepo, p *modelPacket) {
	exempt := r.exempt(p)
	var ends []*modelLane
	for _, l := range r.lanes {
		if l.settled[p.seq] == "" && l.outlives(p) == 0 && (exempt == 0 || r.next(l, p.priority)[0] == p) {
			ends = append(ends, l)
		}
	}
	reason := ReasonExpired
	if p.only != 0 {
		reason = ReasonRetention
	}
	for _, l := range ends {
		m.addDeadLetter(r, l, p, reason)
	}
	p.gone = p.gone || exempt == 0
}

// expire checks the packets whose time to live has passed, oldest deadline first. A leased packet
// is checked again after a second.
func (m *referenceModel) expire(limit int) {
	m.due = slices.DeleteFunc(m.due, func(d modelDue) bool { return d.p.gone && d.at == d.p.deadline() })
	slices.SortFunc(m.due, func(a, b modelDue) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.p.repo, b.p.repo), cmp.Compare(a.p.priority, b.p.priority), cmp.Compare(a.p.seq, b.p.seq))
	})
	n := 0
	for n < min(limit, len(m.due)) && m.due[n].at <= m.now {
		n++
	}
	for _, d := range m.due[:n:n] {
		if d.p.gone {
			continue
		}
		r := m.repo(d.p.repo)
		keep := r.exempt(d.p)
		if keep == 0 && d.p.only != 0 && d.p.retireAt > m.now { // it was redriven again, in place
			keep = d.p.retireAt - m.now
		} else if l := r.lanes[d.p.only]; keep == 0 && l != nil && l.blocksAtRetention(r) {
			keep = modelRecheck
			if head := r.next(l, d.p.priority)[0]; m.mayRetire(r, l, head) {
				m.retire(r, l, head)
			}
		} else {
			m.expirePacket(r, d.p)
		}
		if next := (modelDue{m.now + keep, d.p}); (!d.p.gone || keep == modelRecheck) && !slices.Contains(m.due[n:], next) {
			m.due = append(m.due, next)
		}
	}
	m.due = m.due[n:]
}

// ttlPassed reports whether a packet's own time to live has passed, or the group's, which counts
// from the delivery time.
func (m *referenceModel) ttlPassed(g GroupID, p *modelPacket) bool {
	if m.repo(p.repo).lanes[g].renewed[p.seq] != 0 {
		return false
	}
	at := p.expireAt
	if ttl := m.groups[g].cfg.TimeToLiveMs; at == 0 && p.only == 0 && ttl > 0 {
		at = max(p.acceptAt, m.repo(p.repo).lanes[g].delayedUntil(p), m.groups[g].soughtAt) + int64(ttl)
	}
	return at != 0 && at <= m.now
}

// adoptGroupExpiry copies into the model which packets ended by their group's time to live. They
// must be consecutive heads of lanes without a lease.
func (m *referenceModel) adoptGroupExpiry() {
	for _, r := range m.repos {
		for g, l := range r.lanes {
			waiting := m.waitingIn(g, r.name)
			for priority := range Priority(Priorities) {
				for next := r.next(l, priority); l.lease == 0 && l.blocked == 0 && l.parkTo == 0 && len(next) > 0; next = next[1:] {
					p := next[0]
					if waiting[p.seq] || p.expireAt != 0 || !m.ttlPassed(g, p) {
						break
					}
					m.addDeadLetter(r, l, p, ReasonExpired)
				}
			}
		}
	}
}

func (l *modelLane) blocksAtRetention(r *modelRepo) bool {
	return l.group.cfg.OrderPolicy == OrderBlockUnlessRejected && l.group.cfg.OnExpiry != ExpiryDelete && !wire.IsUnorderedRepo(r.name)
}

func (m *referenceModel) decideBlocker(r *modelRepo, l *modelLane) {
	if l.blocked = 0; l.blocksAtRetention(r) {
		l.decided = m.now
	}
}

// mayRetire reports whether the retention may end a packet in a lane.
func (m *referenceModel) mayRetire(r *modelRepo, l *modelLane, p *modelPacket) bool {
	fromMs := max(p.acceptAt, l.renewed[p.seq], p.retireAt-modelRetention)
	if l.blocksAtRetention(r) {
		if l.blocked != 0 || l.lease != 0 || l.parkTo != 0 || r.next(l, p.priority)[0] != p {
			return false
		}
		if !l.inPlace[p.seq] {
			fromMs = max(fromMs, l.decided)
		}
	}
	return l.exempts(p) == 0 && fromMs+modelRetention <= m.now
}

// retire turns a packet into a dead letter at the end of its retention.
func (m *referenceModel) retire(r *modelRepo, l *modelLane, p *modelPacket) {
	if !m.mayRetire(r, l, p) {
		m.t.Fatalf("%q/%d swept at %d, accepted %d, exempt %d", r.name, p.seq, m.now, p.acceptAt, r.exempt(p))
	}
	if l.blocksAtRetention(r) && (p.only == 0 || l.group.cfg.NewestBy == "") {
		m.recordDeadLetter(l, p, ReasonRetention)
		l.blocked = p.seq
	} else {
		m.addDeadLetter(r, l, p, ReasonRetention)
	}
}
