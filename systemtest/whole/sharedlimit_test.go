package whole

import (
	"math/rand/v2"
	"slices"
	"time"
)

// sharedLimit is the name of the one limit that the groups join and leave.
const sharedLimit = "provider"

// sharedLimitLoop changes the shared limit at random.
func (u *randomUser) sharedLimitLoop(rng *rand.Rand) {
	w := u.newJSONClient(rng)
	for more := true; more; more = u.pause(rng, 2*time.Minute) {
		w.setSharedLimits(pick(rng, limits{}, randomLimits(rng), randomLimits(rng)))
	}
}

func (w *jsonClient) setSharedLimits(l limits) {
	w.u.shared.change(l, func() { w.request("POST", "/v1/limits/"+sharedLimit, l.settings(), &struct{}{}) })
}

// setSharing makes a group join or leave the shared limit. The group may exceed its own limits at that moment, so they
// are checked separately before and after it.
func (w *jsonClient) setSharing(g *groupLedger, shares bool) {
	if shares == g.sharing.current() {
		return
	}
	name := ""
	if shares {
		name = sharedLimit
	}
	g.limits.change(g.limits.current(), func() {
		g.sharing.change(shares, func() { w.request("POST", "/v1/groups/"+g.name, map[string]any{"limit": name}, &struct{}{}) })
	})
}

// sharesWith reports whether both groups certainly used the shared limit during the whole interval.
func (g *groupLedger) sharesWith(other *groupLedger, from, to time.Time) bool {
	covers := func(x applied[bool]) bool { return x.value && x.from.Before(from) && x.to.After(to) }
	return slices.ContainsFunc(g.sharing, covers) && slices.ContainsFunc(other.sharing, covers)
}

// checkSharedLimit checks the calls of all groups together. A group's calls still count after the group has left the
// limit or was deleted, but not as in flight.
func (u *randomUser) checkSharedLimit() {
	u.ledger.mu.Lock()
	defer u.ledger.mu.Unlock()
	for _, l := range u.shared {
		var calls []countedCall
		for _, g := range slices.Concat(u.groups, u.deletedGroups) {
			for _, member := range g.sharing {
				if member.value {
					calls = append(calls, g.callsWithin(l.intersect(member.span))...)
				}
			}
		}
		u.checkLimits(sharedLimit, "shared ", l.value, calls)
	}
}
