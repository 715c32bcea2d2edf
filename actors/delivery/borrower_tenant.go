package delivery

import (
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// A lane needs its share of the group's limits before it reaches the tenant gate. The group could therefore save up its budget for
// hours, for a tenant that is at its own limit. So the borrower asks about the tenant of a lane that keeps waiting. If that tenant
// has no room, the lane goes to the gate without a share, and the gate parks it.

// surveyPause is the time between two such questions. Each can block the borrower for surveyTimeout.
const surveyPause = 2 * time.Second

// tenantLacksRoom reports whether the waiting lane's packet exceeds its tenant's rate or budget. It returns false if it has not asked.
func (b *borrower) tenantLacksRoom(head *laneHead) bool {
	d := b.pl.service
	g := d.knownGroup(b.group)
	b.mu.Lock()
	waited := d.mono() - b.waitSince
	b.mu.Unlock()
	if g == nil || head.cost <= 1 || waited < recheckHead || d.mono()-b.surveyedAt < surveyPause {
		return false
	}
	limits := g.cfg.Load().LimitsOf(head.tenant)
	if limits[repository.ResourceSlots] = (repository.Limit{}); limits == (repository.LimitSet{}) { // a slot may be free at any moment
		return false
	}
	reports, complete := newTenantSurvey(g).ask([]string{head.tenant}, nil, nil)
	b.surveyedAt = d.mono()
	return complete && !lease.JudgeClaims(&limits, &reports[0].use, []lease.TenantClaim{{Cost: uint64(head.cost)}}, nil)[0].Fits
}

// takeUnfit reports, once, whether a lane has stopped waiting because its tenant lacks room. b may be nil.
func (b *borrower) takeUnfit(repo string) bool {
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.unfit != repo {
		return false
	}
	b.unfit = ""
	return true
}
