package cluster

import (
	"log/slog"
	"strings"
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
		return func(r *engineRig) { r.cfg.Room = AboveReserve(func() int64 { return n }) }
	}
	for name, c := range map[string]struct {
		a, b   int // entries of two groups
		change func(*engineRig)
		want   string // the last entry to cut, by group
	}{
		"at both limits":       {10, 6, nil, "map[]"},
		"one too long":         {11, 2, nil, "map[0:9]"},
		"far too long":         {15, 0, nil, "map[0:10]"},
		"total too large":      {10, 7, nil, "map[0:9 1:8]"},
		"held":                 {10, 7, func(r *engineRig) { r.group(0).logPinned.Store(true) }, "map[1:8]"},
		"stopped":              {10, 7, func(r *engineRig) { r.group(0).fail(errInjected) }, "map[1:8]"},
		"disk full":            {11, 2, free(-1), "map[]"},
		"little room":          {11, 2, free(800), "map[0:7]"},
		"much room":            {11, 2, free(7500), "map[]"},
		"entries at limit":     {5, 3, func(r *engineRig) { r.cfg.LogEntries = 8 }, "map[]"},
		"one has most entries": {6, 1, func(r *engineRig) { r.cfg.LogEntries = 8 }, "map[]"},
		"both limits exceeded": {20, 11, func(r *engineRig) { r.cfg.TotalLogBytes = 3000 }, "map[0:15 1:10]"},
		"too many entries":     {5, 4, func(r *engineRig) { r.cfg.LogEntries = 8 }, "map[0:7]"},
		"already cut":          {5, 4, func(r *engineRig) { r.cfg.LogEntries = 8; r.group(1).truncateTo.Store(6) }, "map[]"},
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
			r.running.Go(r.spiller.loop)
			more := r.truncator.runRound()
			r.equal(at+": another round", more, at != "spill 10" && at != "flush")
			r.equal(at, all(r.take(), g.truncateTo.Load(), g.inbox.in.truncateTo, r.Status(0).Err != nil), want)
			r.equal("asked for", g.sizes.requested, 10)
		})
	}
}

func TestReplicaThatIsRemovedDuringARoundIsNoError(t *testing.T) {
	withRig(t, func(r *engineRig) {
		log := r.logAt(slog.LevelError)
		g := r.sized(0, 5)
		g.sm.(*tracedMachine).volatile = true
		r.on("flush", func() error { g.fail(ErrRemoved); return nil })
		r.running.Go(r.spiller.loop)
		r.truncator.runTruncations([]truncation{{group: g, upTo: 6}}, nil)
		r.equal("logged", log(), "")
	})
}

func TestRoundContinuesAfterOneGroupFails(t *testing.T) {
	withRig(t, func(r *engineRig) {
		log := r.logAt(slog.LevelError)
		panics, volatile, sound := r.sized(0, 5), r.sized(1, 5), r.sized(2, 5)
		r.on("durable 6", func() error { panic("broken") })
		volatile.sm.(*tracedMachine).volatile = true
		r.truncator.timed.armed.Store(false)
		r.running.Go(r.spiller.loop)
		r.equal("a round", r.truncator.runTruncations([]truncation{{group: panics, upTo: 6}, {group: volatile, upTo: 7}, {group: sound, upTo: 8, settledOnly: true}}, nil), true)
		r.equal("truncated", all(panics.truncateTo.Load(), volatile.truncateTo.Load(), sound.truncateTo.Load()), all(0, 0, 8))
		r.equal("stopped", all(r.Status(0).Err != nil, r.Status(1).Err), all(true, nil))
		r.equal("logged", strings.HasSuffix(log(), `level=ERROR msg="log not truncated: a flushed state is not durable" group=1 index=7`), true)
		r.equal("timed check, requested for settled entries", all(r.truncator.timed.armed.Load(), sound.sizes.requested), all(true, 0))
	})
}
