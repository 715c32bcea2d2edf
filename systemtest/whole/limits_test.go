package whole

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
)

// A group's limits apply at the moment when a lease is granted (docs/guides/budgets.md). The test cannot see that moment; it knows only the
// earliest possible moment and the start of the handler call. So a call is counted in a time window only if the window contains both times.

// limits holds a group's limits, and the period in which they certainly applied. 0 means no limit.
type limits struct {
	rate, budget, inFlight int
	period                 time.Duration
	span
}

const (
	// spreadTime is how long the other partitions may take to learn that a worker has paused the group, or that a limit was lowered.
	spreadTime = time.Second
	// hugeCost is a packet cost that exceeds every budget in these tests.
	hugeCost = 1000
)

// featureLoop changes a group's limits and superseding settings at random, and resumes the group if a worker has
// paused it. No other goroutine makes these changes, so their order is known.
func (u *randomUser) featureLoop(rng *rand.Rand, g *groupLedger) {
	w := u.newJSONClient(rng)
	for more := true; more; more = u.pause(rng, 30*time.Second) {
		switch rng.IntN(3) {
		case 0:
			w.setLimits(g, pick(rng, limits{rate: pick(rng, 0, 5, 50, 1000), period: time.Second}, limits{
				rate: pick(rng, 0, 5, 30), budget: pick(rng, 0, 20, 100), inFlight: pick(rng, 0, 1, 3), period: pick(rng, 2*time.Second, 10*time.Second),
			}))
		case 1:
			w.setNewest(g, randomNewest(rng))
		}
		if !chance(rng, 3) {
			w.resume(g)
		}
	}
}

func (w *jsonClient) setLimits(g *groupLedger, l limits) {
	if n := len(g.limits); n > 0 {
		g.limits[n-1].to = time.Now()
	}
	w.request("POST", "/v1/groups/"+g.name, map[string]any{
		"rate_limit": fmt.Sprint(l.rate, "/", l.period), "budget": fmt.Sprint(l.budget, "/", l.period), "max_in_flight": l.inFlight,
	}, &struct{}{})
	l.from = time.Now().Add(spreadTime)
	g.limits = append(g.limits, l)
}

func (w *jsonClient) resume(g *groupLedger) {
	defer g.resumes.begin()()
	w.request("POST", "/v1/groups/"+g.name, map[string]any{"paused": false}, &struct{}{})
}

// realCost returns the cost that workers report for a packet. It never exceeds the sender's estimate.
func (p *sentPacket) realCost() uint32 { return max(p.send.Cost>>(hashOf("cost", p.key)%2), 1) }

// checkLimits checks the group's limits in every time window that starts at a grant. The caller holds g.mu.
func (u *randomUser) checkLimits(g *groupLedger, l limits) {
	var calls []*handlerCall
	for _, r := range g.calls {
		if !r.redelivered && r.leasedFrom.After(l.from) && r.begun.Before(l.to) {
			calls = append(calls, r)
		}
	}
	for _, first := range calls {
		packets, cost, inFlight := 0, 0, 0
		var window []*handlerCall
		for _, r := range calls {
			if !r.leasedFrom.Before(first.leasedFrom) && r.begun.Before(first.leasedFrom.Add(l.period)) {
				packets, cost = packets+1, cost+int(r.packet.realCost())
				window = append(window, r)
			}
			// Count a call as in flight only if its settlement was accepted. The lease of any other call may have expired before the call ended.
			if !r.answered.IsZero() && !r.begun.After(first.begun) && r.ended.After(first.begun) {
				inFlight++
			}
		}
		check := func(name string, used, limit int) {
			u.countIf(limit > 0 && used == limit, name+" reached")
			if limit > 0 && used > limit {
				u.violate("%s: %s: %d is used from %v on, under %v:%s", g.name, name, used, first.leasedFrom, l, describeCalls(window))
			}
		}
		check("rate limit", packets, l.rate)
		check("budget", cost, l.budget)
		check("max in flight", inFlight, l.inFlight)
	}
}

func describeCalls(calls []*handlerCall) (text string) {
	for _, r := range calls {
		text += fmt.Sprintf("\n%s, cost %d, token %d: leased to %s at %s, begun at %s, %q after %v, answered: %v", r.packet, r.packet.realCost(), r.d.LeaseToken,
			r.worker, r.leasedFrom.Format(time.StampMilli), r.begun.Format(time.StampMilli), r.outcome, r.ended.Sub(r.begun), !r.answered.IsZero())
	}
	return text
}

func (l limits) String() string {
	return fmt.Sprintf("%d packets and a cost of %d in %v, and %d in flight, since %v", l.rate, l.budget, l.period, l.inFlight, l.from)
}

// checkHolds checks that no packet was leased while a worker had paused the group (client.HoldGroup). The caller holds g.mu.
func (u *randomUser) checkHolds(g *groupLedger) {
	for _, h := range g.calls {
		if h.hold == 0 || h.answered.IsZero() {
			continue
		}
		u.count("hold")
		for _, r := range g.calls {
			during := !r.redelivered && r.leasedFrom.After(h.answered) && r.begun.Before(h.ended.Add(h.hold-logTimeUnit))
			known := r.d.RepoID == h.d.RepoID || r.leasedFrom.After(h.answered.Add(spreadTime)) && u.calm(r.leasedFrom.Add(-spreadTime), r.leasedFrom)
			if during && known && !g.resumes.overlaps(h.ended, r.begun) {
				u.violate("%s: %s was leased at %v, although %s held the group for %v at %v", g.name, r.packet, r.leasedFrom, h.packet, h.hold, h.ended)
			}
		}
	}
}

// checkNotBlockedByCost checks that a packet does not block its repository merely because it costs more than the group's budget.
func (u *randomUser) checkNotBlockedByCost(c *client.Client, repo string) {
	u.checkError("ask for "+repo, u.withTimeout("ask for "+repo, func(ctx context.Context) error {
		info, err := c.Repository(ctx, repo)
		if err != nil {
			return err
		}
		for _, g := range info.Groups {
			if g.BlockedBy != 0 && strings.Contains(g.LastError, "budget") {
				u.violate("%s: %s is blocked: %s", g.Group, repo, g.LastError)
			}
		}
		return nil
	}), client.CodeNotFound)
}
