package whole

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// owners are the tenants of a group that is fair by owner.
var owners = []string{"acme", "globex"}

// tenants holds a group's settings for its tenants.
type tenants struct {
	fairBy string
	weight int               // of the first owner, and of the branch main
	limits map[string]limits // by tenant, or "*" for all others
}

func randomTenants(rng *rand.Rand) tenants {
	x := tenants{fairBy: pick(rng, "", "meta:branch", "owner", "owner", "owner"), limits: map[string]limits{}}
	if x.fairBy == "" {
		return x
	}
	if x.weight = pick(rng, 0, 3, 1000); !chance(rng, 4) {
		x.limits["*"] = randomLimits(rng)
	}
	if chance(rng, 2) {
		x.limits[pick(rng, owners[0], owners[1], "main")] = pick(rng, limits{}, randomLimits(rng))
	}
	return x
}

// setTenants replaces a group's settings for its tenants. It removes the earlier entries that x does not have.
func (w *jsonClient) setTenants(g *groupLedger, x tenants) {
	body := map[string]any{"fair_by": x.fairBy, "tenant_weight": map[string]int{owners[0]: x.weight, "main": x.weight}}
	for field := range (limits{}).settings() {
		entries := map[string]string{}
		for tenant := range g.tenants.current().limits {
			entries[tenant] = ""
		}
		for tenant, l := range x.limits {
			entries[tenant] = fmt.Sprint(l.settings()[field])
		}
		body["tenant_"+field] = entries
	}
	g.tenants.change(x, func() { w.request("POST", "/v1/groups/"+g.name, body, &struct{}{}) })
}

// checkTenants checks the limits of each owner. It cannot check tenants that are named in metadata, because it does not
// know which of a repository's packets was the newest at a grant. The caller holds g.mu.
func (u *randomUser) checkTenants(g *groupLedger, x applied[tenants]) {
	if x.value.fairBy != "owner" {
		return
	}
	for _, owner := range owners {
		l, ok := x.value.limits[owner]
		if !ok {
			l = x.value.limits["*"]
		}
		// Before feature level 19, an attempt that holds the group is free for its tenant. A grant may exceed the limits while a
		// partition has no leader for a long time.
		u.checkLimits(g.name+", "+owner, ofTenant, l, slices.DeleteFunc(g.callsWithin(x.span), func(r countedCall) bool {
			from := r.leasedFrom.Add(-recoveryTime)
			return !strings.HasPrefix(r.d.RepoID, owner+"/") || u.outages.overlaps(from, r.begun)
		}))
	}
}
