package fair

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/repository"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// How the trial after a hold is chosen. Here the tenant "" stands for the whole group.
//
//  1. When a hold ends, each node with waiting lanes asks all leaders in a Round.
//  2. Each node answers with the number of earlier holds that it knows of, and with the rank of its best lane under each trialRule.
//  3. The highest number of holds selects a rule from trialCycle. The highest rank under it selects the lane. So all nodes agree.
//  4. The winner gets a head start: the other lanes wait a little longer.
//
// All this changes only the order. If the nodes disagree, or no worker takes the winner, another lane gets the trial.

// trialRule ranks the lanes for a trial. In the usual order, failing packets would get all trials if they are many or urgent.
// Nobody knows which packets will succeed, so the rules alternate, and each favours other lanes.
type trialRule uint8

const (
	trialUsual  trialRule = iota // a promoted lane, or else the first lane to ask; if tenants rotate, as trialOldest
	trialNewest                  // the newest lane whose packet was never tried
	trialOldest                  // the lane that has waited longest since its arrival or its last failure
	trialRandom                  // any lane whose packet was never tried
	trialRules  = iota
)

var trialCycle = [...]trialRule{trialUsual, trialNewest, trialOldest, trialUsual, trialNewest, trialRandom}

const (
	// groupHeadStart is long enough for a loan. It need not be longer, because the workers of a held group are idle.
	groupHeadStart = 250 * time.Millisecond
	// tenantHeadStart is longer, because the workers may be busy with other tenants.
	tenantHeadStart = 5 * time.Second
	// maxTrialReads limits the lanes that are read in one partition, besides each tenant's oldest.
	maxTrialReads = 1024
	// maxTrialOffers limits the tenants whose holds are counted.
	maxTrialOffers = 1 << 14
)

// The trials of a group with tenants rotate over them. A rank then has three parts: the number of trials since the tenant's
// last one, the rule's rank, and a hash of the tenant. From that hash every node learns who has won.
const (
	rememberedTrials = 1<<8 - 1
	ruleRankBits     = 42 // enough for a time in milliseconds
	tenantHashBits   = 14
)

// trials is what a Scheduler knows about the trials of its group and its tenants.
type trials struct {
	offers    map[string]*trialOffer // for the latest hold of each tenant
	borrowers []*Borrower            // they wait for the next Round
	winners   []uint64               // the hashes of the tenants that had the group's latest trials, newest first
}

// trialOffer holds the lanes that this node offers for the trial after one hold.
type trialOffer struct {
	untilMs      int64
	earlierHolds uint64
	at           time.Duration
	best         *[trialRules]trialLane // nil until the first answer has read the lanes
	started      bool                   // the winner has got its head start
}

// trialLane is a lane that may get a trial. Rank 0 means that there is no lane.
type trialLane struct {
	repository.LaneEvent
	w    *Window
	rank uint64
}

// ensureOffer returns the offer for the hold that ended at untilMs. It creates the offer if the hold is new.
func (t *trials) ensureOffer(tenant string, untilMs int64, now Time) *trialOffer {
	last := t.offers[tenant]
	if last != nil && last.untilMs >= untilMs {
		return last
	}
	x := &trialOffer{untilMs: untilMs, at: now.Mono}
	if last != nil {
		x.earlierHolds = last.earlierHolds + 1
	} else if t.offers == nil || len(t.offers) >= maxTrialOffers {
		t.offers = map[string]*trialOffer{}
	}
	t.offers[tenant] = x
	return x
}

// winner returns the rank of the lane that the answers have chosen, or 0. It also returns the lane if it is this node's.
func (x *trialOffer) winner(v *roundTenant) (own trialLane, rank uint64) {
	rule := trialCycle[v.earlierHolds%uint64(len(trialCycle))]
	if x.best != nil && x.best[rule].rank == v.ranks[rule] {
		own = x.best[rule]
	}
	return own, v.ranks[rule]
}

