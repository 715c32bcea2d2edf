package fair

import (
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// A tenant is parked while it is paused, held or at one of its limits. Its lanes stay in the window and keep their order. But they
// do not count as ready, and are not in laneQueue.order. So the tenant does not delay the others.

// Park returns a taken lane like Put, and parks its tenant. The lane belongs to that tenant from now on, and is no
// longer promoted. Return several lanes in reverse order. Park returns the highest priority of the tenant's lanes.
func (w *ReadyWindow) Park(l *ReadyLane, tenant string) (highest repository.Priority) {
	newTenant := ""
	if l.pendingEvent != nil && l.pendingEvent.Tenant != tenant { // a packet has named another tenant meanwhile
		newTenant = l.pendingEvent.Tenant
	}
	l.applyPendingEvent()
	l.Tenant, l.Turn, l.newTenant = tenant, max(l.Turn, 0), newTenant
	w.park(tenant)
	w.queues[l.Priority].pushFront(l)
	w.leaveParkedTenant(l)
	return w.highestPriorityOf(tenant)
}

// ParkTenant parks a tenant without a taken lane. If the given repository's lane is ready, but promoted or queued under another tenant, it
// is parked too. ParkTenant returns the highest priority of the tenant's lanes, and whether that repository's lane was promoted.
func (w *ReadyWindow) ParkTenant(tenant, repo string) (highest repository.Priority, promoted bool) {
	if l := w.lanes[repo]; l != nil && l.state == laneReady && l.Tenant != tenant {
		promoted = l.IsPromoted()
		w.queues[l.Priority].remove(l)
		return w.Park(l, tenant), promoted
	}
	w.park(tenant)
	return w.highestPriorityOf(tenant), false
}

func (w *ReadyWindow) park(tenant string) {
	if !w.parked[tenant] {
		w.setParked(tenant, true)
		for _, l := range w.LanesOf(tenant) {
			w.leaveParkedTenant(l)
		}
	}
}

func (w *ReadyWindow) highestPriorityOf(tenant string) (r repository.Priority) {
	for r < repository.PriorityLow && w.queues[r].tenants[tenant] == nil {
		r++
	}
	return r
}

// leaveParkedTenant moves a ready lane to its new tenant if its present tenant is parked. It could otherwise wait for hours
// for a limit that no longer applies to it.
func (w *ReadyWindow) leaveParkedTenant(l *ReadyLane) {
	if l.newTenant != "" && w.parked[l.Tenant] {
		q := &w.queues[l.Priority]
		q.remove(l)
		l.Tenant, l.newTenant, l.Turn = l.newTenant, "", 0
		q.push(l)
	}
}

// Unpark makes a parked tenant's lanes ready again.
func (w *ReadyWindow) Unpark(tenant string) { w.setParked(tenant, false) }

// IsParked reports whether a tenant is parked.
func (w *ReadyWindow) IsParked(tenant string) bool { return w.parked[tenant] }

// ParkedTenants returns up to limit parked tenants that have lanes in the window, in the order of their names.
func (w *ReadyWindow) ParkedTenants(limit int) (list []string) {
	for tenant := range w.parked {
		if at, _ := slices.BinarySearch(list, tenant); at < limit && len(w.LanesOf(tenant)) > 0 {
			list = slices.Insert(list, at, tenant)[:min(len(list)+1, limit)]
		}
	}
	return list
}

// LanesOf returns the lanes of a tenant that are in the window and not taken, by priority and then in their order.
func (w *ReadyWindow) LanesOf(tenant string) (list []*ReadyLane) {
	for r := range w.queues {
		t := w.queues[r].tenants[tenant]
		if t == nil || t.front == nil {
			continue
		}
		list = append(list, t.front)
		for _, p := range t.rest.Items() {
			if p.isReady() {
				list = append(list, p.lane)
			}
		}
	}
	return list
}

func (w *ReadyWindow) setParked(tenant string, parked bool) {
	if w.parked[tenant] == parked {
		return
	}
	if delete(w.parked, tenant); parked {
		w.parked[tenant] = true
	}
	for r := range w.queues {
		q := &w.queues[r]
		switch t := q.tenants[tenant]; {
		case t == nil:
		case parked:
			t.parked, q.ready, q.parkedTenants = true, q.ready-t.lanes, q.parkedTenants+1
			if t.front != nil {
				t.front.renewPlace() // makes its place in the order stale
			}
		default:
			t.parked, q.ready, q.parkedTenants = false, q.ready+t.lanes, q.parkedTenants-1
			if t.front != nil {
				q.enqueue(t.front, true)
			}
		}
	}
}
