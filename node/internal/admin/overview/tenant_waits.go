package overview

import (
	"github.com/waystation/waystation/actors/census"
	"github.com/waystation/waystation/actors/repository"
)

// A packet that waits for its own tenant's limit, hold or pause waits as intended, and more workers would not help. So it does not
// make its group behind, neither in the findings nor in the alert.

type groupTenant struct {
	group  repository.GroupID
	tenant string
}

func tenantOf(g *repository.GroupConfig, l *repository.WatchedLane) groupTenant {
	return groupTenant{g.ID, g.TenantOf(l.Repo, l.Tenant)}
}

// eachTenantLane visits the watched lanes of the groups that have tenants.
func eachTenantLane(watched []*census.WatchedPartition, configs map[repository.GroupID]*repository.GroupConfig,
	visit func(repository.PartitionID, *repository.GroupConfig, *repository.WatchedLane),
) {
	for _, p := range watched {
		for _, w := range p.Groups {
			for i := 0; configs[w.ID] != nil && configs[w.ID].FairBy != "" && i < len(w.Lanes); i++ {
				visit(p.ID, configs[w.ID], &w.Lanes[i])
			}
		}
	}
}

// waitingTenants returns the tenants of the watched lanes that wait for their own limit, hold or pause in any of these partitions.
func (o *Overview) waitingTenants(watched []*census.WatchedPartition, configs map[repository.GroupID]*repository.GroupConfig) map[groupTenant]bool {
	waits := map[groupTenant]bool{}
	eachTenantLane(watched, configs, func(p repository.PartitionID, g *repository.GroupConfig, l *repository.WatchedLane) {
		if t := tenantOf(g, l); !waits[t] {
			if why := o.cfg.Delivery.WhyWaiting(p, g.ID, t.tenant); why.OfTenant && !why.Unanswered {
				waits[t] = true
			}
		}
	})
	return waits
}

// agesOfOtherTenants returns, for each group in which a tenant waits, the age in milliseconds of the other tenants' oldest watched packet.
func (o *Overview) agesOfOtherTenants(watched []*census.WatchedPartition) map[string]int64 {
	configs, ages, now := o.groupsByID(), map[string]int64{}, o.cfg.NowMs()
	waits := o.waitingTenants(watched, configs)
	for t := range waits {
		ages[configs[t.group].Name] = 0
	}
	eachTenantLane(watched, configs, func(_ repository.PartitionID, g *repository.GroupConfig, l *repository.WatchedLane) {
		if age, ok := ages[g.Name]; ok && l.DueMs != 0 && !waits[tenantOf(g, l)] {
			ages[g.Name] = max(age, now-l.DueMs)
		}
	})
	return ages
}
