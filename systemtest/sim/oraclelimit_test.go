package sim

import (
	"math"
	"slices"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

// The oracle does not model how partitions share a limit. It records the leases that all partitions grant for a group, and checks
// the total at each new lease. A lease stays in the total for one period of the limit, measured in the log time of the lease's
// partition. Unless a clock jumps, that period lasts at least one period of real time.

// chargeModel is one charge to a group's limits. It is either a lease, or a packet's cost above its estimate.
type chargeModel struct {
	poolMember
	partition     storage.RaftGroupID // has the lease
	windowsOf     storage.RaftGroupID // has the packets and the cost; only after a split is that another partition
	repo          string
	atMs          int64
	packets, cost uint64
	countsPackets bool   // the group had a rate limit at the grant
	mayAtMs       int64  // a later time at which the charge may have started again, or 0
	meteredJoins  uint32 // identifies the shared limit that has the packets and the cost
	// In a window of up to lapsedMs, the charge was added after the lease was granted. Only the checks of the lease's own partition include
	// such a charge, because the other partitions may have used up their shares of the limit before they learned of the charge.
	lapsedMs uint64
	lane     *laneModel // the leased lane; nil if the charge is not for a lease
	token    repository.Token
	epoch    uint64 // the partition's hold epoch at the time of the grant
	answered bool
	tenant   string // "" if the oracle cannot tell
	free     bool   // the attempt was not counted, so the tenant does not pay for it
	paysCost bool   // the tenant pays the cost even of a free attempt
	claimed  bool   // the leader has checked the tenant's limits in all partitions
	deleted  bool   // the group was already deleted in the catalog
	// A child has no loan for a charge that it has inherited. The home counts it as a debt, which lapses by the home's own log time.
	inherited bool
	homeMs    int64 // the home's log time at the split
}

// isFreeOf reports whether the tenant's limit on a resource ignores the charge.
func (x *chargeModel) isFreeOf(r repository.Resource) bool {
	return x.free && (!x.paysCost || r.Kind() != repository.ResourceCost)
}

// keeper returns the partition that counts the charge against a resource.
func (x *chargeModel) keeper(r repository.Resource) storage.RaftGroupID {
	if r.HasPeriod() {
		return x.windowsOf
	}
	return x.partition
}

// leaseReportMs is how long a home counts the leases that a partition has reported beyond its loan.
const leaseReportMs = 60_000

// debtHasLapsed reports whether the home may have forgotten an inherited charge.
func (w *world) debtHasLapsed(x *chargeModel, keptMs uint64) bool {
	return x.inherited && uint64(w.oracle.groups[w.homeOf(x.pool)].timeMs-x.homeMs) >= keptMs
}

func (x *chargeModel) isOpen() bool { return x.lane != nil && x.lane.token == x.token }

// ageOf returns the age of a charge by the latest time at which its partition may have judged it.
func (w *world) ageOf(x *chargeModel) uint64 {
	t := w.oracle.groups[x.windowsOf]
	return uint64(max(t.timeMs, t.managed.surveyedMs) - x.atMs)
}

// After a worker has paused a group, deliveries ramp up slowly. holdAnswers is how many leases must end as done or dead to finish the ramp.
const holdAnswers = 32

// learnResumes ends a worker's pause of a group in the model, if the group's new settings show that a user has resumed the group.
func (e *entryCheck) learnResumes(c *repository.GroupConfig) {
	e.learnHold(c.ID, repository.Hold{Resumes: c.Resumes})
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

// The charge method records a new lease. It checks that all partitions together stay within all limits that apply.
func (e *entryCheck) charge(g *consumerModel, l *laneModel, repo, tenant, claim string) {
	w, c := e.w, e.consumers[g.id]
	x := &chargeModel{
		poolMember: poolMemberOf(&c), partition: e.partition, windowsOf: e.partition, repo: repo, atMs: e.timeMs, packets: uint64(len(l.items)), lane: l, token: l.token, epoch: g.holdEpoch,
		tenant: tenant, claimed: tenant != "" && claim == tenant, deleted: w.deletedGroups[g.id] != 0, countsPackets: c.Counts(repository.ResourcePackets), meteredJoins: c.Joins,
	}
	for _, seq := range l.items {
		x.cost += oneIf(c.Counts(repository.ResourceCost)) * uint64(max(e.repos[repo].bySeq[seq].cost, 1))
	}
	if l.charge, w.charges = x, append(w.charges, x); x.deleted {
		return // skip the check, because the home partition of a deleted group may have forgotten its loans
	}
	// The loans start again when the group joins or leaves a shared limit, so the other partitions' earlier charges do not count.
	ofGroup := func(y *chargeModel) bool {
		return y.poolMember == x.poolMember || y.group == x.group && y.partition == x.partition && !y.inherited
	}
	e.checkHold(g, ofGroup)
	for r, limit := range c.OwnLimits() {
		full, others := e.checkLimit("its own", x, repository.Resource(r), limit, ofGroup)
		w.count([]action{rateReached, budgetReached, slotsReached, furtherWindowReached}[min(r, 3)], full)
		w.count(limitShared, r == 0 && slices.ContainsFunc(others, x.isElsewhere))
	}
	e.checkSharedLimit(&c, x)
	e.checkTenantLimits(&c, x)
}

func (x *chargeModel) isElsewhere(y *chargeModel) bool { return y.partition != x.partition }

// checkLimit checks one limit at the grant of x. It reports whether the limit is used up, and returns the charges that it has counted.
func (e *entryCheck) checkLimit(whose string, x *chargeModel, r repository.Resource, limit repository.Limit, counts func(*chargeModel) bool) (full bool, list []*chargeModel) {
	if limit.Most == 0 {
		return false, nil
	}
	used, period := uint64(0), uint64(limit.Period)
	for _, y := range e.w.charges {
		n, own := oneIf(y.isOpen()), y.keeper(r) == x.partition && y.poolMember == x.poolMember
		if r.HasPeriod() {
			n = oneIf(e.w.ageOf(y) < period && (own || y.lapsedMs < period && !e.w.debtHasLapsed(y, period))) * []uint64{y.packets, y.cost}[r.Kind()]
		} else if !own && e.w.debtHasLapsed(y, leaseReportMs) {
			continue
		}
		if n > 0 && counts(y) {
			used, list = used+n, append(list, y)
			e.w.count(chargeInherited, y.inherited && !own)
		}
	}
	if used > limit.Most {
		e.w.violate("group %d: %d used within %d ms, %s %s is %d", x.group, used, period, whose, r, limit.Most)
	}
	return used == limit.Most, list
}

// checkHold checks that a grant respects the group's hold, and the ramp-up after it.
func (e *entryCheck) checkHold(g *consumerModel, counts func(*chargeModel) bool) {
	var trials, answers uint64
	for _, x := range e.w.charges {
		if x.group == g.id && x.epoch == g.holdEpoch {
			trials, answers = trials+oneIf(x.isOpen() && counts(x)), answers+oneIf(x.answered)
		}
	}
	// One more trial is allowed for every 15 s since the hold, by the log time of the partition that lends them.
	lenderMs := max(e.timeMs, e.w.oracle.groups[e.w.homeOf(new(e.consumers[g.id]).Pool())].timeMs)
	late := uint64(max(lenderMs-g.heldUntilMs, 0) / 15_000)
	switch {
	case e.timeMs < g.heldUntilMs:
		e.w.violate("group %d: granted %d ms before the end of its hold", g.id, g.heldUntilMs-e.timeMs)
	case g.holdEpoch != 0 && answers < holdAnswers && trials > 1+answers+late:
		e.w.violate("group %d: %d trials in flight after a hold and %d answers", g.id, trials, answers)
	}
	e.w.count(trialGranted, g.holdEpoch != 0 && answers == 0)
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
	x.free = s.Uncharged || s.HoldGroup
	x.paysCost = new(e.consumers[s.Group]).HasTenantBudget()
	if x.free && x.paysCost && s.Cost == nil {
		x.cost = 0
	}
	e.w.count(refundedAfterSplit, x.inherited && (s.Unstarted > 0 || s.Cost != nil))
	if s.Unstarted > 0 {
		if x.packets -= min(x.packets, uint64(s.Unstarted)); s.Cost == nil {
			x.cost = 0
		}
	}
	if s.Cost != nil && x.cost != 0 {
		cost := uint64(*s.Cost)
		if cost > x.cost {
			debt := *x
			debt.windowsOf, debt.meteredJoins = e.partition, e.consumers[s.Group].Joins
			debt.atMs, debt.packets, debt.cost, debt.lapsedMs, debt.lane, debt.answered = e.timeMs, 0, cost-x.cost, math.MaxUint64, nil, false
			e.w.charges = append(e.w.charges, &debt)
		}
		e.w.count(costCorrected, cost != x.cost)
		x.cost = min(x.cost, cost)
	}
	mayBeTrial := x.epoch != 0 // learnStartedHolds then finds out whether the other groups are held
	for id, g := range e.managed.groups {
		if s.HoldGroup && (id == s.Group || !mayBeTrial && new(e.consumers[id]).Pool() == new(e.consumers[s.Group]).Pool()) {
			g.holdEpoch, g.heldUntilMs = max(g.holdEpoch+1, uint64(e.timeMs)), max(g.heldUntilMs, e.timeMs+int64(s.RetryAfterMs))
			e.w.count(holdStarted, id == s.Group)
		}
	}
}

// learnStartedHolds records the holds that the entry has started. The oracle cannot always predict those of a shared limit, because
// it does not know how many answers to trials the partition has heard of.
func (e *entryCheck) learnStartedHolds() {
	for _, id := range e.res.Held {
		a, _ := e.m.Allowance(id, 0)
		if g, h := e.managed.groups[id], a.Loan.Hold; g != nil && h.Resumes == g.holdResumes {
			g.holdEpoch, g.heldUntilMs = max(g.holdEpoch, h.Epoch), max(g.heldUntilMs, h.UntilMs)
		}
	}
}

// recharge restarts the period of a lease's charge. If the charge had already expired, only the lease's own partition counts it again.
func (e *entryCheck) recharge(k laneKey, token repository.Token) {
	l, c := e.lane(k.group, k.repo), e.consumers[k.group]
	if x := l.charge; l.token == token && x != nil {
		x.atMs, x.lapsedMs, x.meteredJoins = e.timeMs, max(x.lapsedMs, e.w.ageOf(x)), c.Joins
		if x.windowsOf != e.partition {
			x.windowsOf, x.lapsedMs = e.partition, math.MaxUint64
		}
		e.w.count(leaseRecharged, c.RateLimit|c.Budget != 0)
	} else if x != nil && slices.ContainsFunc(e.res.Revoked, func(y repository.Revocation) bool { return laneKey{y.Group, y.Repo} == k && y.Token == token }) {
		x.mayAtMs = e.timeMs // the results do not say whether the entry has revoked the lease before or after this command
	}
}

// endTooCostly models a packet that became a dead letter instead of being leased. It must be next in line, and cost more than a budget.
func (e *entryCheck) endTooCostly(c *repository.Grant, tenant string) {
	k := laneKey{c.Group, string(c.Repo)}
	if !slices.Contains(e.deadWrites, deadLetterWrite{k, c.CostOf, repository.ReasonBudget}) {
		return
	}
	l, p := e.lane(k.group, k.repo), e.repos[k.repo].bySeq[c.CostOf]
	if next := e.undelivered(k.repo, l, p.priority); uint64(p.cost) <= smallestBudget(new(e.consumers[k.group]), tenant) || len(next) == 0 || next[0] != c.CostOf {
		e.w.violate("%s costs %d and is a dead letter of group %d, where %v wait", p, p.cost, k.group, next)
	}
	e.checkPolicyAllowsGrant(e.w, k.group, k.repo, l)
	blocks := e.consumers[k.group].OrderPolicy == repository.OrderBlockUnlessRejected && !e.couldStopNewer(k, c.CostOf)
	if x := (deadLetterModel{repository.ReasonBudget, e.timeMs}); !blocks {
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
