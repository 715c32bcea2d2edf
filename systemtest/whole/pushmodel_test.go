package whole

import (
	"slices"
	"time"

	"github.com/waystation/waystation/client"
)

// pushLane adds the rules of docs/guides/newest.md and docs/guides/unordered.md to controlModel.
type pushLane struct {
	controlModel
	repo string
	byID map[string]*controlledPacket
}

// push holds the additional state that a pushLane needs for each packet.
type push struct {
	send      client.Packet
	age       age
	successor *controlledPacket
	doneAt    time.Time
	// returned is set once a seek or a redrive may have requeued the packet. The packet can then have several outcomes at once.
	returned bool
}

// age determines which of two packets is newer. It identifies the originally sent packet: the packet itself, or its root.
type age struct {
	source string // the origin of a mirrored or imported packet; empty for other packets
	seq    uint64
}

// isNewer reports whether p is certainly a newer push than q. A directly sent packet is newer than all packets with a lower sequence.
func (p *controlledPacket) isNewer(q *controlledPacket) bool {
	return p.seq > q.seq && p.age == age{seq: p.seq} || p.age.source == q.age.source && p.age.seq > q.age.seq
}

// value returns the packet's NewestBy value. It returns "" for a packet that a redrive has moved to the end of the lane.
func (q queuedPacket) value(n newest) string {
	if q.seq != q.controlledPacket.seq {
		return ""
	}
	return n.valueOf(&q.send)
}

// successors returns the waiting packets that can supersede q.
func (l *pushLane) successors(q queuedPacket, n newest) (list []*controlledPacket) {
	outdates := func(a, b queuedPacket) bool {
		return b.value(n) != "" && a.value(n) == b.value(n) && a.isNewer(b.controlledPacket)
	}
	for _, other := range l.waiting {
		// Packets are compared in the order of arrival. A packet that was superseded before q arrived cannot supersede q.
		gone := other.seq < q.seq && slices.ContainsFunc(l.waiting, func(x queuedPacket) bool { return x.seq < q.seq && outdates(x, other) })
		if outdates(other, q) && !gone {
			list = append(list, other.controlledPacket)
		}
	}
	return list
}

// supersede removes the outdated packets, and returns each with its possible successors.
func (l *pushLane) supersede(n newest) map[*controlledPacket][]*controlledPacket {
	gone := map[*controlledPacket][]*controlledPacket{}
	var stay []queuedPacket
	for i, q := range l.waiting {
		successors := l.successors(q, n)
		if successors == nil || i == 0 && l.leased && !n.stop {
			stay = append(stay, q)
			continue
		}
		if gone[q.controlledPacket], q.lostBy = successors, "superseded"; i == 0 {
			l.leased, l.blocked = false, false
		}
	}
	l.waiting = stay
	return gone
}

// replaced returns how many packets p has superseded, directly or indirectly, and the oldest of them (p if there are none).
func (l *pushLane) replaced(p *controlledPacket) (n uint64, oldest *controlledPacket) {
	oldest = p
	for _, q := range l.packets {
		if q.successor == p {
			more, first := l.replaced(q)
			if n += 1 + more; first.seq < oldest.seq {
				oldest = first
			}
		}
	}
	return n, oldest
}

// fail models a failed last attempt at the first waiting packet. It returns false if the packet is outdated, and so does not become a dead letter.
func (l *pushLane) fail(n newest) bool {
	head, policy := l.waiting[0], l.policy
	if l.leased = false; l.successors(head, n) != nil {
		return false
	}
	pushWaits := slices.ContainsFunc(l.waiting, func(q queuedPacket) bool {
		count, _ := l.replaced(q.controlledPacket)
		return q.value(n) != "" || count > 0 && q.seq == q.controlledPacket.seq
	})
	if head.seq != head.controlledPacket.seq && n.by != "" && (policy == "block" || pushWaits) {
		l.policy = "skip"
	}
	l.settleHead("dead", "")
	l.policy = policy
	return true
}

// reuse reports whether resending p's content in the given period may be a duplicate, and whether it must be.
func (l *pushLane) reuse(p *controlledPacket, n newest, from, to time.Time) (may, must bool) {
	later := l.packets[slices.Index(l.packets, p)+1:]
	followed := !p.send.Unordered && n.valueOf(&p.send) != "" && slices.ContainsFunc(later, func(q *controlledPacket) bool {
		return q.age == age{seq: q.seq} && n.valueOf(&q.send) == n.valueOf(&p.send)
	})
	waits := slices.ContainsFunc(l.waiting, func(q queuedPacket) bool { return q.controlledPacket == p })
	may = !followed && (waits || p.result != "" && from.Sub(p.doneAt) <= pushResultTTL)
	// A duplicate is certain only if no packet follows p, because after a change to the group any later packet may prevent the reuse.
	alone := n.valueOf(&p.send) == "" || l.head == p.seq
	return may, may && alone && !p.returned && (waits || to.Sub(p.acceptedAt) < pushResultTTL-logTimeUnit)
}
