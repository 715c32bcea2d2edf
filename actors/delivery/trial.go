package delivery

import (
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// How the trial after a hold is chosen. Here the tenant "" stands for the whole group.
//
//  1. When a hold ends, each node with waiting lanes surveys all leaders (tenant_survey.go).
//  2. Each node answers with the number of holds that it was asked about before, and with its best lane by each lease.TrialRule.
//  3. The highest number selects the rule, so all nodes agree on the winner.
//  4. The winner gets a head start: the other lanes wait a little longer.
//
// All this changes only the order. If the nodes disagree, or no worker takes the winner, another lane gets the trial.

const (
	// groupHeadStart covers a loan. The workers of a held group are idle.
	groupHeadStart = 250 * time.Millisecond
	// tenantHeadStart is longer, because the workers may be busy with other tenants.
	tenantHeadStart = 5 * time.Second
	// maxTrialReads limits the lanes that are read in one partition.
	maxTrialReads = 1024
	// maxTrialOffers limits the tenants whose holds are counted.
	maxTrialOffers = 1 << 14
)

// trialOffers has this node's offer for the latest hold of each tenant.
type trialOffers struct {
	mu       sync.Mutex
	byTenant map[string]*trialOffer
}

// trialOffer is this node's answer about one hold.
type trialOffer struct {
	untilMs int64
	holds   uint64
	at      time.Duration
	best    func() *[lease.TrialRules]offeredLane // the first call reads the lanes
	prefer  sync.Once
}

type offeredLane struct {
	lease.TrialLane
	leader *partitionLeader
	w      *readyWindow
}

// trialOffer returns the offer for a hold that has ended at untilMs.
func (g *consumerGroup) trialOffer(tenant string, untilMs int64) *trialOffer {
	t := &g.trials
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.byTenant[tenant]
	if last != nil && last.untilMs >= untilMs {
		return last
	}
	x := &trialOffer{untilMs: untilMs, at: g.service.mono()}
	x.best = sync.OnceValue(func() *[lease.TrialRules]offeredLane { return g.bestTrialLanes(tenant, untilMs) })
	if last != nil {
		x.holds = last.holds + 1
	} else if t.byTenant == nil || len(t.byTenant) >= maxTrialOffers {
		t.byTenant = map[string]*trialOffer{}
	}
	t.byTenant[tenant] = x
	return x
}

func (x *trialOffer) report(out *peerv1.TenantUse) {
	out.Holds = x.holds
	for _, l := range x.best() {
		out.TrialRanks = append(out.TrialRanks, l.Rank)
	}
}

// winner reports whether a survey has chosen a lane, and returns the lane if it is this node's.
func (x *trialOffer) winner(r *tenantReport) (own offeredLane, chosen bool) {
	rule := lease.TrialRuleAt(r.holds)
	if l := x.best()[rule]; l.Rank == r.trialRanks[rule] {
		own = l
	}
	return own, r.trialRanks[rule] != 0
}

func (g *consumerGroup) bestTrialLanes(tenant string, untilMs int64) *[lease.TrialRules]offeredLane {
	var best [lease.TrialRules]offeredLane
	for _, pl := range g.service.liveLeaders() {
		var lanes []lease.TrialLane
		pl.mu.Lock()
		w := pl.windows[g.id]
		if w != nil {
			lanes = w.TrialLanes(tenant)
		}
		pl.mu.Unlock()
		if len(lanes) > maxTrialReads { // keep the oldest and the newest
			lease.TrialOldest.Sort(lanes, 0)
			lanes = slices.Delete(lanes, maxTrialReads/2, len(lanes)-maxTrialReads/2)
		}
		ready, untried := pl.readTrialLanes(w, lanes, tenant)
		for rule, list := range [lease.TrialRules][]lease.TrialLane{lease.TrialOldest: ready, lease.TrialNewest: untried, lease.TrialRandom: untried} {
			if lease.TrialRule(rule).Sort(list, uint64(untilMs)); len(list) > 0 && list[0].Rank > best[rule].Rank {
				best[rule] = offeredLane{list[0], pl, w}
			}
		}
	}
	return &best
}

// readTrialLanes returns the lanes that are ready, and those of them whose packet was never tried. These get their packet's time, because a
// backlog from before the first worker is indexed all at once. A group's trial avoids the held and paused tenants.
func (pl *partitionLeader) readTrialLanes(w *readyWindow, lanes []lease.TrialLane, tenant string) (ready, untried []lease.TrialLane) {
	now := pl.service.cfg.NowMs()
	for _, l := range lanes {
		_ = pl.partition.View(func(m *repository.View) error { // an unreadable lane is left to the usual order
			x := previewLane(m, w, &lease.ReadyLane{Repo: l.Repo}, now)
			if x.err != nil || x.waiting == 0 || x.readyMs > now || tenant == "" && x.restrained != "" {
				return x.err
			}
			next, err := m.NextToGrant(w.g.id, []byte(l.Repo), false, now)
			if err == nil && !x.tried {
				l.IndexMs = next.AcceptedMs
				untried = append(untried, l)
			}
			ready = append(ready, l)
			return err
		})
	}
	return ready, untried
}

// chooseTrial runs before the partition first asks for a trial after a group hold. It makes the winner the waiting lane, or gives
// another partition's winner its head start.
func (b *borrower) chooseTrial(untilMs int64) {
	g := b.pl.service.knownGroup(b.group)
	if g == nil {
		return
	}
	reports, _ := newTenantSurvey(g).ask([]string{""}, []int64{untilMs}, nil) // a missing partition cannot send a trial
	if l, chosen := g.trialOffer("", untilMs).winner(&reports[0]); l.leader == b.pl {
		b.mu.Lock()
		b.core.WaitForTrial(l.Repo)
		b.mu.Unlock()
		b.recheckWaiting(true)
	} else if chosen {
		cadence.Sleep(b.ctx, groupHeadStart)
	}
}

// giveHeadStart returns the claims of a held tenant that remain to be judged. While the winner has its head start, it refuses all others.
func (t *tenantGate) giveHeadStart(claims []*tenantClaim, untilMs int64, report *tenantReport, verdicts map[*tenantClaim]lease.TenantVerdict) []*tenantClaim {
	x := t.g.trialOffer(claims[0].tenant, untilMs)
	l, chosen := x.winner(report)
	if l.leader != nil {
		x.prefer.Do(l.prefer)
	}
	if !chosen || t.g.service.mono() >= x.at+tenantHeadStart {
		return claims
	}
	for _, c := range claims {
		verdicts[c] = lease.TenantVerdict{Lacks: repository.ResourceTrials}
	}
	report.claims = slices.DeleteFunc(report.claims, func(c lease.TenantClaim) bool { return c.Urgency != lease.Announced })
	return slices.DeleteFunc(claims, func(c *tenantClaim) bool { return c.op == nil || c.op.lane.Repo != l.Repo })
}

// prefer lets the sessions pick the lane next, although its tenant is parked.
func (l *offeredLane) prefer() {
	l.leader.mu.Lock()
	l.w.Prefer(l.Repo)
	grown := l.w.updateCounts()
	l.leader.mu.Unlock()
	l.w.g.wake(grown)
}
