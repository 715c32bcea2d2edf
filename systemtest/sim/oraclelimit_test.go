package sim

import (
	"slices"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

// The oracle does not model how partitions share a limit. It records each group's grants in all partitions, and
// checks their sum at every grant. A grant counts for one period of the limit, measured in its own partition's
// log time. Unless a clock jumps, this is at least one period of real time.

// chargeModel is one use of a group's rate limit and budget: either a lease, or the amount by which a packet exceeded its estimated cost.
type chargeModel struct {
	partition     storage.RaftGroupID
	atMs          int64
	packets, cost uint64
	// These flags mark use that was added after the lease was granted. It counts only in its own partition's checks,
	// because the other partitions may have used up their parts of the limit before they heard of it.
	packetsOwed, costOwed bool
	lane                  *laneModel // the leased lane; nil if the charge is not for a lease
	token                 repository.Token
	epoch                 uint64 // the partition's hold epoch at the time of the grant
	answered              bool
}

// After a worker has paused a group, deliveries ramp up slowly until holdAnswers leases have ended as done or dead.
const holdAnswers = 32

func (e *entryCheck) correctsLimits() bool {
	return e.m.Config().FeatureLevel >= repository.LevelCombined
}

// learnResumes ends a pause that a worker has requested, in the model, if the group's new settings show that a user has resumed the group.
func (e *entryCheck) learnResumes(c *repository.GroupConfig) {
	if e.correctsLimits() {
		e.learnHold(c.ID, repository.Hold{Resumes: c.Resumes})
	}
}

// learnHold records that the partition has heard that a worker paused a group, or that a user resumed it. Resuming ends all earlier pauses.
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

// discharge corrects a lease's use of the group's limits when a settlement ends the lease, and records any pause that the worker requests.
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

// recharge makes a lease count against the limits from now. If it had already stopped counting, it now counts only in its own partition.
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
