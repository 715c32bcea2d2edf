package cluster

import (
	"testing"

	"github.com/waystation/waystation/storage"
)

// sized adds a group that counts n applied entries of 100 bytes, from index 6 on. The log does not hold them.
func (r *engineRig) sized(id storage.RaftGroupID, n int) *raftGroup {
	g := r.add(id)
	g.sizes = logSizes{markSpacing: 100}
	grow(g, n)
	return g
}

func grow(g *raftGroup, n int) {
	for range n {
		g.sizes.add(g.applied.Add(1), 100)
	}
}

func TestDueCuts(t *testing.T) {
	free := func(n int64) func(*engineRig) {
		return func(r *engineRig) { r.cfg.FreeBytes = func() (int64, bool) { return n, true } }
	}
	for name, c := range map[string]struct {
		a, b   int // entries of two groups
		change func(*engineRig)
		want   string // the last entry to cut, by group
	}{
		"at both limits":   {10, 6, nil, "map[]"},
		"one too long":     {11, 2, nil, "map[0:9]"},
		"far too long":     {15, 0, nil, "map[0:10]"},
		"total too large":  {10, 7, nil, "map[0:9 1:8]"},
		"held":             {10, 7, func(r *engineRig) { r.group(0).logPinned.Store(true) }, "map[1:8]"},
		"stopped":          {10, 7, func(r *engineRig) { r.group(0).fail(errInjected) }, "map[1:8]"},
		"disk full":        {11, 2, free(-1), "map[]"},
		"little room":      {11, 2, free(800), "map[0:7]"},
		"much room":        {11, 2, free(7500), "map[]"},
		"entries at limit": {5, 3, func(r *engineRig) { r.cfg.LogEntries = 8 }, "map[]"},
		"too many entries": {5, 4, func(r *engineRig) { r.cfg.LogEntries = 8 }, "map[0:7]"},
		"already cut":      {5, 4, func(r *engineRig) { r.cfg.LogEntries = 8; r.group(1).truncateTo.Store(6) }, "map[]"},
	} {
		withRig(t, func(r *engineRig) {
			r.cfg.GroupLogBytes, r.cfg.TotalLogBytes = 1000, 1600
			r.sized(0, c.a)
			r.sized(1, c.b)
			if c.change != nil {
				c.change(r)
			}
			got := map[storage.RaftGroupID]uint64{}
			for _, x := range r.truncator.oversizeTruncations() {
				got[x.group.id] = x.upTo
			}
			r.equal(name, got, c.want)
		})
	}
}

// The log is cut only after spill, flush and the check of the durable state have all succeeded.
func TestTruncationStopsAtAnError(t *testing.T) {
	for at, want := range map[string]string{
		"nowhere":    "[[spill 10 flush durable 10] 10 10 false]",
		"volatile":   "[[spill 10 flush durable 10] 0 0 false]",
		"spill 10":   "[[spill 10 flush] 0 0 true]",
		"flush":      "[[spill 10 flush fatal] 0 0 true]",
		"durable 10": "[[spill 10 flush durable 10] 0 0 true]",
	} {
		withRig(t, func(r *engineRig) {
			r.cfg.GroupLogBytes = 1000
			g := r.sized(0, 11)
			g.sm.(*tracedMachine).volatile = at == "volatile"
			r.failAt(at, errInjected)
			r.running.Go(r.applier.loop)
			r.truncator.runRound()
			r.equal(at, all(r.take(), g.truncateTo.Load(), g.inbox.in.truncateTo, r.Status(0).Err != nil), want)
			r.equal("asked for", g.sizes.requested, 10)
		})
	}
}

func TestSettledRounds(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.cfg.SettledLogBytes, r.truncator.nextSettledCheck = 1000, 1000
		g := r.sized(0, 0)
		r.running.Go(r.applier.loop)
		round := func(entries int, want ...string) {
			r.t.Helper()
			grow(g, entries)
			r.truncator.runRound()
			r.expect(want...)
		}
		round(9)
		round(1, "settled 10 true", "spill 10", "flush", "durable 10")
		round(7)
		r.ReclaimSpace()
		round(0, "settled 22 false", "spill 22", "flush", "durable 22")
		round(1)
		// If nothing is settled, only every second round flushes.
		g.sm.(*tracedMachine).settled = func() uint64 { return 0 }
		round(9, "settled 27 true", "spill 0")
		round(10, "settled 37 true", "spill 0", "flush")
		r.equal("truncations", r.metric("log_truncations_total"), 2)
		for spare, want := range map[int64]string{100: "[100 100]", 900: "[250 900]"} {
			r.cfg.SpareBytes = func() int64 { return spare }
			r.equal("room for copies", all(*r.truncator.cheapSpillBudget(false), *r.truncator.cheapSpillBudget(true)), want)
		}
	})
}

func TestLogKeptForOtherReplicas(t *testing.T) {
	withRig(t, func(r *engineRig) {
		r.cfg.HoldBytes, r.cfg.TotalLogBytes = 1000, 4000
		g := r.sized(0, 10)
		r.sized(1, 0)
		asked := func(upTo, floor int) {
			r.t.Helper()
			in := g.inbox.take()
			r.equal("truncation, floor", all(in.truncateTo, in.truncateFloor), all(upTo, floor))
		}
		g.truncateTo.Store(6)
		r.truncator.retryTruncations()
		asked(6, 0)
		grow(g, 1)
		r.truncator.truncate(g, 9)
		r.truncator.truncate(g, 8)
		asked(9, 11)
		g.logPinned.Store(true)
		r.truncator.truncate(g, 9)
		asked(0, 0)
		r.truncator.unpinLog(g)
		asked(6, 11)

		g.snapshotSends.Store(1)
		g.leaderTerm.Store(6)
		g.bytesAtSnapshot.Store(1100)
		for _, want := range []float64{0, 0, 0.5, 1} {
			grow(g, 5)
			r.equal("strain", all(r.LogHoldPressure(0), r.metric("log_hold_strain_ratio")), all(want, want))
			r.truncator.retryTruncations()
			asked(6, 0)
		}
		grow(g, 1)
		r.truncator.retryTruncations()
		asked(6, 27)
		r.equal("strain beyond the limit", r.LogHoldPressure(0), 1)
		g.leaderTerm.Store(0)
		r.equal("strain of a follower", r.LogHoldPressure(0), 0)
	})
}
