package whole

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// controlModel models one group's lane by the rules of docs/guides/control.md and docs/guides/retries.md. It
// assumes that the namespace keeps settled packets. In the model, a seek or a purge takes effect at once.
type controlModel struct {
	policy  string
	packets []*controlledPacket
	head    uint64
	// Both lists are sorted by sequence.
	waiting, dead   []queuedPacket
	leased, blocked bool // whether the first waiting packet is leased, and whether it blocks the lane
}

type controlledPacket struct {
	id         string
	seq        uint64
	acceptedAt time.Time
	result     string
	lostBy     string // the operation that removed the packet: a purge, a seek or a discard
	markedBy   string // the last purge or seek that removed a queued copy of the packet
	cancelled  bool
	push       // used only by pushLane
}

// mayName reports whether an answer gives an acceptable cause for the packet's removal. A packet that was
// discarded, and also purged or skipped by a seek, may have either cause.
func (p *controlledPacket) mayName(got, want string) bool {
	return got == want || want == "discarded" && got != "" && got == p.markedBy
}

// queuedPacket is a packet in a lane. It has its original sequence, unless a redrive has given it a new sequence.
type queuedPacket struct {
	*controlledPacket
	seq        uint64
	arrivedAt  time.Time
	redrivenAt time.Time // when the packet was redriven in place
}

func (q queuedPacket) String() string { return fmt.Sprintf("%s #%d", q.id, q.seq) }

func bySeq(a, b queuedPacket) int { return cmp.Compare(a.seq, b.seq) }

func (m *controlModel) enqueue(p *controlledPacket, at time.Time) {
	m.head++
	m.waiting = append(m.waiting, queuedPacket{controlledPacket: p, seq: m.head, arrivedAt: at})
}

func (m *controlModel) accept(at time.Time) *controlledPacket {
	p := &controlledPacket{id: fmt.Sprint("p", m.head+1), seq: m.head + 1, acceptedAt: at}
	m.packets = append(m.packets, p)
	m.enqueue(p, at)
	return p
}

// next returns the packet that a pull must deliver, or nil.
func (m *controlModel) next() *queuedPacket {
	if m.leased || m.blocked || len(m.waiting) == 0 {
		return nil
	}
	return &m.waiting[0]
}

func (m *controlModel) settleHead(outcome, result string) {
	m.leased = false
	if outcome == "done" {
		m.waiting[0].result, m.waiting[0].lostBy = result, ""
		m.waiting = m.waiting[1:]
		return
	}
	ended := 1
	if m.policy == "park" {
		ended = len(m.waiting)
	}
	m.dead = append(m.dead, m.waiting[:ended]...)
	slices.SortFunc(m.dead, bySeq)
	m.dead = slices.CompactFunc(m.dead, func(a, b queuedPacket) bool { return a.seq == b.seq })
	if m.blocked = m.policy == "block"; !m.blocked {
		m.waiting = m.waiting[ended:]
	}
}

// endDeadLetters redrives or discards all dead letters.
func (m *controlModel) endDeadLetters(redrive bool, now time.Time) {
	for _, q := range m.dead {
		blocks := m.blocked && m.waiting[0].seq == q.seq
		switch m.blocked = m.blocked && !blocks; {
		case redrive && blocks:
			m.waiting[0].redrivenAt = now
		case redrive:
			m.enqueue(q.controlledPacket, now)
		case blocks:
			m.waiting = m.waiting[1:]
		}
		if redrive {
			q.result, q.lostBy = "", ""
		} else if !m.waits(q.controlledPacket) && q.result == "" {
			q.lostBy = cmp.Or(q.lostBy, "discarded")
		}
	}
	m.dead = nil
}

// skipBefore removes the waiting packets that arrived before the given time. The exception is a dead letter that was redriven after
// that time. Such a packet stays, but moves to the end of the queue if other packets are removed.
func (m *controlModel) skipBefore(at time.Time, cause string) {
	n := 0
	for n < len(m.waiting) && m.waiting[n].arrivedAt.Before(at) {
		n++
	}
	if n == 0 || n == 1 && !m.waiting[0].redrivenAt.Before(at) {
		return
	}
	skipped := m.waiting[:n]
	m.waiting, m.leased, m.blocked = m.waiting[n:], false, false
	for _, q := range skipped {
		if q.redrivenAt.Before(at) {
			q.result, q.lostBy, q.markedBy = "", cause, cause
		} else {
			m.enqueue(q.controlledPacket, time.Now())
		}
	}
}

func (m *controlModel) seek(to time.Time) {
	m.leased, m.blocked = false, false
	m.skipBefore(to, "skipped")
	for _, p := range m.packets {
		if !p.cancelled && p.acceptedAt.After(to) && !slices.ContainsFunc(m.waiting, func(q queuedPacket) bool { return q.seq == p.seq }) {
			p.result, p.lostBy = "", ""
			m.waiting = append(m.waiting, queuedPacket{controlledPacket: p, seq: p.seq, arrivedAt: p.acceptedAt})
		}
	}
	slices.SortFunc(m.waiting, bySeq)
}

// cancel cancels p if possible. It returns true if p is now cancelled, even if an earlier call has cancelled it.
func (m *controlModel) cancel(p *controlledPacket) bool {
	is := func(q queuedPacket) bool { return q.controlledPacket == p }
	if len(m.waiting) > 0 && is(m.waiting[0]) {
		if m.blocked {
			m.dead = slices.DeleteFunc(m.dead, func(q queuedPacket) bool { return q.seq == m.waiting[0].seq })
		}
		m.leased, m.blocked = false, false
	}
	p.cancelled = p.cancelled || slices.ContainsFunc(m.waiting, is)
	m.waiting = slices.DeleteFunc(m.waiting, is)
	return p.cancelled
}

func (m *controlModel) waits(p *controlledPacket) bool {
	for i, q := range m.waiting {
		if q.controlledPacket == p && (i > 0 || !m.blocked) {
			return true
		}
	}
	return false
}

// outcome returns the answer that the node must give when it is asked for the packet's result.
func (m *controlModel) outcome(p *controlledPacket) (state, reason, result string) {
	switch {
	case m.waits(p):
		return "pending", "", ""
	case p.result != "": // the result stays valid even if a redriven copy was cancelled afterwards
		return "done", "", p.result
	case slices.ContainsFunc(m.dead, func(q queuedPacket) bool { return q.controlledPacket == p }):
		return "dead", "", ""
	case p.cancelled:
		return "cancelled", "", ""
	}
	return "cancelled", p.lostBy, ""
}
