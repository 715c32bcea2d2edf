package sim

import (
	"cmp"
	"maps"
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// The books must balance. The oracle counts each packet's attempts from what workers were given and what they reported, and compares
// them with each grant. An SQS receive count is that number. It also compares what each limit counts with the sum of its own charges.

// attemptModel is the oracle's count for one packet in one lane.
type attemptModel struct {
	failed uint32
	// atMost is true if a seek or purge may have restarted the count.
	atMost bool
}

// checkAttempts checks the attempt that a grant states for each packet.
func (l *laneModel) checkAttempts(w *world, c *repository.Grant, r *repository.GrantResult) {
	for i, p := range r.Packets {
		got, x := r.Attempt, l.attempts[p.Seq]
		if i > 0 {
			got = 1 + r.Expired.Count(r.Priority, p.Seq)
		}
		if got != x.failed+1 && (!x.atMost || got > x.failed+1) {
			w.violate("lane %q of group %d: packet %d is granted as attempt %d, after %d failed attempts of workers", c.Repo, c.Group, p.Seq, got, x.failed)
		}
		if x.atMost && i == 0 {
			l.attempts[p.Seq] = attemptModel{failed: got - 1}
		}
		w.count(attemptCounted, got > 1)
	}
}

// mayRestartAttempts is called for each seek or purge of the lane.
func (l *laneModel) mayRestartAttempts() {
	for seq, x := range l.attempts {
		l.attempts[seq] = attemptModel{x.failed, true}
	}
}

// countAttempts is called for a settlement that ends a lease and leaves packets unsettled. kind is what the settlement amounts to.
func (t *groupModel) countAttempts(w *world, l *laneModel, s *repository.Settle, kind repository.SettleKind, left []repository.Seq, dead bool) {
	c, x := t.consumers[s.Group], &l.holder
	var counted []repository.Seq
	switch {
	case kind == repository.SettleRelease && left[0] <= x.handedOut && !x.gaveUp:
		w.violate("lane %q of group %d: packet %d is taken back from its worker", s.Repo, s.Group, left[0])
	case kind == repository.SettleRelease && x.handedOut == 0 && int(s.Unstarted) != len(left):
		w.violate("lane %q of group %d: %v reached no worker, and %d are refunded", s.Repo, s.Group, left, s.Unstarted)
	case kind == repository.SettleRelease || s.HoldGroup:
	case kind == repository.SettleExpire && c.MaxAttempts == 0:
		counted = slices.DeleteFunc(slices.Clone(left), func(seq repository.Seq) bool { return seq > max(s.Failed, left[0]) })
	default:
		counted = left[:1]
	}
	for _, seq := range counted {
		// A short lease can expire before the leader learns that it has reached nobody.
		if kind == repository.SettleExpire && w.settings.LeaseMs >= longLeaseMs && !w.mayHave(x, seq) {
			w.violate("lane %q of group %d: an attempt is counted for packet %d, which no worker had", s.Repo, s.Group, seq)
		}
		l.attempts[seq] = attemptModel{l.attempts[seq].failed + 1, l.attempts[seq].atMost}
	}
	if n := l.attempts[left[0]].failed; dead && kind != repository.SettleDead && (c.MaxAttempts == 0 || uint64(n) < c.MaxAttempts) {
		w.violate("lane %q of group %d: packet %d is a dead letter after %d of %d attempts", s.Repo, s.Group, left[0], n, c.MaxAttempts)
	}
	if dead {
		delete(l.attempts, left[0])
	}
}

// checkCharges compares what this partition counts against each limit of its groups and their tenants with the oracle's charges.
func (e *entryCheck) checkCharges() {
	for _, id := range slices.Sorted(maps.Keys(e.managed.groups)) {
		c := e.consumers[id]
		a, limited := e.m.Allowance(id, 0)
		if !limited || e.w.deletedGroups[id] != 0 {
			continue
		}
		var charges []*chargeModel
		tenants := map[string]bool{}
		for _, x := range e.w.charges {
			if x.group == id && (x.windowsOf == e.partition || x.partition == e.partition) {
				charges, tenants[x.tenant] = append(charges, x), true
			}
		}
		for i, limit := range c.AllLimits() {
			r := repository.Resource(i)
			e.balance(&c, "its", r, limit, a.Used[r], charges, func(x *chargeModel) (may, must bool) {
				counts := !r.IsShared() || !r.HasPeriod() || x.meteredJoins == c.Joins
				return counts, counts
			})
		}
		delete(tenants, "")
		for _, tenant := range slices.Sorted(maps.Keys(tenants)) {
			use, err := e.m.TenantUse(id, tenant, 0)
			e.w.must(err)
			for r, limit := range c.LimitsOf(tenant) {
				e.balance(&c, "a tenant's", repository.Resource(r), limit, use.Used[r], charges, func(x *chargeModel) (may, must bool) {
					pays := !x.isFreeOf(repository.Resource(r))
					return pays && cmp.Or(x.tenant, tenant) == tenant, pays && x.tenant == tenant
				})
			}
		}
	}
}

// balance checks the use of one limit. The result is exact, except for the charges that are just lapsing: a window counts in
// steps, and keeps each step slightly longer than its period.
func (e *entryCheck) balance(c *repository.GroupConfig, whose string, r repository.Resource, limit repository.Limit, used uint64, charges []*chargeModel, counts func(*chargeModel) (may, must bool)) {
	if limit.Most == 0 || r == repository.ResourceTrials {
		return
	}
	var least, most uint64
	inherited, keptMs := false, limit.Period.KeptMs()
	for _, x := range charges {
		may, must := counts(x)
		n, ageMs := oneIf(x.isOpen()), e.timeMs-x.atMs
		if r.HasPeriod() {
			n, may, must = []uint64{x.packets * oneIf(x.countsPackets), x.cost}[r.Kind()], may && min(ageMs, e.timeMs-x.mayAtMs) < keptMs+keptMs/64, must && ageMs < keptMs
		}
		if x.keeper(r) == e.partition {
			least, most = least+n*oneIf(must), most+n*oneIf(may)
			inherited = inherited || must && x.inherited && r.HasPeriod()
		}
	}
	if used < least || used > most {
		e.w.violate("group %d: %s %s counts %d in partition %d, and workers were given %d to %d", c.ID, whose, r, used, e.partition, least, most)
	}
	e.w.count(balancedAfterSplit, inherited && least == most)
}
