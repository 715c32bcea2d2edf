package fair

import (
	"maps"
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// A submitted grant already occupies a worker's credit and some of the group's share. A tenant without room should not take those
// from other tenants. So a Round first "screens" the tenant: it parks the tenant if its first packet does not fit. A tenant is
// screened before its partition borrows for it. Tenants whose lanes arrive in a window are screened too, many at once. Otherwise a
// new leader would need thousands of refused grants to park thousands of tenants.

// screening asks a Round to screen a tenant.
type screening struct {
	firstPacket
	borrower *Borrower // set if a Borrower waits for the result; the packet is then already read
	repo     string    // the lane for which that Borrower would borrow
}

// firstPacket is a tenant's first packet in a window.
type firstPacket struct {
	w        *Window
	tenant   string
	lanes    []ReadyLane // the lanes in which to look for the packet
	head     Head        // zero if there is none
	priority repository.Priority
}

func (x *firstPacket) listLanes() {
	for _, l := range x.w.LanesOf(x.tenant) {
		x.lanes = append(x.lanes, *l)
	}
}

func (x *firstPacket) read(nowMs int64) {
	x.priority = repository.PriorityLow
	for i := range x.lanes {
		if head, err := readHead(x.w.replica, x.w.group, x.lanes[i].Repo, true, nowMs); err == nil && head.Seq != 0 && head.tenant == x.tenant {
			x.head, x.priority = head, x.lanes[i].Priority
			return
		}
	}
}

func (w *Window) markUnscreened(tenant string) {
	if hasLimits(w.s.cfg, tenant) && !w.IsParked(tenant) {
		if w.unscreened == nil {
			w.unscreened = map[string]bool{}
		}
		w.unscreened[tenant] = true
	}
}

// Screen makes the next rounds screen the tenants whose lanes have arrived since the last call. Call it after each page, and once a second.
func (w *Window) Screen() {
	t := &w.s.gate
	for _, tenant := range slices.Sorted(maps.Keys(w.unscreened)) {
		t.screenings, t.due = append(t.screenings, screening{firstPacket: firstPacket{w: w, tenant: tenant}}), true
	}
	w.unscreened = nil
}

// screenWaiting screens the tenant of the lane for which a Borrower is about to ask. If a partition did not answer in the last
// round, the tenant is parked at once: another round would only keep the window blocked.
func (t *tenantGate) screenWaiting(b *Borrower, now Time) {
	p := screening{firstPacket{w: b.window, tenant: b.head.tenant, head: b.head}, b, b.ledger.waiting.Repo}
	if b.awaitsRound, t.due = true, true; t.unanswered {
		t.endScreening(&p, TenantVerdict{}, now)
	} else {
		t.screenings = slices.Insert(t.screenings, 0, p)
	}
}

// endScreening parks a tenant that has no room. A tenant that only waits for one of its leases to end stays ready, because the
// lease may end before a worker is free. That exception does not apply if a Borrower asked for the screening.
func (t *tenantGate) endScreening(p *screening, v TenantVerdict, now Time) {
	if b := p.borrower; b != nil {
		b.awaitsRound, p.w.touch().Step = false, true
		if v.Fits {
			return
		}
		b.ledger.Refuse(p.repo)
	} else if p.head.Seq == 0 || v.FitsIn == 0 && !t.unanswered {
		return
	}
	c := &claim{tenant: p.tenant, w: p.w, since: now.Mono, cost: p.head.tenantCost()}
	if c.priority, c.promoted = p.w.ParkTenant(p.tenant, p.repo); t.waitingClaim(c.tenant, c.w) == nil {
		t.add(c)
	}
	t.keepWaiting(c, v, now)
	p.w.recount()
}
