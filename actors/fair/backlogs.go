package fair

import (
	"maps"
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// unseenLanes stands for the unknown number of lanes that are only in the ready index.
const unseenLanes = 1 << 20

// Backlog estimates some of a window's lanes. Repo is the first of them, and is empty if the lanes are not known by name.
type Backlog struct {
	Tenant, Repo string
	Priority     repository.Priority
	Lanes        int
	Parked       bool
}

// Backlogs returns, for each priority, the backlogs of the next ListedTenants tenants, and one without a tenant for all
// other ready lanes. It includes the parked tenants if there are at most ListedTenants of them.
func (w *ReadyWindow) Backlogs(accept func(repo string) bool) (list []Backlog) {
	for r := range repository.Priority(repository.Priorities) {
		q := &w.queues[r]
		rest := q.ready
		for _, x := range w.TenantFronts(r, accept) {
			if t := q.tenants[x.Tenant]; t != nil {
				list, rest = append(list, t.backlog()), rest-t.lanes
			} else {
				list, rest = append(list, Backlog{Repo: x.Repo, Priority: r, Lanes: 1}), rest-1
			}
		}
		if q.overflow {
			rest += unseenLanes
		}
		if rest > 0 {
			list = append(list, Backlog{Priority: r, Lanes: rest})
		}
		if len(w.parked) > ListedTenants {
			continue
		}
		for _, tenant := range slices.Sorted(maps.Keys(w.parked)) {
			if t := q.tenants[tenant]; t != nil && t.front != nil {
				list = append(list, t.backlog())
			}
		}
	}
	return list
}

func (t *tenantQueue) backlog() Backlog {
	x := Backlog{Tenant: t.name, Repo: t.front.Repo, Priority: t.front.Priority, Lanes: t.lanes, Parked: t.parked}
	if t.firstMs != 0 || t.refillMs != 0 {
		x.Lanes += unseenLanes
	}
	return x
}