// startGroupTrial makes the winner its borrower's waiting lane, and gives it its head start.
func (s *Scheduler) startGroupTrial(borrowers []*Borrower, group *roundTenant, now Time) {
	t := &s.trials
	x := t.ensureOffer("", group.heldUntilMs, now)
	l, rank := x.winner(group)
	if rank != 0 && !x.started {
		x.started, t.winners = true, slices.Insert(t.winners[:min(len(t.winners), rememberedTrials-1)], 0, rank%(1<<tenantHashBits))
	}
	for _, b := range borrowers {
		if b.awaitsRound = false; b.window == nil {
			continue
		}
		if b.window.touch().Step = true; b.window == l.w {
			b.headUnread, b.ledger.waiting = true, Claim{}
			b.ledger.MarkWaiting(Claim{Repo: l.Repo, Priority: repository.PriorityHigh, Cost: max(b.ledger.lastCost, 1), Packets: 1, trial: true})
		} else if rank != 0 {
			b.pausedUntil = now.Mono + groupHeadStart
		}
	}
}

// giveHeadStart promotes the winning lane of a held tenant. During the head start, it refuses all of the tenant's other claims.
func (s *Scheduler) giveHeadStart(t *roundTenant, now Time) {
	x := s.trials.ensureOffer(t.name, t.heldUntilMs, now)
	l, rank := x.winner(t)
	if l.w != nil && !x.started { // workers may pick the lane although its tenant is parked
		x.started = true
		l.w.promote(l.Repo)
	}
	if rank == 0 || now.Mono >= x.at+tenantHeadStart {
		return
	}
	t.others = slices.DeleteFunc(t.others, func(c TenantClaim) bool { return c.Urgency != Announced })
	t.claims = slices.DeleteFunc(t.claims, func(c *roundClaim) bool {
		c.result = TenantVerdict{Lacks: repository.ResourceTrials}
		return c.grant == nil || c.grant.Lane.Repo != l.Repo
	})
}

// promote promotes a lane in this window only, unless it is taken.
func (w *Window) promote(repo string) {
	if l := w.lanes[repo]; l == nil || l.state != laneTaken {
		// No page would bring the promotion back. Without an index time, DropUntil makes the window search for the lane.
		w.insert(&repository.LaneEvent{Repo: repo, Promoted: true}, false)
		w.recount()
	}
}

// trialSearch finds this node's best lanes for an Answer.
type trialSearch struct {
	offer   *trialOffer
	out     *peerv1.TenantUse
	tenant  string
	windows []*Window
	lanes   [][]trialLane // of each window
	rotates bool
	winners []uint64
	best    [trialRules]trialLane
}

func (s *Scheduler) beginSearch(tenant string, untilMs int64, out *peerv1.TenantUse, now Time) trialSearch {
	x := trialSearch{offer: s.trials.ensureOffer(tenant, untilMs, now), out: out, tenant: tenant, rotates: tenant == "" && s.cfg.FairBy != ""}
	if x.offer.best == nil {
		x.winners, x.windows = slices.Clone(s.trials.winners), slices.Clone(s.windows)
		for _, w := range s.windows {
			x.lanes = append(x.lanes, w.trialLanes(tenant))
		}
	}
	return x
}

// trialLanes returns a tenant's lanes, or those of all tenants if the name is empty, in no particular order. They include the
// taken lanes, and the last arrivals for which the window had no room.
func (w *Window) trialLanes(tenant string) (list []trialLane) {
	add := func(e repository.LaneEvent) {
		if e.Repo != "" && (e.Tenant == tenant || tenant == "" && !w.parked[e.Tenant]) {
			list = append(list, trialLane{LaneEvent: e, w: w})
		}
	}
	for _, l := range w.lanes {
		add(repository.LaneEvent{Repo: l.Repo, Tenant: l.Tenant, Priority: l.Priority, IndexMs: l.indexMs})
	}
	for r := range w.queues {
		add(w.queues[r].lastRefused)
		for _, t := range w.queues[r].tenants {
			add(t.lastRefused)
		}
	}
	return list
}

