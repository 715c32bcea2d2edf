package delivery

import (
	"maps"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/repository"
)

// whyWaiting asks fair.Why about a tenant's ready packets in this partition. The tenant may be empty. It also returns the group's use of its limits.
func (pl *partitionLeader) whyWaiting(id repository.GroupID, tenant string) (x diagnosis.Limit, used repository.Amount) {
	var window *fair.Window
	var core *fair.Borrower
	pl.mu.Lock()
	w, b := pl.windows[id], pl.borrowers[id]
	pl.mu.Unlock()
	if b != nil {
		core = b.core
	}
	if w != nil {
		window = w.Window
	}
	if paced := w != nil && w.g.limiter.exhausted(); b != nil || tenant != "" || paced {
		_ = pl.withState(id, tenant, func(st *fair.State, now fair.Time) { // if the state is unreadable, report no limit
			x, used = fair.Why(st, window, core, tenant, paced, now), st.Used
		})
	}
	return x, used
}

// WhyWaiting is whyWaiting for a partition that this node leads.
func (d *Service) WhyWaiting(p repository.PartitionID, id repository.GroupID, tenant string) diagnosis.Limit {
	x, _ := d.leaders.Get(p).whyWaiting(id, tenant)
	return x
}

// heldBack describes the ready packets of a group that a partition must not deliver now.
type heldBack struct {
	diagnosis.Limit // the group's own reason, or else that of the tenant that waits longest
	tenant          string
	freeLanes       int // the ready lanes in the window that nothing holds back
}

// maxTenantsAsked limits the waiting tenants whose reasons heldBack compares.
const maxTenantsAsked = 8

func (pl *partitionLeader) heldBack(id repository.GroupID) heldBack {
	var x heldBack
	var parked []string
	if x.Limit, _ = pl.whyWaiting(id, ""); x.Waits {
		return x
	}
	pl.mu.Lock()
	if w := pl.windows[id]; w != nil {
		w.g.lock()
		stable, variant := w.Pickable()
		parked, x.freeLanes = w.ParkedTenants(maxTenantsAsked), stable+variant
		w.g.schedulerMu.Unlock()
	}
	pl.mu.Unlock()
	for _, tenant := range parked {
		if own, _ := pl.whyWaiting(id, tenant); own.Waits && (!x.Waits || own.UntilMs > x.UntilMs) {
			x.Limit, x.tenant = own, tenant
		}
	}
	return x
}

// allHeldBack returns heldBack for each group that has had a limit, a hold or a paused tenant in this term.
func (pl *partitionLeader) allHeldBack() map[repository.GroupID]heldBack {
	pl.mu.Lock()
	ids := slices.Collect(maps.Keys(pl.borrowers))
	pl.mu.Unlock()
	all := make(map[repository.GroupID]heldBack, len(ids))
	for _, id := range ids {
		all[id] = pl.heldBack(id)
	}
	return all
}

// deliverable returns how many of the ready lanes more workers could take.
func (x heldBack) deliverable(ready int) int {
	if x.Waits {
		return min(ready, x.freeLanes)
	}
	return ready
}

// A group keeps its last worker unless its packets are held back for longer than this.
const keepWorkerFor = time.Minute

func (x heldBack) endsSoon(nowMs int64) bool {
	return !x.Paused && x.UntilMs-nowMs <= keepWorkerFor.Milliseconds()
}

// LimitedBy names what delays a group's ready packets in a partition that this node leads, or returns "". periodMs is the period
// of that limit, and heldUntilMs the end of a hold of the whole group. Both may be 0.
func (d *Service) LimitedBy(p repository.PartitionID, id repository.GroupID) (limit string, periodMs, heldUntilMs int64) {
	x := d.leaders.Get(p).heldBack(id)
	if x.Resource == repository.ResourceTrials && !x.OfTenant {
		heldUntilMs = x.UntilMs
	}
	if g := d.knownGroup(id); g != nil && x.Waits {
		periodMs = int64(x.Window(g.cfg.Load(), x.tenant).Period)
	}
	return x.Name(), periodMs, heldUntilMs
}
