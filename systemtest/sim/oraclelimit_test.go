package sim

import (
	"slices"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

// The oracle does not model how partitions share a limit. It records the leases that all partitions grant for a group, and checks
// the total at each new lease. A lease stays in the total for one period of the limit, measured in the log time of the lease's
// partition. Unless a clock jumps, that period lasts at least one period of real time.

// chargeModel is one charge to a group's rate limit and budget. It is either a lease, or a packet's cost above its estimate.
type chargeModel struct {
	partition     storage.RaftGroupID
	atMs          int64
	packets, cost uint64
	// These flags mark a charge that was added after the lease was granted. Only the checks of the lease's own partition include such
	// a charge, because the other partitions may have used up their shares of the limit before they learned of the charge.
	packetsOwed, costOwed bool
	lane                  *laneModel // the leased lane; nil if the charge is not for a lease
	token                 repository.Token
	epoch                 uint64 // the partition's hold epoch at the time of the grant
	answered              bool
}

// After a worker has paused a group, deliveries ramp up slowly. holdAnswers is how many leases must end as done or dead to finish the ramp.
const holdAnswers = 32

func (e *entryCheck) correctsLimits() bool {
	return e.m.Config().FeatureLevel >= repository.LevelCombined
}

// learnResumes ends a worker's pause of a group in the model, if the group's new settings show that a user has resumed the group.
func (e *entryCheck) learnResumes(c *repository.GroupConfig) {
	if e.correctsLimits() {
		e.learnHold(c.ID, repository.Hold{Resumes: c.Resumes})
	}
}

// learnHold records that the partition has learned of a worker's pause of a group, or of a user's resume. A resume ends all earlier pauses.
func (e *entryCheck) learnHold(id repository.GroupID, h repository.Hold) {
	if g := e.managed.groups[id]; g != nil && h.Resumes >= g.holdResumes {
		if h.Resumes > g.holdResumes {
			g.holdResumes, g.holdEpoch, g.heldUntilMs = h.Resumes, 0, 0
		}
		e.w.count(holdSpread, h.UntilMs > max(g.heldUntilMs, e.timeMs))
		g.holdEpoch, g.heldUntilMs = max(g.holdEpoch, h.Epoch), max(g.heldUntilMs, h.UntilMs)
	}
}

// The charge method records a new lease. It checks that all partitions together stay within the group's limits.
func (e *entryCheck) charge(g *consumerModel, l *laneModel, repo string) {
	w, c := e.w, e.consumers[g.id]
	l.charge = &chargeModel{partition: e.partition, atMs: e.timeMs, packets: uint64(len(l.items)), lane: l, token: l.token, epoch: g.holdEpoch}
	for _, seq := range l.items {
		l.charge.cost += uint64(max(e.repos[repo].bySeq[seq].cost, 1))
	}
	w.charges[g.id] = append(w.charges[g.id], l.charge)
	if w.deletedGroups[g.id] != 0 {
		return // skip the check, because the home partition of a deleted group may have forgotten its loans
	}
	var packets, cost, leases, trials, answers uint64
	shared := false
	for _, x := range w.charges[g.id] {
		age, own := uint64(w.oracle.groups[x.partition].timeMs-x.atMs), x.partition == e.partition
		if age < c.RatePeriodMs && (own || !x.packetsOwed) {
			packets, shared = packets+x.packets, shared || !own
		}
		if age < c.BudgetPeriodMs && (own || !x.costOwed) {
			cost += x.cost
		}
		open := x.lane != nil && x.lane.token == x.token
		leases += oneIf(open)
		trials += oneIf(open && x.epoch == g.holdEpoch)
		answers += oneIf(x.answered && x.epoch == g.holdEpoch)
	}
	switch {
	case e.timeMs < g.heldUntilMs:
		w.violate("group %d: granted %d ms before the end of its hold", g.id, g.heldUntilMs-e.timeMs)
	case g.holdEpoch != 0 && answers < holdAnswers && trials > 1+answers:
		w.violate("group %d: %d trials in flight after a hold and %d answers", g.id, trials, answers)
	case c.RateLimit != 0 && packets > c.RateLimit:
		w.violate("group %d: %d packets within %d ms, its rate limit is %d", g.id, packets, c.RatePeriodMs, c.RateLimit)
	case c.Budget != 0 && cost > c.Budget:
		w.violate("group %d: a cost of %d within %d ms, its budget is %d", g.id, cost, c.BudgetPeriodMs, c.Budget)
	case c.MaxInFlight != 0 && leases > c.MaxInFlight:
		w.violate("group %d: %d leases, at most %d may be in flight", g.id, leases, c.MaxInFlight)
	}
	w.count(rateReached, packets > 0 && packets == c.RateLimit)
	w.count(budgetReached, cost > 0 && cost == c.Budget)
	w.count(slotsReached, leases == c.MaxInFlight)
	w.count(limitShared, shared && c.RateLimit != 0)
	w.count(trialGranted, g.holdEpoch != 0 && answers == 0)
}

func oneIf(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

// discharge runs when a settlement ends a lease. It corrects the lease's charge to the group's limits, and records any requested pause.
func (e *entryCheck) discharge(s *repository.Settle, x *chargeModel) {
	x.answered = s.Kind == repository.SettleDone || s.Kind == repository.SettleDead
	if s.Unstarted > 0 && e.correctsLimits() {
		if x.packets -= uint64(s.Unstarted); s.Cost == nil {
			x.cost = 0
		}
	}
	if s.Cost != nil && e.consumers[s.Group].Budget != 0 {
		cost := uint64(*s.Cost)
		if cost > x.cost {
			e.w.charges[s.Group] = append(e.w.charges[s.Group], &chargeModel{partition: e.partition, atMs: e.timeMs, cost: cost - x.cost, costOwed: true})
		}
		e.w.count(costCorrected, cost != x.cost)
		x.cost = min(x.cost, cost)
	}
	if g := e.managed.groups[s.Group]; s.HoldGroup {
		g.holdEpoch, g.heldUntilMs = max(g.holdEpoch+1, uint64(e.timeMs)), max(g.heldUntilMs, e.timeMs+int64(s.RetryAfterMs))
		e.w.acted[holdStarted]++
	}
}

// recharge restarts the period of a lease's charge. If the charge had already expired, only the lease's own partition counts it again.
func (e *entryCheck) recharge(k laneKey, token repository.Token) {
	l, c := e.lane(k.group, k.repo), e.consumers[k.group]
	if x := l.charge; l.token == token && x != nil {
		age := uint64(e.timeMs - x.atMs)
		x.atMs, x.packetsOwed, x.costOwed = e.timeMs, x.packetsOwed || age >= c.RatePeriodMs, x.costOwed || age >= c.BudgetPeriodMs
		e.w.count(leaseRecharged, c.RateLimit|c.Budget != 0)
	}
}

// endTooCostly models a packet that became a dead letter instead of being leased. It must be next in line, and cost more than the budget.
func (e *entryCheck) endTooCostly(c *repository.Grant) {
	k := laneKey{c.Group, string(c.Repo)}
	if !slices.Contains(e.deadWrites, deadLetterWrite{k, c.CostOf, repository.ReasonBudget}) {
		return
	}
	l, p := e.lane(k.group, k.repo), e.repos[k.repo].bySeq[c.CostOf]
	if next := e.undelivered(k.repo, l, p.priority); uint64(p.cost) <= e.consumers[k.group].Budget || len(next) == 0 || next[0] != c.CostOf {
		e.w.violate("%s costs %d and is a dead letter of group %d, where %v wait", p, p.cost, k.group, next)
	}
	e.checkPolicyAllowsGrant(e.w, k.group, k.repo, l)
	if x := (deadLetterModel{repository.ReasonBudget, e.timeMs}); e.correctsLimits() {
		l.dead[c.CostOf], l.ended[c.CostOf] = x, true
	} else {
		e.recordDeadLetter(k.group, k.repo, l, c.CostOf, x)
	}
	if l.ended[c.CostOf] {
		e.leave(l, k.repo, c.CostOf)
	}
	for i := range e.expiries {
		if y := &e.expiries[i]; y.laneKey == k {
			y.parkTo = max(y.parkTo, l.parkTo)
		}
	}
	e.w.progress++
	e.w.acted[tooCostly]++
}
