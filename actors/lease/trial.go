package lease

import (
	"cmp"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/waystation/waystation/actors/repository"
)

// TrialRule says which lane gets the trial after a hold. In the usual order, bad packets that are many or urgent would get all trials.
// Nobody knows which packets are good, so the rules take turns, and each looks where the others do not.
type TrialRule uint8

// The rules. All but TrialUsual ignore priorities and tenants.
const (
	TrialUsual  TrialRule = iota // the lane that would be next without a hold
	TrialNewest                  // the newest lane whose packet was never tried
	TrialOldest                  // the lane that has waited longest since its arrival or its last failure
	TrialRandom                  // any lane whose packet was never tried
	TrialRules  = iota
)

var trialCycle = [...]TrialRule{TrialUsual, TrialNewest, TrialOldest, TrialUsual, TrialNewest, TrialRandom}

// TrialRuleAt returns the rule for the trial that follows the given number of earlier holds.
func TrialRuleAt(holds uint64) TrialRule { return trialCycle[holds%uint64(len(trialCycle))] }

// TrialLane is a lane that may get a trial. The highest Rank in all partitions wins. Rank 0 means that there is no lane.
type TrialLane struct {
	repository.LaneEvent
	Rank uint64
}

// Sort ranks the lanes, and puts the best first. The seed must be the same in all partitions, and differ from hold to hold.
func (r TrialRule) Sort(lanes []TrialLane, seed uint64) {
	for i := range lanes {
		switch l := &lanes[i]; r {
		case TrialNewest:
			l.Rank = 1 + uint64(l.IndexMs)
		case TrialOldest:
			l.Rank = math.MaxUint64 - uint64(l.IndexMs)
		default:
			hash := xxhash.NewWithSeed(seed)
			_, _ = hash.WriteString(l.Repo) // it cannot fail
			l.Rank = hash.Sum64()
		}
	}
	slices.SortFunc(lanes, func(a, b TrialLane) int { return cmp.Or(cmp.Compare(b.Rank, a.Rank), cmp.Compare(a.Repo, b.Repo)) })
}

// TrialLanes returns a tenant's lanes, or those of all tenants if the name is empty. Pass them to [TrialRule.Sort], because their order is
// arbitrary. They include the taken lanes, and the last arrivals for which the window had no room.
func (w *ReadyWindow) TrialLanes(tenant string) (list []TrialLane) {
	add := func(e repository.LaneEvent) {
		if e.Repo != "" && (e.Tenant == tenant || tenant == "" && !w.parked[e.Tenant]) {
			list = append(list, TrialLane{LaneEvent: e})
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

// Prefer promotes a lane in this window only, unless it is taken.
func (w *ReadyWindow) Prefer(repo string) {
	if l := w.lanes[repo]; l == nil || l.state != laneTaken {
		// No page would bring the promotion back. Without an index time, DropUntil makes the window search for the lane.
		w.insert(&repository.LaneEvent{Repo: repo, Promoted: true}, false)
	}
}

// WaitForTrial makes a lane wait for share in place of any other. Choose does not replace it.
func (b *Borrower) WaitForTrial(repo string) {
	b.waiting = Claim{}
	b.Wait(Claim{Repo: repo, Priority: repository.PriorityHigh, Cost: max(b.lastCost, 1), Packets: 1, trial: true})
}
