package lease

import (
	"time"

	"github.com/waystation/waystation/actors/repository"
)

// Fronts describes the ready lanes that a partition's workers could take next.
type Fronts struct {
	// Repos holds, for each priority, the first ready lane or "". Lanes is the total number of ready lanes.
	Repos [repository.Priorities]string
	Lanes int
	// Split is true if a variant divides the lanes between two kinds of workers.
	Split bool
}

// Choose selects the lane that waits for share: the first lane of the priority that has the turn. It reports whether
// the waiting lane has changed. If so, the caller must set the new lane's cost.
//
// While the home lends by priority, an active partition draws its next ticket before a worker asks for a lane.
// Otherwise the worker would take a less urgent lane from another partition that already has share.
func (b *Borrower) Choose(a *repository.Allowance, f Fronts, now time.Duration) (changed bool) {
	if b.waiting.Repo != "" {
		f.Repos[b.waiting.Priority] = b.waiting.Repo
	}
	b.fronts, b.byPriority = f, b.byPriority && a.Limit != repository.Amount{}
	turns := b.turns // work on a copy, because only a grant consumes the turn
	priority, ok := turns.next(b.readyPriorities())
	if b.more = ok && b.byPriority && now-b.usedAt < b.patience(); !ok {
		return false
	}
	c := Claim{Repo: f.Repos[priority], Priority: priority, Cost: max(b.lastCost, 1), Packets: 1, Lanes: max(f.Lanes-1, 0), InTurn: true}
	switch {
	case b.waiting.Repo == "" && !b.more:
		return false
	case b.waiting.Repo == "":
		changed = b.served.Repo == "" && b.fitting(a, &c) == 0 && b.Wait(c)
	case b.waiting.Priority != priority:
		c.Packets = b.waiting.Packets
		b.waiting, changed = c, true
	}
	for b.priority = 0; f.Repos[b.priority] == ""; {
		b.priority++
	}
	return changed
}

// Pass marks the chosen lane as served but sets no share aside, because none of its packets needs share. A session must
// still pick the lane, because otherwise it would stay ready and take the turn of every lane that begins to wait.
func (b *Borrower) Pass(repo string) {
	if b.Withdraw(repo); !b.picked {
		b.served = Claim{Repo: repo, free: true}
	}
}

func (b *Borrower) readyPriorities() *[repository.Priorities]int {
	var ready [repository.Priorities]int
	for r, repo := range b.fronts.Repos {
		ready[r] = min(len(repo), 1)
	}
	return &ready
}

// patience returns how long share and turns stay reserved if lanes are ready but no worker takes them.
func (b *Borrower) patience() time.Duration {
	if b.fronts.Split { // the ready lanes may be for the variant's workers while the stable workers are idle, or the reverse
		return keepIdle
	}
	return keepReady
}
