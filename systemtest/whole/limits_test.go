package whole

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/client"
)

// A group's limits apply at the moment when a lease is granted (docs/guides/budgets.md). The test cannot see that moment; it knows only the
// earliest possible moment and the start of the handler call. So a call is counted in a time window only if the window contains both times.

// limits holds the limits of a group or a tenant, or those that groups share. 0 means no limit.
type limits struct {
	windows  []limitWindow // their periods differ
	inFlight int
}

type limitWindow struct {
	rate, budget int
	period       time.Duration
}

// applied is a setting, and the period in which it certainly applied.
type applied[T any] struct {
	value T
	span
}

// history lists the values that a setting has had. One goroutine uses it during the run, and the final checks read it afterwards.
type history[T any] []applied[T]

// change records a new value. The function send changes the setting in the cluster.
func (h *history[T]) change(value T, send func()) {
	if n := len(*h); n > 0 {
		(*h)[n-1].to = time.Now()
	}
	send()
	*h = append(*h, applied[T]{value, span{from: time.Now().Add(spreadTime)}})
}

func (h history[T]) current() (value T) {
	if len(h) > 0 {
		value = h[len(h)-1].value
	}
	return value
}

const (
	// spreadTime is how long the other partitions may take to learn that a worker has paused the group, or that a limit was lowered.
	spreadTime = time.Second
	// hugeCost is a packet cost that exceeds every budget in these tests.
	hugeCost = 1000
	// ofTenant is the kind of a tenant's limits.
	ofTenant = "tenant's "
)

// featureLoop changes a group's limits, tenants and superseding settings at random, and resumes the group if a worker has
// paused it. No other goroutine makes these changes, so their order is known.
func (u *randomUser) featureLoop(rng *rand.Rand, g *groupLedger) {
	w := u.newJSONClient(rng)
	w.setSharing(g, chance(rng, 2))
	for more := true; more; more = u.pause(rng, 30*time.Second) {
		switch rng.IntN(7) {
		case 0, 1:
			w.setLimits(g, pick(rng, limits{windows: []limitWindow{{rate: pick(rng, 0, 5, 50, 1000), period: time.Second}}}, randomLimits(rng)))
		case 2, 3:
			w.setNewest(g, randomNewest(rng))
		case 4, 5:
			w.setTenants(g, randomTenants(rng))
		default:
			w.setSharing(g, !chance(rng, 3))
		}
		if !chance(rng, 3) {
			w.resume(g)
		}
	}
}

// randomLimits returns limits with one to four windows, in any order. A longer window allows more, so that each can be reached.
func randomLimits(rng *rand.Rand) limits {
	l := limits{inFlight: pick(rng, 0, 1, 3)}
	for _, i := range rng.Perm(4)[:pick(rng, 1, 1, 2, 2, 4)] {
		period := []time.Duration{time.Second, 2 * time.Second, 10 * time.Second, 30 * time.Second}[i]
		l.windows = append(l.windows, limitWindow{rate: pick(rng, 0, 2, 10) * (i + 1), budget: pick(rng, 0, 10, 40) * (i + 1), period: period})
	}
	return l
}

// settings returns the limits as the fields of a request.
func (l limits) settings() map[string]any {
	var rates, budgets []string
	for _, x := range l.windows {
		if x.rate > 0 {
			rates = append(rates, fmt.Sprint(x.rate, "/", x.period))
		}
		if x.budget > 0 {
			budgets = append(budgets, fmt.Sprint(x.budget, "/", x.period))
		}
	}
	return map[string]any{"rate_limit": cmp.Or(strings.Join(rates, ","), "0"), "budget": cmp.Or(strings.Join(budgets, ","), "0"), "max_in_flight": l.inFlight}
}

func (w *jsonClient) setLimits(g *groupLedger, l limits) {
	g.limits.change(l, func() { w.request("POST", "/v1/groups/"+g.name, l.settings(), &struct{}{}) })
}

func (w *jsonClient) resume(g *groupLedger) {
	defer g.resumes.begin()()
	w.request("POST", "/v1/groups/"+g.name, map[string]any{"paused": false}, &struct{}{})
}

// realCost returns the cost that workers report for a packet. It never exceeds the sender's estimate.
func (p *sentPacket) realCost() uint32 { return max(p.send.Cost>>(hashOf("cost", p.key)%2), 1) }

// countedCall is a handler call that counts against some limits. It stops counting as in flight when those limits stop applying to it.
type countedCall struct {
	*handlerCall
	until time.Time
}

// callsWithin returns the calls whose leases were certainly granted in the span, which must have ended. The caller holds g.mu.
func (g *groupLedger) callsWithin(s span) (calls []countedCall) {
	for _, r := range g.calls {
		if !r.redelivered && r.leasedFrom.After(s.from) && r.begun.Before(s.to) {
			calls = append(calls, countedCall{r, s.to})
		}
	}
	return calls
}

