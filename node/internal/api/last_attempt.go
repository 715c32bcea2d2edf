package api

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/delivery"
)

// secondAttemptAlone is how long a last attempt is separated in a group that allows only two. One dead worker is usually
// no packet's fault, and its packets would otherwise run one after the other.
const secondAttemptAlone = time.Second

// lastAttemptGuard wraps a worker's session, so that a packet does not become a dead letter because another packet keeps killing their process.
// Packets that were lost together are retried together. So a suspect packet in its last attempt shares its process with no other suspect packet.
//
// The packet that arrives second is returned without using an attempt, and its leader offers it again within a second. Packets that are
// not suspect keep flowing. The rule is on the entry node, because no leader knows all of a worker's leases.
type lastAttemptGuard struct {
	*stallGuard
	handouts *delivery.Handouts
	suspects *suspectRegistry
	process  processKey
	returned map[delivery.LeaseRef]bool // their further packets may still be queued in the session; only Take uses it
}

// newLastAttemptGuard treats a stream that names no process as a process of its own.
func newLastAttemptGuard(s *stallGuard, handouts *delivery.Handouts, suspects *suspectRegistry, process processKey) *lastAttemptGuard {
	if process.id == "" {
		process.id = delivery.AnonymousName()
	}
	return &lastAttemptGuard{stallGuard: s, handouts: handouts, suspects: suspects, process: process, returned: map[delivery.LeaseRef]bool{}}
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
	g.suspects.forgetFinished(g.process)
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

// admit reports whether the worker may get a suspect packet. It always gets a redelivered one, which it may be running.
func (g *lastAttemptGuard) admit(d *delivery.Delivery) bool {
	limit := g.GroupMaxAttempts()
	x := suspectPacket{holder: g.stallGuard, lease: leaseOf(d), seq: d.Seq, isLast: limit != 0 && d.Attempt >= limit}
	if limit == 2 {
		x.until = time.Now().Add(secondAttemptAlone)
	}
	return g.suspects.add(g.process, x, d.Redelivered)
}

// Close implements Session.
func (g *lastAttemptGuard) Close() {
	g.stallGuard.Close()
	g.suspects.forgetFinished(g.process)
}
