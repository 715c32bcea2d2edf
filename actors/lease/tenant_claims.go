package lease

import (
	"cmp"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// No partition owns a tenant's limits. A leader that wants to grant a packet first announces a claim, and then reads
// the tallies and the claims of all partitions. Of two leaders that do so at the same time, at least one sees the
// other's claim. So they cannot both take the last room. A refused claim keeps its place in a queue, so that the
// tenant's repositories in all partitions take turns (ADR 0061).

// TenantClaim asks for room for one packet within a tenant's limits.
type TenantClaim struct {
	// Rank is the claim's place in the tenant's queue. It is 0 for a claim that may be granted at any moment.
	Rank uint64
	Cost uint64
}

// PromotedRank is the rank of a promoted lane's claim, which goes before the tenant's other claims.
const PromotedRank = 1

// ClaimRank returns the rank of a claim that a partition makes at the given time. Earlier claims have lower ranks.
func ClaimRank(nowMs int64, p repository.PartitionID) uint64 { return uint64(nowMs)<<16 | uint64(p) }

// TenantVerdict is the answer to a TenantClaim.
type TenantVerdict struct {
	Fits bool
	// Lacks is the limit that has no room.
	Lacks repository.Resource
	// Wait is the time for which the claim cannot fit. It is 0 if it might fit at any moment, for example when a lease ends.
	Wait time.Duration
	// TooCostly is true if only the claim's own cost keeps it from fitting.
	TooCostly bool
}

// JudgeClaims returns a verdict for each of the claims in `own`. A claim fits if the limits have room for it and for all
// claims with a lower rank. `use` is the tenant's use in all partitions, and `others` are all its other claims.
func JudgeClaims(limits *repository.LimitSet, use *repository.Use, own, others []TenantClaim) []TenantVerdict {
	all := slices.Concat(others, own)
	order := make([]int, len(all))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(all[a].Rank, all[b].Rank) })
	verdicts, total := make([]TenantVerdict, len(own)), use.Used
	for _, i := range order {
		v := TenantVerdict{Fits: true}
		for r := range repository.Resource(repository.SetResources) {
			most := limits[r].Most
			need := min(r.Need(all[i].Cost), most) // a budget may have been lowered below the cost of a waiting claim
			if total[r] += need; most == 0 || total[r] <= most {
				continue
			}
			wait := time.Duration(0)
			if use.Used[r]+need > most && use.Used[repository.ResourceSlots] == 0 { // without a lease there is no refund
				wait = time.Duration(use.FreesInMs[r]) * time.Millisecond
			}
			if v.Fits || wait > v.Wait {
				v = TenantVerdict{Lacks: r, Wait: wait, TooCostly: wait > 0 && use.Used[r] < most}
			}
		}
		if i >= len(others) {
			verdicts[i-len(others)] = v
		}
	}
	return verdicts
}
