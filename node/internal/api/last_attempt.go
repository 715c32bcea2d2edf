package api

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/repository"
)

// secondAttemptAlone is how long a last attempt is separated in a group that allows only two. One dead worker is usually
// no packet's fault, and its packets would otherwise run one after the other.
const secondAttemptAlone = time.Second

// lastAttemptGuard wraps a worker's session, so that a packet does not become a dead letter because another packet keeps killing their worker.
// Packets that were lost together are retried together. So a suspect packet in its last attempt shares its worker with no other suspect packet.
//
// The packet that arrives second is returned without using an attempt, and its leader offers it again within a second. Packets that are
// not suspect keep flowing. The rule is on the entry node, because no leader knows all of a worker's leases.
type lastAttemptGuard struct {
	*stallGuard
	handouts *delivery.Handouts

	// Only Take uses the other fields.
	suspects  map[string]suspectPacket   // those that the worker holds, by repository
	holdsLast bool                       // one of them is in its last attempt
	returned  map[delivery.LeaseRef]bool // their further packets may still be queued in the session
}

type suspectPacket struct {
	lease  delivery.LeaseRef
	seq    repository.Seq
	isLast bool
	until  time.Time // when it stops counting as suspect; zero: at its settlement
}

func newLastAttemptGuard(s *stallGuard, handouts *delivery.Handouts) *lastAttemptGuard {
	return &lastAttemptGuard{stallGuard: s, handouts: handouts, suspects: map[string]suspectPacket{}, returned: map[delivery.LeaseRef]bool{}}
}

// Take implements Session.
func (g *lastAttemptGuard) Take(limit int, dst []delivery.Delivery) []delivery.Delivery {
	for from := len(dst); ; {
		if dst = g.stallGuard.Take(limit, dst); len(dst) == from {
			clear(g.returned)
			return dst
		}
		if kept := g.separate(dst[from:]); len(kept) > 0 {
			return dst[:from+len(kept)]
		}
		dst = dst[:from]
	}
}

// separate returns the leases that the worker must not get now, and removes their packets from the list.
func (g *lastAttemptGuard) separate(list []delivery.Delivery) []delivery.Delivery {
	if len(g.returned) == 0 && !hasSuspect(list) {
		return list
	}
	g.forgetFinished()
	var back []delivery.LeaseRef
	list = slices.DeleteFunc(list, func(d delivery.Delivery) bool {
		lease := leaseOf(&d)
		if g.returned[lease] || d.Suspect && !g.admit(&d) {
			g.returned[lease], back = true, append(back, lease)
		}
		return g.returned[lease]
	})
	if len(back) > 0 {
		g.handouts.Doubt() // if the worker dies before the return arrives, the leases are taken back
		g.Return(slices.Compact(back))
	}
	return list
}

func hasSuspect(list []delivery.Delivery) bool {
	for i := range list {
		if list[i].Suspect {
			return true
		}
	}
	return false
}

func (g *lastAttemptGuard) forgetFinished() {
	g.holdsLast = false
	for repo, x := range g.suspects {
		if !g.isUnsettled(x.lease, x.seq) || !x.until.IsZero() && time.Now().After(x.until) {
			delete(g.suspects, repo)
		} else if x.isLast {
			g.holdsLast = true
		}
	}
}

// admit records a suspect packet, if the worker may get it. A redelivered packet is always admitted, because the worker may be running it.
func (g *lastAttemptGuard) admit(d *delivery.Delivery) bool {
	limit := g.GroupMaxAttempts()
	x := suspectPacket{lease: leaseOf(d), seq: d.Seq, isLast: limit != 0 && d.Attempt >= limit}
	if len(g.suspects) > 0 && (x.isLast || g.holdsLast) && !d.Redelivered && g.Returnable() {
		return false
	}
	if limit == 2 {
		x.until = time.Now().Add(secondAttemptAlone)
	}
	g.suspects[d.Repo], g.holdsLast = x, g.holdsLast || x.isLast
	return true
}
