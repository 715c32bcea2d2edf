package fair

import (
	"slices"

	"github.com/waystation/waystation/actors/diagnosis"
	"github.com/waystation/waystation/actors/repository"
)

// Why returns the limit, hold or pause that delays a tenant's ready packets in a partition, and when that ends. Everything that shows a
// reason gets it from here: a lane's status, a position, the findings, the list of groups, the metrics, and the demand for workers.
//
// The tenant is the one that was given to ReadState, and may be empty. w and b may be nil. paced is true if the group's Pace has no token.
func Why(st *State, w *Window, b *Borrower, tenant string, paced bool, now Time) diagnosis.Limit {
	group := whyGroupWaits(st, w, b, paced, now)
	group.Failing = st.Loan.Hold.Trials() > 0 && st.Loan.Hold.Answers == 0
	own := diagnosis.Limit{Waits: true, OfTenant: true, Resource: repository.ResourceTrials}
	switch r := &st.Restraint; {
	case r.Paused:
		own.Paused = true
		return own
	case group.Waits && group.Resource == repository.ResourceTrials:
		return group
	case r.Hold.Lasts(now.Ms):
		if own.Failing = true; r.Stops(now.Ms) {
			own.UntilMs = r.Hold.UntilMs
		}
		return own
	case w == nil:
		return group
	}
	c := w.s.gate.waitingClaim(tenant, w)
	if c == nil || c.unparked || c.verdict.Lacks == repository.ResourceTrials {
		return group
	}
	own.Resource, own.Cost, own.Unanswered = c.verdict.Lacks, c.cost, c.unanswered
	if c.verdict.FitsIn > 0 {
		own.UntilMs = now.Ms + (c.judgedAt + c.verdict.FitsIn - now.Mono).Milliseconds()
	}
	return own
}

// whyGroupWaits returns the group's limit or hold that delays its lanes. It prefers the limit that the home has named, because
// every limit looks exhausted to a partition that has returned its whole share.
func whyGroupWaits(st *State, w *Window, b *Borrower, paced bool, now Time) (x diagnosis.Limit) {
	if st.Held {
		return diagnosis.Limit{Waits: true, Resource: repository.ResourceTrials, UntilMs: st.Loan.Hold.UntilMs}
	}
	if b != nil && b.ledger.waiting.Repo != "" {
		cost := uint64(b.ledger.waiting.Cost)
		if x.Resource, x.Waits = b.ledger.Queued(); !x.Waits {
			x.Resource, x.Waits = st.Lacks(cost)
			x.Unanswered = now.Mono-b.waitSince >= homeAnswerWait
		}
		if x.Waits && x.Resource.HasPeriod() {
			x.Cost, x.Releases = cost, b.ledger.releases && b.ledger.queued
			if !x.Releases {
				x.UntilMs = st.view.FreesAtMs(b.group, x.Resource, now.Ms)
			}
		}
	}
	if !x.Waits && paced && w != nil && (w.pickable != [repository.Priorities]int{} || len(w.variant.repos) > 0) {
		own := w.s.cfg.OwnLimits()
		return diagnosis.Limit{Waits: true, Resource: own.Shortest(repository.ResourcePackets)}
	}
	return x
}

// TenantLimits returns the kinds of tenants' limits for which lanes wait. It leaves out holds and pauses.
func (s *Scheduler) TenantLimits() (list []repository.Resource) {
	for _, claims := range s.gate.claims {
		for _, c := range claims {
			if r := c.verdict.Lacks; c.isParked() && !c.unanswered && r != repository.ResourceTrials && !slices.Contains(list, r) {
				list = append(list, r)
			}
		}
	}
	slices.Sort(list)
	return list
}
