package fair

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// No partition owns a tenant's limits. A leader that wants to grant a packet first announces a claim, and then reads the tallies
// and the claims of all partitions. Of two leaders that do so at the same time, at least one sees the other's claim. So they cannot
// both use the same room. A refused claim waits, and becomes more urgent meanwhile, so that the tenant's repositories in all
// partitions take turns (ADR 0061).

// TenantClaim asks for room for one packet within a tenant's limits.
type TenantClaim struct {
	// Urgency orders the claims of a tenant. The highest goes first.
	Urgency  uint64
	Priority repository.Priority
	Cost     uint64
}

const (
	// Announced is the urgency that others must assume for a claim that may be granted at any moment.
	Announced = math.MaxUint64
	// Promoted is the urgency of a promoted lane's claim.
	Promoted = Announced - 1
)

// UrgencyAfter returns the urgency of a claim that has waited for some time. It grows in proportion to the priority's
// weight, so partitions that keep claiming are served in the ratio of their priorities.
func UrgencyAfter(waited time.Duration, p repository.Priority) uint64 {
	return uint64(waited.Microseconds()) * (strides[repository.PriorityLow] / strides[p])
}

// TenantVerdict is the answer to a TenantClaim.
type TenantVerdict struct {
	Fits bool
	// Lacks is the limit that has no room.
	Lacks repository.Resource
	// FitsIn is the time until enough of the tenant's charges have expired. It is 0 if the claim does not wait for that.
	FitsIn time.Duration
	// Wait is how long the claim certainly cannot fit. It is 0 if the claim might fit at any moment, for example when a lease ends.
	Wait time.Duration
}

// JudgeClaims returns a verdict for each of the claims in `own`. `use` is the tenant's use in all partitions, and `others` are all
// its other claims. A claim fits if the limits have room for it and for all more urgent claims. A claim that is too costly for the
// remaining budget delays only claims of the same or a lower priority. Their verdicts then have at least its FitsIn.
func JudgeClaims(limits *repository.LimitSet, use *repository.Use, own, others []TenantClaim) []TenantVerdict {
	all := slices.Concat(own, others) // own claims win a tie, because otherwise each partition would wait for the other
	order := make([]int, len(all))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { // cost breaks a tie: if two leaders both won, each would refuse the other's grant
		return cmp.Or(cmp.Compare(all[b].Urgency, all[a].Urgency), cmp.Compare(all[b].Cost, all[a].Cost))
	})
	verdicts := make([]TenantVerdict, len(own))
	var ahead [repository.Priorities]limitSetAmount  // for each priority, the need of the earlier claims that delay it
	var longest [repository.Priorities]TenantVerdict // of these claims, the one that fits last
	for _, i := range order {
		c, need := &all[i], needOf(limits, all[i].Cost)
		alone := judgeClaim(limits, use, &need, &limitSetAmount{})
		v, from := alone, repository.Priority(0)
		if !v.Fits && v.Lacks.Kind() == repository.ResourceCost && c.Urgency != Announced {
			from = c.Priority
		}
		if v.Fits {
			v = judgeClaim(limits, use, &need, &ahead[c.Priority])
		}
		if longest[c.Priority].FitsIn > v.FitsIn {
			v = longest[c.Priority]
		}
		if i < len(own) {
			verdicts[i] = v
		}
		for p := from; p < repository.Priorities; p++ {
			if alone.FitsIn > longest[p].FitsIn && c.Urgency != Announced { // an announced claim ends with its round
				longest[p] = alone
			}
			for r, n := range need {
				ahead[p][r] += n
			}
		}
	}
	return verdicts
}

type limitSetAmount [repository.SetResources]uint64

func needOf(limits *repository.LimitSet, cost uint64) (need limitSetAmount) {
	for r := range need {
		need[r] = min(repository.Resource(r).Need(cost), limits[r].Most) // a budget may have been lowered below the cost of a waiting claim
	}
	return need
}

// judgeClaim decides about one claim. If several limits have no room, the verdict names the one with the longest wait.
func judgeClaim(limits *repository.LimitSet, use *repository.Use, need, ahead *limitSetAmount) TenantVerdict {
	v := TenantVerdict{Fits: true}
	for r, limit := range limits {
		if limit.Most == 0 || use.Used[r]+ahead[r]+need[r] <= limit.Most {
			continue
		}
		x := TenantVerdict{Lacks: repository.Resource(r)}
		if use.Used[r]+need[r] > limit.Most {
			x.FitsIn = time.Duration(use.FallsToInMs(x.Lacks, limit.Most-need[r])) * time.Millisecond
		}
		if v.Fits || x.FitsIn > v.FitsIn {
			v = x
		}
	}
	if use.Used[repository.ResourceSlots] == 0 { // without a lease there is no refund
		v.Wait = v.FitsIn
	}
	return v
}
