package whole

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/waystation/waystation/client"
)

// byBranch has a capital letter on purpose. It must still match metadata that was sent in HTTP headers, whose names become lower case.
const byBranch = "meta:Branch"

// newest holds a group's settings for superseding packets (docs/guides/newest.md).
type newest struct {
	by                    string
	debounce, debounceMax time.Duration
	stop                  bool
}

func randomNewest(rng *rand.Rand) newest {
	n := newest{by: pick(rng, "", "repo", "kind", byBranch, byBranch, byBranch, byBranch)}
	if n.stop = n.by != "" && chance(rng, 3); n.by != "" && chance(rng, 3) {
		n.debounce, n.debounceMax = time.Second, pick(rng, 0, 3*time.Second)
	}
	return n
}

func (n newest) settings() map[string]any {
	return map[string]any{"newest_by": n.by, "debounce": n.debounce.String(), "debounce_max": n.debounceMax.String(), "stop_superseded": n.stop}
}

// valueOf returns the packet's NewestBy value, or "" if the packet has none.
func (n newest) valueOf(p *client.Packet) string {
	switch n.by {
	case "kind":
		return p.Kind
	case byBranch:
		return cmp.Or(p.Metadata["Branch"], p.Metadata["branch"])
	}
	return n.by
}

func (w *jsonClient) setNewest(g *groupLedger, n newest) {
	g.mu.Lock()
	g.settings.newest = append(g.settings.newest, n)
	g.mu.Unlock()
	if g.endStopping != nil {
		defer g.endStopping()
	}
	if g.endStopping = nil; n.stop {
		g.endStopping = g.stopping.begin()
	}
	w.request("POST", "/v1/groups/"+g.name, n.settings(), &struct{}{})
}

// maySupersede reports whether a packet may replace p. Both must have the same value in the field that the group compares, such as
// the branch, and the successor must be newer. A follow-up packet has the age of the original packet from which it descends. The
// caller holds g.mu.
func (g *groupLedger) maySupersede(successor, p *sentPacket) bool {
	return successor != nil && successor.root().sequence > p.root().sequence && slices.ContainsFunc(g.settings.newest, func(n newest) bool {
		return n.valueOf(&p.send) != "" && n.valueOf(&p.send) == n.valueOf(&successor.send)
	})
}

// maybeRevoked reports whether a handler call's lease may have been revoked, because a packet was superseded or
// cancelled. The worker may not know of the revocation yet.
func (g *groupLedger) maybeRevoked(r *handlerCall) bool {
	cancels := g.cancels[r.d.RepoID]
	return g.stopping.overlaps(r.leasedFrom, time.Now()) || cancels != nil && cancels.overlaps(r.leasedFrom, time.Now())
}

// cancel cancels a random packet, in one group or in all groups.
func (u *randomUser) cancel(rng *rand.Rand, c *client.Client, g *groupLedger) {
	repo := pick(rng, u.repos...)
	sequence := u.ledger.randomSequence(rng, repo)
	if sequence == 0 {
		return
	}
	g.mu.Lock()
	p := g.bySequence[packetKey{repo, sequence}]
	everywhere := p.parent == nil && chance(rng, 2) // never cancel a next packet in all groups, because stepsGroup must receive it
	p.cancelled, g.stateOf(p).cancelled = p.cancelled || everywhere, true
	g.cancels[repo] = cmp.Or(g.cancels[repo], &timeline{})
	end := g.cancels[repo].begin()
	g.mu.Unlock()
	err := u.withTimeout("cancel", func(ctx context.Context) (err error) {
		if everywhere {
			_, err = c.Cancel(ctx, repo, sequence)
		} else {
			_, err = c.CancelInGroup(ctx, repo, sequence, g.name)
		}
		return err
	})
	if u.checkError("cancel", err); err == nil { // after an error the period stays open, because the cancel may still take effect
		end()
	}
}
