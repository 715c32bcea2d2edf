package fair

import (
	"fmt"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
)

func TestClaimsAreJudgedByUrgency(t *testing.T) {
	const budget, high, normal = repository.ResourceCost, repository.PriorityHigh, repository.PriorityNormal
	limits := repository.LimitSet{budget: {Most: 100, Period: 60_000}}
	fits, soon := TenantVerdict{Fits: true}, TenantVerdict{Lacks: budget}
	sleeps := TenantVerdict{Lacks: budget, FitsIn: time.Second, Wait: time.Second}
	for name, c := range map[string]struct {
		used, leases uint64
		own, others  []TenantClaim
		want         []TenantVerdict
	}{
		"the more urgent of two":        {40, 0, []TenantClaim{{8, normal, 50}, {9, normal, 50}}, nil, []TenantVerdict{soon, fits}},
		"a grant under way":             {40, 0, []TenantClaim{{8, high, 50}}, []TenantClaim{{Announced, normal, 61}}, []TenantVerdict{soon}},
		"a less urgent claim":           {40, 0, []TenantClaim{{9, normal, 60}}, []TenantClaim{{8, normal, 60}}, []TenantVerdict{fits}},
		"a cheap one does not pass":     {40, 0, []TenantClaim{{8, normal, 1}}, []TenantClaim{{9, normal, 61}}, []TenantVerdict{sleeps}},
		"unless its priority is higher": {40, 0, []TenantClaim{{8, high, 1}}, []TenantClaim{{9, normal, 61}}, []TenantVerdict{fits}},
		"even behind one that waits":    {40, 0, []TenantClaim{{7, high, 1}}, []TenantClaim{{9, normal, 61}, {8, normal, 1}}, []TenantVerdict{fits}},
		"the window is full":            {100, 0, []TenantClaim{{8, normal, 1}}, nil, []TenantVerdict{sleeps}},
		"a cheaper one would fit":       {40, 0, []TenantClaim{{8, normal, 61}}, nil, []TenantVerdict{sleeps}},
		"a lease may be refunded":       {100, 1, []TenantClaim{{8, normal, 1}}, nil, []TenantVerdict{{Lacks: budget, FitsIn: time.Second}}},
		"the budget has been halved":    {0, 0, []TenantClaim{{8, normal, 200}}, nil, []TenantVerdict{fits}},
	} {
		var use repository.Use
		use.Used[budget], use.FreesInMs[budget], use.Used[repository.ResourceSlots] = c.used, 1000, c.leases
		testkit.Equal(t, name, JudgeClaims(&limits, &use, c.own, c.others), c.want)
	}
}

func TestParkedTenantKeepsItsLanesInOrder(t *testing.T) {
	const normal = repository.PriorityNormal
	w := NewReadyWindow(9, &TenantClock{})
	add := func(repos ...string) {
		for _, repo := range repos {
			w.Add(&repository.LaneEvent{Repo: repo, Tenant: repo[:1], Priority: normal, IndexMs: 1}, 1)
		}
	}
	add("a1", "a2", "a3", "b1")
	first, _ := w.Take(normal)
	second, _ := w.Claim("a2", normal)
	w.Park(second, "a")
	w.Park(first, "a")
	add("a4", "b2")
	testkit.Equal(t, "while it is parked", fmt.Sprint(w.Ready(normal), " ", takeAll(w, normal)), "2 b1b2")
	w.Unpark("a")
	testkit.Equal(t, "afterwards", fmt.Sprint(w.Ready(normal), " ", takeAll(w, normal)), "4 a1a2a3a4")
}
