package whole

import (
	"slices"
	"time"

	"github.com/waystation/waystation/client"
)

// pushLane models one repository's queue in a group, including superseding (docs/guides/newest.md) and unordered packets (unordered.md).
type pushLane struct {
	controlModel
	repo string
	byID map[string]*controlledPacket
}

// push holds the model's state for superseding and deduplicating one packet.
type push struct {
	send      client.Packet
	age       age
	successor *controlledPacket
	doneAt    time.Time
	// `returned` is set once a seek or a redrive may have queued the packet again. The node may then report the old or the new outcome.
	returned bool
}

// age orders packets for superseding. It is the sequence of the packet that was originally sent, from which this one was copied or derived.
type age struct {
	source string // the origin of a mirrored or imported packet; empty for other packets
	seq    uint64
}

// isNewer reports whether p is certainly a newer push than q. If a sender has published p directly, p is newer than all packets that have a lower sequence.
func (p *controlledPacket) isNewer(q *controlledPacket) bool {
	return p.seq > q.seq && p.age == age{seq: p.seq} || p.age.source == q.age.source && p.age.seq > q.age.seq
}

// value returns the field by which packets supersede each other, such as the branch. It is "" if a redrive gave the packet a new sequence.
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

// supersede removes the outdated packets. It returns a map from each removed packet to the packets that may have superseded it.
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

// The replaced method returns how many packets p has superseded, directly or indirectly. It also returns the oldest of these packets, or p if there are none.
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

// The fail method updates the model after the first waiting packet has failed its last attempt. It returns false
// if a newer packet is waiting to replace the failed packet, which then does not become a dead letter.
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

// reuse predicts the node's answer when p's content is sent again between the given times, with an id derived from the content. It
// reports whether the node may treat the new packet as a duplicate of p, and whether the node must do so.
func (l *pushLane) reuse(p *controlledPacket, n newest, from, to time.Time) (may, must bool) {
	later := l.packets[slices.Index(l.packets, p)+1:]
	followed := !p.send.Unordered && n.valueOf(&p.send) != "" && slices.ContainsFunc(later, func(q *controlledPacket) bool {
		return q.age == age{seq: q.seq} && n.valueOf(&q.send) == n.valueOf(&p.send)
	})
	waits := slices.ContainsFunc(l.waiting, func(q queuedPacket) bool { return q.controlledPacket == p })
	may = !followed && (waits || p.result != "" && from.Sub(p.doneAt) <= pushResultTTL)
	// If p can be superseded, a duplicate is certain only while p is the newest packet. After a change of the
	// group's settings, the node may take any later packet for a replacement of p, and accept p's content as new.
	alone := n.valueOf(&p.send) == "" || l.head == p.seq
	return may, may && alone && !p.returned && (waits || to.Sub(p.acceptedAt) < pushResultTTL-logTimeUnit)
}
