package fair

import (
	"maps"
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// A grant has a worker's credit and a share of the group's limits when it is submitted. A tenant without room must take neither from the
// others. So a Round first "screens" it: it parks the tenant if its packet does not fit, and otherwise does nothing. A lane is screened
// before its partition borrows for it. The tenants that wait in a window are screened too, many at once, so that a new leader does not
// find thousands of them one grant at a time.

// probe asks a Round to screen a tenant.
type probe struct {
	firstPacket
	borrower *Borrower // set if it waits for the result; the packet is then known
	repo     string    // the lane for which it would borrow
}

// firstPacket is a tenant's first packet in a window.
type firstPacket struct {
	w        *Window
	tenant   string
	lanes    []ReadyLane // where to look for it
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

func (w *Window) noteArrival(tenant string) {
	if hasLimits(w.s.cfg, tenant) && !w.IsParked(tenant) {
		if w.arrivals == nil {
			w.arrivals = map[string]bool{}
		}
		w.arrivals[tenant] = true
	}
}

// Screen makes the next rounds screen the tenants whose lanes have arrived since the last call. Call it after each page, and once a second.
func (w *Window) Screen() {
	t := &w.s.gate
	for _, tenant := range slices.Sorted(maps.Keys(w.arrivals)) {
		t.probes, t.due = append(t.probes, probe{firstPacket: firstPacket{w: w, tenant: tenant}}), true
	}
	w.arrivals = nil
}

// screenWaiting screens the lane for which a borrower is about to ask. While a partition does not answer, a round would
// block the window in vain, so the tenant is parked at once.
func (t *gate) screenWaiting(b *Borrower, now Time) {
	p := probe{firstPacket{w: b.window, tenant: b.head.tenant, head: b.head}, b, b.book.waiting.Repo}
	if b.awaitsRound, t.due = true, true; t.unanswered {
		t.endProbe(&p, TenantVerdict{}, now)
	} else {
		t.probes = slices.Insert(t.probes, 0, p)
	}
}

// endProbe parks a tenant that has no room. One that only waits for a lease of its own to end stays ready, unless a borrower
// has asked, because the lease may end before a worker is free.
func (t *gate) endProbe(p *probe, v TenantVerdict, now Time) {
	if b := p.borrower; b != nil {
		b.awaitsRound, p.w.touch().Step = false, true
		if v.Fits {
			return
		}
		b.book.Refuse(p.repo)
	} else if p.head.Seq == 0 || v.FitsIn == 0 && !t.unanswered {
		return
	}
	c := &claim{tenant: p.tenant, w: p.w, since: now.Mono, cost: p.head.charge()}
	if c.priority, c.promoted = p.w.ParkTenant(p.tenant, p.repo); t.waitingClaim(c.tenant, c.w) == nil {
		t.add(c)
	}
	t.wait(c, v, now)
	p.w.recount()
}
