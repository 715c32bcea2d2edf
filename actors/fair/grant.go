package fair

import (
	"github.com/waystation/waystation/actors/repository"
)

// The delays before a lane is picked again. clockSlackMs applies when Apply found the lane not ready, because log time lags this
// node's clock. refusedGrantDelayMs applies when the grant was not applied, so that it is not requested in a tight loop.
const (
	clockSlackMs        = 5
	refusedGrantDelayMs = 20
)

// Grant is a Pick that is about to become a lease. If no limit, hold or restraint applies, the caller proposes it at once.
// Otherwise the caller first calls Read and Admit, and then Submit if Tenant is set. A proposed Grant ends with End.
type Grant struct {
	Pick
	// Head is the first packet. Its cost goes into the grant command.
	Head Head
	// Tenant is set if the lane's tenant has a limit, or is held or paused.
	Tenant string
	// Owner is for the caller.
	Owner any

	inTurn   bool
	borrower *Borrower // nil if nothing is reserved
	reserved repository.Amount
	claim    *claim
}

// Read finds the grant's Head and Tenant. An error is stored in x, and the caller must then call Skip.
func (g *Grant) Read(cfg *repository.GroupConfig, x *Preview, nowMs int64) {
	g.inTurn, g.Tenant = x.MixedPriorities, x.Restrained
	if cfg.Counts(repository.ResourceCost) || x.Restrained != "" {
		g.Head, x.Err = readHead(g.Window.replica, cfg.ID, g.Lane.Repo, g.inTurn, nowMs)
	}
	if g.Head.overBudget {
		g.Tenant = ""
	} else if g.Tenant == "" && len(cfg.TenantLimits) > 0 {
		if tenant := cfg.TenantOf(g.Lane.Repo, x.tenant); hasLimits(cfg, tenant) {
			g.Tenant = tenant
		}
	}
}

func hasLimits(cfg *repository.GroupConfig, tenant string) bool {
	return tenant != "" && len(cfg.TenantLimits) > 0 && cfg.LimitsOf(tenant) != repository.LimitSet{}
}

// Admit reserves share, and returns how many of the packets may be granted. If it returns 0, the lane waits for share. The caller
// must then put back this pick and the partition's later picks. The argument `later` is the number of those picks.
//
// A pick from Continue needs no Read and never waits. If Admit returns 0, drop the pick: the settlement makes the lane ready again.
func (g *Grant) Admit(st *State, packets, later int, now Time) int {
	w, l, b := g.Window, g.Lane, g.Window.borrower
	switch {
	case g.Head.overBudget, g.Head.stopped:
		return 1
	case b == nil, !st.InForce: // without a borrower the term has ended, so the grant will be refused
		return packets
	case g.continues && st.OnePerLease: // other lanes go next
		return 0
	}
	ready, _ := w.Pickable()
	c := Claim{Repo: l.Repo, Priority: l.Priority, Cost: max(g.Head.Cost, 1), Packets: packets, Lanes: later + ready, InTurn: g.inTurn}
	if w.HasTenants() {
		c.Tenant = l.Tenant
	}
	if packets, g.reserved = b.ledger.Reserve(&st.Allowance, c, now.Mono); packets > 0 {
		g.borrower = b
	} else if !g.continues {
		if b.ledger.MarkWaiting(c) {
			b.waitSince = now.Mono
		}
		w.s.priorities.KeepTurn(l.Priority)
		w.updateBlocked(now)
		w.touch().Step = true
	}
	return packets
}

// End ends a proposed grant. res is the command's result, or nil if it was not applied, and cost is the command's cost. Call End in
// log order, so that the lane is removed before a later entry's event adds it again.
func (g *Grant) End(res *repository.GrantResult, cost uint32, now Time) {
	g.freeReservations()
	switch {
	case res == nil, res.Code == repository.Void, res.Code == repository.Paused, res.Code == repository.Limited:
		g.dropUntil(now.Ms + refusedGrantDelayMs)
	case res.Code == repository.NotReady:
		g.dropUntil(max(res.ReadyMs, now.Ms+clockSlackMs))
	case res.Code == repository.OK:
		if g.Window.HasTenants() && g.Lane.Tenant != "" { // a lease counts by its cost if the group has a budget, and otherwise by its packets
			counted := max(uint64(cost), uint64(len(res.Packets)))
			g.Window.s.tenantClock.Charge(g.Lane, counted)
			g.Window.s.noteServed(g.Lane, counted)
		}
		fallthrough
	default:
		g.Drop()
	}
}

// freeReservations frees the grant's reserved share, and removes its claim.
func (g *Grant) freeReservations() {
	if g.borrower != nil {
		g.borrower.ledger.Release(g.reserved)
		g.Window.touch().Step = true
	}
	if g.claim != nil {
		g.Window.s.gate.remove(g.claim)
	}
}

// refuse ends a grant for which its tenant has no room. The lane's priority has used its turn, so that a costly lane is not picked
// again and again before a cheaper one.
func (g *Grant) refuse(now Time) {
	w := g.Window
	g.freeReservations()
	w.s.gate.raisePriority(g.Tenant, w, w.Park(g.Lane, g.Tenant), now)
	g.end()
}
