package whole

import (
	"fmt"
	"slices"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/enum"
)

// Follow-up packets have no ids in these tests. With ids, deduplication would hide a packet that is published twice. Instead, their
// content identifies the lease. A packet that is published twice then has two sequences, and the ledger reports an error.

const (
	stepKind = "deploy"
	// stepsGroup is a group that receives only follow-up packets, and processes them at the end of the run. The test thus sees all
	// such packets, even those that the other groups have superseded or dropped.
	stepsGroup = "g-steps"
)

// root follows the chain of p's parents, and returns the packet that a sender has published.
func (p *sentPacket) root() *sentPacket {
	for p.parent != nil {
		p = p.parent
	}
	return p
}

func (p *sentPacket) depth() uint32 {
	if p.parent == nil {
		return 0
	}
	return p.parent.depth() + 1
}

// nextSteps returns the packets that the settlement of a handler call publishes. For most calls it returns no packets.
func (g *groupLedger) nextSteps(r *handlerCall) (next []client.Packet) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := r.packet
	n := p.draw(60, "next", g.name)
	if n > 2 || p.depth() == 3 {
		return nil
	}
	for i := range n {
		key := fmt.Sprint(p.key, "/", g.name, "-", r.d.LeaseToken, "-", i)
		if g.packets[key] == nil {
			g.packets[key] = &sentPacket{key: key, parent: p, firstSentAt: r.begun, send: client.Packet{
				RepoID: p.repo(), Kind: stepKind, Content: contentFor(key, 0), Metadata: p.send.Metadata,
			}}
		}
		r.steps, next = append(r.steps, g.packets[key]), append(next, g.packets[key].send)
	}
	return next
}

// checkSteps checks the follow-up packets. If a packet is done, exactly one settlement must have published all its follow-ups. If a
// packet is not done, none of its follow-ups may exist. The caller holds g.mu.
func (u *randomUser) checkSteps(g *groupLedger) {
	published := map[*sentPacket]int{}
	for _, r := range g.calls {
		if len(r.steps) == 0 {
			continue
		}
		some := slices.ContainsFunc(r.steps, func(p *sentPacket) bool { return p.sequence != 0 })
		inOrder := r.steps[0].sequence != 0 && r.steps[len(r.steps)-1].sequence == r.steps[0].sequence+uint64(len(r.steps)-1)
		if settled := g.stateOf(r.packet).settled; some && !inOrder || settled != nil && some != (settled.d.LeaseToken == r.d.LeaseToken) {
			u.violate("%s: %s (%s under token %d) has the steps %v", g.name, r.packet, r.outcome, r.d.LeaseToken, r.steps)
		}
		published[r.packet] += enum.Bit[int](some)
		u.countIf(some, "next steps published")
		u.countIf(!some, "next steps not published")
	}
	for p, n := range published {
		if w := g.stateOf(p); n > 1 || (n == 1) != (w.outcome == client.ResultDone) {
			u.violate("%s: %s is %s, and has the steps of %d settlements", g.name, p, w.outcome, n)
		}
	}
}
