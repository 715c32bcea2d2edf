package sim

import (
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// growLeases proposes to add packets to each lease of the worker, as a real node does when a worker has room for more. It
// does not check whether the group's settings allow that, because the state machine must refuse such a proposal itself.
func (d *partitionLeader) growLeases(id repository.GroupID, q asker) {
	if d.g.w.settings.Singly == 0 { // only then does the batch follow the lease
		return
	}
	for _, repo := range d.g.w.repos(int(d.g.id)) {
		key := laneKey{id, repo}
		if l := d.leases[key]; l != nil && l.session == q.session && !l.unsent && !d.granting[key] && l.batch.CanGrow() {
			d.grant(key, q)
			c := &d.grants[len(d.grants)-1].cmd
			c.Grows, c.After, c.MaxPackets, c.Cost, c.CostOf = l.token, l.batch.Last(), 2, 0, 0
		}
	}
}

// onGrown handles a committed command that has added packets to a lease. It delivers the packets to the worker,
// unless the lease is ending. The worker's deadline for the lease stays the same.
func (d *partitionLeader) onGrown(key laneKey, res *repository.GrantResult, q asker) {
	l := d.leases[key]
	switch {
	case d.g.leader != d || l == nil || l.token != res.Token:
	case l.batch.CanGrow():
		l.batch.Grow(res.Packets, 0)
		d.deliver(l, d.readGrant(key, res), q)
	default:
		l.batch.GrowUnwanted(res.Packets)
		l.releasing, d.releases = true, true
	}
}

// add extends the lease when a later delivery has the same lease token. It appends only the packets that are new.
func (h *heldLease) add(seqs []repository.Seq) {
	for _, seq := range seqs {
		if seq > h.items[len(h.items)-1] {
			h.items = append(slices.Clip(h.items), seq)
		}
	}
}

// checkGrowth checks a command that adds packets to a live lease. The added packets must directly follow the leased packets.
func (t *groupModel) checkGrowth(w *world, c *repository.Grant, r *repository.GrantResult) {
	repo := string(c.Repo)
	l := t.lane(c.Group, repo)
	var seqs []repository.Seq
	for _, p := range r.Packets {
		seqs = append(seqs, p.Seq)
		l.restartOutput(t.repos[repo].origin(p.Seq))
	}
	t.checkDelays(w, repo, seqs)
	held, want := slices.Concat(l.openItems(), seqs), t.undelivered(repo, l, r.Priority)
	switch {
	case l.token != r.Token:
		w.violate("lane %q of group %d: lease %d grew, while lease %d is live", repo, c.Group, r.Token, l.token)
	case len(seqs) == 0 || len(held) > len(want) || !slices.Equal(held, want[:len(held)]):
		w.violate("lane %q of group %d: lease %d grew to %v, %v is next", repo, c.Group, r.Token, held, want)
	}
	w.trace("%s of %d grew by %v as %d", repo, c.Group, seqs, r.Token)
	l.items = slices.Concat(l.items, seqs)
	w.acted[leaseGrown]++
}

// grow is checkGrowth for a managed run. The group must not have a limit, must not supersede packets (NewestBy), and must not be paused by a worker.
func (e *entryCheck) grow(c *repository.Grant, r *repository.GrantResult) {
	if cfg := e.consumers[c.Group]; isLimited(&cfg) || cfg.NewestBy != "" || e.timeMs < e.managed.groups[c.Group].heldUntilMs {
		e.w.violate("lane %q of group %d: lease %d grew despite a limit, a hold or newest only", c.Repo, c.Group, r.Token)
	}
	e.checkGrowth(e.w, c, r)
}
