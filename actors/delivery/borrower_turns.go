package delivery

import (
	"slices"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// chooseWaiting lets the core choose which lane waits for share. If no connected worker can take the waiting lane, that lane stops
// waiting. The results say whether the choice has changed, and whether workers could pick a lane if there were enough share.
func (b *borrower) chooseWaiting() (changed, ready bool) {
	pl := b.pl
	var fronts lease.Fronts
	hasWorker := func(string) bool { return true }
	pl.mu.Lock()
	if w := pl.windows[b.group]; w != nil && !w.g.isPaused() {
		if fronts.Split = w.g.variants.route.Load() != nil; fronts.Split {
			stable, variant := w.g.connectedKinds()
			hasWorker = func(repo string) bool { return stable == variant || w.g.variants.routes(repo) == variant }
		}
		for r := range repository.Priority(repository.Priorities) {
			fronts.Repos[r], fronts.Lanes = w.First(r, hasWorker), fronts.Lanes+w.Ready(r)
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

// connectedKinds reports whether a stable worker is connected, and whether a worker of the active variant is connected.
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

// reviewTurns is called when a worker has left, because share may be set aside for a lane that no remaining worker can take.
func (g *consumerGroup) reviewTurns() {
	for i := 0; i < len(g.windows) && g.variants.route.Load() != nil; i++ {
		if w := g.windows[i].Load(); w != nil {
			w.borrower.Load().wake()
		}
	}
}