// checkLimits checks the limits in every time window that starts at a grant. kind is "", "shared " or ofTenant.
func (u *randomUser) checkLimits(owner, kind string, l limits, calls []countedCall) {
	check := func(name string, used, limit int, counted []countedCall) bool {
		u.countIf(limit > 0 && used == limit, kind+name+" reached")
		if limit > 0 && used > limit {
			u.violate("%s: %s%s: %d is used and %d is allowed, under %v:%s", owner, kind, name, used, limit, l.settings(), describeCalls(counted))
		}
		return limit > 0 && used == limit
	}
	for _, first := range calls {
		for _, x := range l.windows {
			packets, cost := 0, 0
			var window []countedCall
			for _, r := range calls {
				if !r.leasedFrom.Before(first.leasedFrom) && r.begun.Before(first.leasedFrom.Add(x.period)) {
					window, cost = append(window, r), cost+int(r.packet.realCost())
					if kind != ofTenant || r.hold == 0 { // a tenant pays only the reported cost of an attempt that holds the group
						packets++
					}
				}
			}
			reached := check("rate limit", packets, x.rate, window)
			u.countIf(reached && slices.ContainsFunc(l.windows, func(y limitWindow) bool { return y.rate > 0 && y.period < x.period }), kind+"longer window reached")
			check("budget", cost, x.budget, window)
		}
		var inFlight []countedCall
		for _, r := range calls {
			// Count a call as in flight only if its settlement was accepted. The lease of any other call may have expired before the call ended.
			if !r.answered.IsZero() && !r.begun.After(first.begun) && r.ended.After(first.begun) && r.until.After(first.begun) {
				inFlight = append(inFlight, r)
			}
		}
		check("max in flight", len(inFlight), l.inFlight, inFlight)
	}
}

func describeCalls(calls []countedCall) (text string) {
	for _, r := range calls {
		text += fmt.Sprintf("\n%s, cost %d, token %d: leased to %s at %s, begun at %s, %q after %v, answered: %v", r.packet, r.packet.realCost(), r.d.LeaseToken,
			r.worker, r.leasedFrom.Format(time.StampMilli), r.begun.Format(time.StampMilli), r.outcome, r.ended.Sub(r.begun), !r.answered.IsZero())
	}
	return text
}

// checkHolds checks that no packet was leased while a worker had paused the group (client.HoldGroup). That includes the other
// groups of its shared limit, unless the packet was a trial. The caller holds g.mu.
func (u *randomUser) checkHolds(g *groupLedger) {
	for _, h := range g.calls {
		if h.hold == 0 || h.answered.IsZero() {
			continue
		}
		u.count("hold")
		shared := !u.mayBeTrial(g, h)
		for _, held := range u.groups {
			u.countIf(held != g && shared && g.sharesWith(held, h.ended, h.answered), "shared hold")
			for _, r := range held.calls {
				during := !r.redelivered && r.leasedFrom.After(h.answered) && r.begun.Before(h.ended.Add(h.hold-logTimeUnit))
				known := r.d.RepoID == h.d.RepoID || r.leasedFrom.After(h.answered.Add(spreadTime)) && u.calm(r.leasedFrom.Add(-spreadTime), r.leasedFrom)
				resumed := g.resumes.overlaps(h.ended, r.begun) || held.resumes.overlaps(h.ended, r.begun)
				if during && known && !resumed && (held == g || shared && g.sharesWith(held, h.ended, r.begun)) {
					u.violate("%s: %s was leased at %v, although %s held %s for %v at %v", held.name, r.packet, r.leasedFrom, h.packet, g.name, h.hold, h.ended)
				}
			}
		}
	}
}

// mayBeTrial reports whether a hold may have stopped the group before the call began.
func (u *randomUser) mayBeTrial(g *groupLedger, r *handlerCall) bool {
	for _, other := range slices.Concat(u.groups, u.deletedGroups) {
		if other != g && !slices.ContainsFunc(other.sharing, func(x applied[bool]) bool { return x.value }) {
			continue
		}
		for _, h := range other.calls {
			if h != r && h.hold != 0 && !h.ended.After(r.begun) {
				return true
			}
		}
	}
	return false
}

// checkNotBlockedByCost checks that a packet does not block its repository merely because it costs more than the group's budget.
func (u *randomUser) checkNotBlockedByCost(c *client.Client, repo string) {
	u.checkError("ask for "+repo, u.withTimeout("ask for "+repo, func(ctx context.Context) error {
		info, err := c.Repository(ctx, repo)
		if err != nil {
			return err
		}
		for _, g := range info.Groups {
			hasChosenPolicy := slices.ContainsFunc(u.groups, func(x *groupLedger) bool { return x.name == g.Group }) // the default blocks
			if hasChosenPolicy && g.BlockedBy != 0 && strings.Contains(g.LastError, "budget") {
				u.violate("%s: %s is blocked: %s", g.Group, repo, g.LastError)
			}
		}
		return nil
	}), client.CodeNotFound)
}
