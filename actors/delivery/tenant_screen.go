package delivery

import (
	"maps"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// A grant has a worker's credit and a share of the group's limits when it reaches the tenant gate. A tenant without room must take
// neither from the others. So the gate first "screens" it: it parks the tenant if its packet does not fit, and otherwise does nothing.
// A lane is screened before its partition borrows for it. The tenants that wait in a window are screened too, many at once,
// so that a new leader does not find thousands of them one grant at a time.

// screenPause is how long a borrower does not screen after a partition has not answered, which can block it for surveyTimeout.
const screenPause = 2 * time.Second

// waitingLane identifies one lane's wait for share.
type waitingLane struct {
	ticket uint64
	repo   string
}

// screenWaiting screens the lane for which the borrower is about to request share. It returns true if the request must be planned again.
func (b *borrower) screenWaiting(ticket uint64) bool {
	pl, g := b.pl, b.pl.service.knownGroup(b.group)
	b.mu.Lock()
	lane := waitingLane{ticket, b.core.Waiting().Repo}
	b.mu.Unlock()
	if ticket == 0 || lane == b.screened || g == nil || len(g.cfg.Load().TenantLimits) == 0 || pl.service.mono() < b.screenAt {
		return false
	}
	b.screened = lane
	w := g.windows.Load(pl.id)
	head, err := pl.readHead(b.group, lane.repo, true)
	if w == nil || err != nil || !g.limitsTenant(head.tenant) {
		return false
	}
	if verdicts := newTenantSurvey(g).screen([]laneHead{head}); verdicts == nil {
		b.screenAt = pl.service.mono() + screenPause
	} else if !verdicts[0].Fits {
		pl.parkTenant(w, &head, lane.repo, verdicts[0])
		b.mu.Lock()
		b.core.Refuse(lane.repo)
		b.mu.Unlock()
	}
	return true
}

func (g *consumerGroup) limitsTenant(tenant string) bool {
	return tenant != "" && g.cfg.Load().LimitsOf(tenant) != repository.LimitSet{}
}

// noteArrival records that a tenant has a new lane in the window. The caller holds the leader's lock.
func (w *readyWindow) noteArrival(tenant string) {
	if !w.IsParked(tenant) && w.g.limitsTenant(tenant) {
		if w.unscreened == nil {
			w.unscreened = map[string]bool{}
		}
		w.unscreened[tenant] = true
	}
}

// screenArrivals screens the tenants whose new lanes still wait. It does not block. A tenant that only waits for one of its leases
// to end stays ready, because the lease may end before a worker is free.
func (pl *partitionLeader) screenArrivals(w *readyWindow) {
	pl.mu.Lock()
	tenants := w.unscreened
	w.unscreened = nil
	pl.mu.Unlock()
	if len(tenants) == 0 {
		return
	}
	pl.service.spawn(func() {
		survey, answered := newTenantSurvey(w.g), true
		for some := range slices.Chunk(slices.Sorted(maps.Keys(tenants)), maxRoundChecks) {
			var heads []laneHead
			for _, tenant := range some {
				if head, _ := pl.readFirstOf(w, tenant); head.seq != 0 {
					heads = append(heads, head)
				}
			}
			var verdicts []lease.TenantVerdict
			if answered && len(heads) > 0 {
				verdicts = survey.screen(heads)
				answered = verdicts != nil
			}
			for i := range heads {
				if !answered { // the gate's rounds wait for the missing partition
					pl.parkTenant(w, &heads[i], "", lease.TenantVerdict{})
				} else if verdicts[i].FitsIn > 0 {
					pl.parkTenant(w, &heads[i], "", verdicts[i])
				}
			}
		}
	})
}

// readFirstOf returns a tenant's first packet in a window, and the priority of its lane. The packet is zero if there is none.
func (pl *partitionLeader) readFirstOf(w *readyWindow, tenant string) (laneHead, repository.Priority) {
	var lanes []lease.ReadyLane
	pl.mu.Lock()
	for _, l := range w.LanesOf(tenant) {
		lanes = append(lanes, *l)
	}
	pl.mu.Unlock()
	for i := range lanes {
		if head, err := pl.readHead(w.g.id, lanes[i].Repo, true); err == nil && head.seq != 0 && head.tenant == tenant {
			return head, lanes[i].Priority
		}
	}
	return laneHead{}, repository.PriorityLow
}

// screen judges each packet by its tenant's use, without regard to any claim. It returns nil if a partition has not answered.
func (s *tenantSurvey) screen(heads []laneHead) (verdicts []lease.TenantVerdict) {
	var tenants []string
	for i := range heads {
		tenants = append(tenants, heads[i].tenant)
	}
	reports, complete := s.ask(tenants, nil, nil)
	for i := 0; complete && i < len(heads); i++ {
		limits := s.g.cfg.Load().LimitsOf(tenants[i])
		verdicts = append(verdicts, lease.JudgeClaims(&limits, &reports[i].use, []lease.TenantClaim{{Cost: heads[i].charge()}}, nil)[0])
	}
	return verdicts
}

// parkTenant parks a tenant that was screened, and gives it a waiting claim. repo is the lane of the packet, and may be empty.
func (pl *partitionLeader) parkTenant(w *readyWindow, head *laneHead, repo string, v lease.TenantVerdict) {
	now := pl.service.mono()
	c := &tenantClaim{tenant: head.tenant, leader: pl, w: w, since: now, cost: head.charge(), verdict: v, judgedAt: now, unknown: v == lease.TenantVerdict{}}
	pl.mu.Lock()
	c.priority, c.promoted = w.ParkTenant(c.tenant, repo)
	w.g.gate.addWaiting(c)
	grown := w.updateCounts() // a lane may have moved to another tenant
	pl.mu.Unlock()
	w.g.gate.wake()
	w.g.wake(grown)
}

// addWaiting adds a waiting claim, unless its tenant already waits in that window. The claim is due at once, because the
// limits may have changed since its verdict.
func (t *tenantGate) addWaiting(c *tenantClaim) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.waitingClaim(c.tenant, c.w)
	if old != nil && !old.unparked {
		old.promoted = old.promoted || c.promoted
		return
	}
	c.check.Value, t.claims[c.tenant] = c, append(t.claims[c.tenant], c)
	if t.checks.Set(&c.check, c.judgedAt); old != nil {
		c.since = old.since
		t.remove(old)
	}
}
