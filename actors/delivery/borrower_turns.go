package delivery

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// chooseWaiting chooses the lane that goes first when the group's limits allow a grant. A lane that no connected worker can take loses that
// place. The results say whether the choice has changed, and whether any lane would be ready without the limits.
func (b *borrower) chooseWaiting(answer *lease.ShareAnswer) (changed, ready bool) {
	pl := b.pl
	var fronts lease.Fronts
	if answer != nil {
		fronts.Named = answer.Tenant
	}
	hasWorker := func(string) bool { return true }
	g := pl.service.knownGroup(b.group)
	stepsAside := g != nil && g.leavesSharedLimit()
	pl.mu.Lock()
	if stepsAside {
		hasWorker = func(string) bool { return false }
	} else if w := pl.windows[b.group]; w != nil && !w.g.isPaused() {
		fronts.Split, hasWorker = w.g.variants.route.Load() != nil, w.g.hasWorkerFor()
		for r := range repository.Priority(repository.Priorities) {
			fronts.Repos[r], fronts.Lanes = w.First(r, hasWorker), fronts.Lanes+w.Ready(r)
			if w.fairness.FairBy != "" {
				fronts.Tenants[r] = w.TenantFronts(r, hasWorker)
			}
		}
		ready = w.blocked || len(w.variantLanes.names) > 0 || fronts.Repos != [repository.Priorities]string{}
	}
	pl.mu.Unlock()
	_ = pl.partition.View(func(m *repository.View) error { // ignore the error, because borrower.plan gets it too
		a, _ := m.Allowance(b.group, pl.service.cfg.NowMs())
		b.mu.Lock()
		defer b.mu.Unlock()
		waiting := b.core.Waiting().Repo
		for _, repo := range slices.DeleteFunc([]string{waiting, b.core.Served()}, hasWorker) {
			b.core.Withdraw(repo)
		}
		if changed = b.core.Choose(&a, fronts, pl.service.mono()); changed && waiting == "" {
			b.waitSince = pl.service.mono()
		}
		return nil
	})
	return changed, ready
}

// placeKept is how long a group without a worker keeps its place in a shared limit's queue. It covers a restart, and the time between two pulls.
// A tenant at its own rate or budget keeps its part of the group's limits for the same time.
const placeKept = 15 * time.Second

// leavesSharedLimit reports whether the group must not make the other groups of its limit wait, because it could not use its turn.
func (g *consumerGroup) leavesSharedLimit() bool {
	if g.cfg.Load().Shared == nil {
		return false
	}
	return g.isPaused() || !g.hasWorkers() && g.service.mono()-time.Duration(g.usedMs.Load())*time.Millisecond > placeKept
}

// hasWorkerFor returns a function that refuses the lanes of a variant without workers, or the ordinary lanes if only the variant has workers.
func (g *consumerGroup) hasWorkerFor() func(repo string) bool {
	var stable, variant bool
	if g.variants.route.Load() != nil {
		stable, variant = g.connectedKinds()
	}
	return func(repo string) bool { return stable == variant || g.variants.routes(repo) == variant }
}

// connectedKinds reports which kinds of workers are connected: ordinary ones, and those of the active variant (such as a canary).
func (g *consumerGroup) connectedKinds() (stable, variant bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range g.sessions {
		if s.isConnected() {
			stable, variant = stable || !s.inVariant(), variant || s.inActiveVariant()
		}
		if stable && variant {
			break
		}
	}
	return stable, variant
}

// reviewTurns wakes the borrowers after a worker has left. They may have reserved capacity for a lane that only this worker could take.
func (g *consumerGroup) reviewTurns() {
	if g.variants.route.Load() == nil {
		return
	}
	for _, w := range g.windows.All() {
		w.borrower.Load().wake()
	}
}