// read reads the oldest, the newest and the promoted lanes of each window, and the oldest of each tenant.
func (x *trialSearch) read(nowMs int64) {
	for _, lanes := range x.lanes {
		slices.SortFunc(lanes, func(a, b trialLane) int {
			return cmp.Or(cmp.Compare(a.IndexMs, b.IndexMs), cmp.Compare(a.Repo, b.Repo), cmp.Compare(a.Tenant, b.Tenant))
		})
		seen := map[string]bool{}
		for i, l := range lanes {
			if i < maxTrialReads/2 || i >= len(lanes)-maxTrialReads/2 || !seen[l.Tenant] {
				_ = l.w.replica.View(func(m *repository.View) error { return x.readLane(m, l, nowMs) }) // an unreadable lane is left to the usual order
			}
			seen[l.Tenant] = true
		}
	}
	if x.rotates { // promoted lanes have no tenant, so they were ranked above as the tenant ""
		return
	}
	for _, w := range x.windows {
		_ = w.replica.View(func(m *repository.View) error { return x.readPromoted(m, w, nowMs) })
	}
}

// readPromoted ranks the promoted lanes that are ready. It asks the state, because the window forgets the promotion of a parked lane.
func (x *trialSearch) readPromoted(m *repository.View, w *Window, nowMs int64) error {
	lanes, err := m.PromotedLanes(w.group)
	for _, e := range lanes {
		preview := ReadPreview(m, w.group, e.Repo, nowMs)
		if preview.IsReady(nowMs) && (x.tenant == "" || x.tenant == w.fairness.TenantOf(e.Repo, preview.tenant)) {
			x.consider(trialUsual, trialLane{LaneEvent: e, w: w}, math.MaxUint64-uint64(e.IndexMs))
		}
	}
	return err
}

// readLane ranks a lane if it is ready. A group's trial avoids the held and paused tenants.
func (x *trialSearch) readLane(m *repository.View, l trialLane, nowMs int64) error {
	preview := ReadPreview(m, l.w.group, l.Repo, nowMs)
	if !preview.IsReady(nowMs) || x.tenant == "" && preview.Restrained != "" {
		return preview.Err
	}
	next, err := m.NextToGrant(l.w.group, nocopy.Bytes(l.Repo), false, nowMs)
	if err == nil && !preview.tried { // use its packet's time, because a backlog from before the first worker is indexed all at once
		l.IndexMs = next.AcceptedMs
		hash := xxhash.NewWithSeed(uint64(x.offer.untilMs))
		_, _ = hash.WriteString(l.Repo) // it cannot fail
		x.consider(trialRandom, l, hash.Sum64())
		x.consider(trialNewest, l, 1+uint64(l.IndexMs))
	}
	x.consider(trialOldest, l, math.MaxUint64-uint64(l.IndexMs))
	if x.rotates {
		x.best[trialUsual] = x.best[trialOldest]
	}
	return err
}

func (x *trialSearch) consider(rule trialRule, l trialLane, rank uint64) {
	if x.rotates {
		hash, since := xxhash.Sum64String(l.Tenant)%(1<<tenantHashBits), uint64(rememberedTrials)
		if at := slices.Index(x.winners, hash); at >= 0 {
			since = uint64(at)
		}
		rank = (since<<ruleRankBits|rank%(1<<ruleRankBits))<<tenantHashBits | hash
	}
	if l.rank = rank; rank > x.best[rule].rank {
		x.best[rule] = l
	}
}

// end completes the answer. Later answers about the same hold repeat the lanes of the first answer.
func (x *trialSearch) end() {
	x.offer.best, x.out.Holds = cmp.Or(x.offer.best, &x.best), x.offer.earlierHolds
	for _, l := range x.offer.best {
		x.out.TrialRanks = append(x.out.TrialRanks, l.rank)
	}
}
