package whole

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
)

// checkResult checks that a call's result is the one that a worker of the group returned for the
// packet.
func (u *randomUser) checkResult(g *groupLedger, p *sentPacket, r *client.PacketResult) {
	g.mu.Lock()
	defer g.mu.Unlock()
	w, want := g.stateOf(p), resultFor(g.name, p.key)
	switch {
	case r.State != client.ResultDone:
	case !w.done:
		u.violate("%s: %s is answered as done, and no worker said so", g.name, p)
	case r.Kept != (want != nil) || !bytes.Equal(r.Value, want):
		u.violate("%s: %s has the result %.60q (%d bytes, kept: %v), a worker left %.60q (%d bytes)", g.name, p, r.Value, len(r.Value), r.Kept, want, len(want))
	}
}

// checkCallError checks that a call's error is a justified dead letter, or is explained by a fault.
func (u *randomUser) checkCallError(g *groupLedger, p *sentPacket, err error) {
	var superseded *client.SupersededError
	var cancelled *client.CancelledError
	if errors.As(err, &superseded) || errors.As(err, &cancelled) { // checkOutcomes verifies these outcomes at the end of the run
		return
	}
	var dead *client.DeadError
	if !errors.As(err, &dead) {
		u.checkError("call "+p.key, err)
		return
	}
	u.checkReason(g, p, dead.Reason, time.Time{})
}

// checkReason checks that a dead letter's reason matches what happened to the packet (P7). at is
// the time of its death, or zero if unknown.
func (u *randomUser) checkReason(g *groupLedger, p *sentPacket, reason string, at time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	w, own := g.stateOf(p), p.send.TimeToLive
	bad := w.settled != nil
	switch reason {
	case "rejected":
		bad = bad || !w.reportedDead
	case "attempts":
		bad = bad || !w.failed
	case "poison": // possible even if no handler saw the packet
	case "expired":
		bad = bad || own == 0 && !g.settings.everHadTTL || own != 0 && !at.IsZero() && at.Before(p.firstSentAt.Add(own-logTimeUnit))
	case "budget":
		u.count("above the budget")
		bad = bad || p.send.Cost != hugeCost
	case "parked":
		bad = bad || !g.settings.everParked
	default:
		bad = true
	}
	if bad {
		u.violate("%s: %s is a dead letter (%s, at %v): %+v", g.name, p, reason, at, *w)
	}
}

// checkOutcomes runs when no packet is waiting. It queries the outcome of each durable packet that a group has not
// settled successfully. The packet must be done, superseded by a newer push, or withdrawn at the user's request.
func (u *randomUser) checkOutcomes(c *client.Client) {
	for _, p := range u.allPackets() {
		if p.sequence == 0 && p.send.PacketID != "" { // a packet without a receipt may still be stored, and may have superseded others
			if info, err := c.LookupID(context.Background(), p.repo(), p.send.PacketID); err == nil {
				u.ledger.recordReceipt(p, client.Receipt{Sequence: info.Sequence})
			}
		}
	}
	for _, p := range u.allPackets() {
		for _, g := range u.groups {
			if p.sequence != 0 && g.mustReceive(p) {
				u.checkOutcome(c, g, p)
			}
		}
		u.countIf(p.sequence != 0 && p.send.Unordered, "unordered")
	}
}

func (u *randomUser) allPackets() []*sentPacket {
	u.ledger.mu.Lock()
	defer u.ledger.mu.Unlock()
	return slices.Collect(maps.Values(u.ledger.packets))
}

func (u *randomUser) checkOutcome(c *client.Client, g *groupLedger, p *sentPacket) {
	g.mu.Lock()
	w := g.stateOf(p)
	settled := w.settled != nil
	g.mu.Unlock()
	r := &client.PacketResult{State: client.ResultDone}
	if !settled {
		switch got, err := c.Result(context.Background(), p.repo(), p.sequence, g.name); {
		case err == nil:
			r = got
		case !strings.Contains(err.Error(), "only after `waystation upgrade --yes`"):
			u.violate("%s: ask for the result of %s: %v", g.name, p, err)
			return
		}
	}
	if r.State == client.ResultPending {
		info, err := c.Repository(context.Background(), p.repo())
		u.violate("%s: %s still waits: %+v (%v)", g.name, p, info, err)
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	ok, successor := false, g.bySequence[packetKey{p.repo(), r.SupersededBy}]
	switch w.outcome = r.State; {
	case r.State == client.ResultDone:
		ok = w.done
	case r.State == client.ResultSuperseded:
		u.count("superseded")
		ok = g.maySupersede(successor, p)
	case r.Reason == "discarded":
		ok = g.maybeDiscarded(p)
	case r.State == client.ResultCancelled:
		u.count("cancelled")
		ok = p.cancelled || w.cancelled
	}
	if !ok {
		u.violate("%s: %s is %s without cause (reason %q, successor %v): %+v", g.name, p, r.State, r.Reason, successor, *w)
	}
}
