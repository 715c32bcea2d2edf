package server

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/memstore"
)

// Settled payloads leave the state although the disk has space, in paced parts.
func TestSettledSpillIsFreedInTheBackground(t *testing.T) {
	t.Parallel()
	f, c := startFixture(t), storage.DefaultStateConfig("state")
	c.FS, c.Logger = vfs.NewMem(), noLog()
	state, err := storage.OpenState(c)
	testkit.NoError(t, err)
	defer state.Close()
	lower, upper := repository.SpillRange(0)
	key, value := append(lower[:len(lower):len(lower)], 1), make([]byte, 2*mib)
	testkit.NoError(t, testkit.ErrorOf(rand.Read(value)))
	b := state.NewBatch()
	b.Set(key, value)
	testkit.NoError(t, errors.Join(b.Commit(), state.Flush()))
	b = state.NewBatch()
	b.Delete(key)
	testkit.NoError(t, b.Commit())

	paced := 0
	r := newSpillReclaimer(state, f.relay.Partitions, func() int64 { return -1 }, noLog())
	r.pace = func(bytes int) bool { paced += bytes; return true }
	n := &node{}
	n.reclaimer.Store(r)
	for _, quiet := range []bool{false, true} { // a busy node leaves small amounts to Pebble
		n.reclaimInBackground(quiet)
		<-r.wakeup
		testkit.NoError(t, r.reclaim(f.ctx, r.diskFull.Load()))
		used, err := state.EstimateDiskUsage(lower, upper)
		testkit.NoError(t, err)
		testkit.Equal(t, "freed, paced", []bool{used < mib, paced >= 2*mib}, []bool{quiet, quiet})
	}
}

func TestCompactionGivesWayUnlessTheDiskIsFull(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct {
		full  bool
		pace  func(*spillReclaimer, context.CancelFunc) bool
		steps int
		err   error
	}{
		"paced":          {false, func(*spillReclaimer, context.CancelFunc) bool { return true }, 3, nil},
		"full":           {true, nil, 0, nil},
		"full meanwhile": {false, func(r *spillReclaimer, _ context.CancelFunc) bool { r.trigger(); return true }, 1, nil},
		"engine stops":   {false, func(*spillReclaimer, context.CancelFunc) bool { return false }, 1, context.Canceled},
		"node stops":     {false, func(_ *spillReclaimer, cancel context.CancelFunc) bool { cancel(); return true }, 1, context.Canceled},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		r, steps := spilledPartitions(t, 2560), 0
		r.pace = func(bytes int) bool {
			steps++
			testkit.Equal(t, "size of a step is limited", bytes <= reclaimStepBytes, true)
			return x.pace(r, cancel)
		}
		err := r.reclaim(ctx, x.full)
		testkit.Equal(t, name+": error, steps", []any{err, steps}, []any{x.err, x.steps})
		cancel()
	}
}

// spilledPartitions returns a reclaimer for partitions whose spills have these sizes in KiB. No
// compaction shrinks them. The first partition retains 1,200 KiB.
func spilledPartitions(t *testing.T, sizes ...int) *spillReclaimer {
	c := storage.DefaultStateConfig("state")
	c.FS, c.Logger = vfs.NewMem(), noLog()
	state, err := storage.OpenState(c)
	testkit.NoError(t, err)
	t.Cleanup(func() { testkit.NoError(t, state.Close()) })
	for p, size := range sizes {
		lower, _ := repository.SpillRange(repository.PartitionID(p))
		value, b := make([]byte, size*kib), state.NewBatch()
		testkit.NoError(t, testkit.ErrorOf(rand.Read(value)))
		b.Set(append(lower, 1), value)
		testkit.NoError(t, errors.Join(b.Commit(), state.Flush()))
	}
	cfg := actors.DefaultConfig()
	cfg.Partitions = len(sizes)
	relay, err := actors.NewRelay(cfg, struct{ actors.Proposer }{}, storage.NewState(memstore.New(), noLog()), noLog(), prometheus.NewRegistry())
	testkit.NoError(t, err)
	t.Cleanup(func() { testkit.NoError(t, relay.Stop(context.Background())) })
	testkit.NoError(t, testkit.ErrorOf(relay.Partitions()[0].Apply(publishing(t, 1, make([]string, 200)...))))
	r := newSpillReclaimer(state, relay.Partitions, func() int64 { return -1 }, noLog())
	r.quiet.Store(true)
	return r
}

func TestEverySpillThatIsMostlySettledIsCompacted(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct {
		sizes        []int
		free, before int64 // KiB that are free, and that the first partition retained at the previous check
		compacted    []repository.PartitionID
	}{
		"all":                     {[]int{2500, 1100, 1100}, 1 << 20, 0, []repository.PartitionID{0, 1, 2}},
		"mostly needed, or small": {[]int{2300, 1000, 1100}, 1 << 20, 0, []repository.PartitionID{2}},
		"shrinks":                 {[]int{2500}, 1 << 20, 2500, nil},
		"shrinks by too little":   {[]int{2500}, 1 << 20, 2000, []repository.PartitionID{0}},
		"room for a second copy":  {[]int{1, 1100}, 400, 0, []repository.PartitionID{1}}, // the retained packets are in the log
		"no room":                 {[]int{2500}, 2000, 0, nil},
	} {
		r := spilledPartitions(t, x.sizes...)
		r.free, r.retained[0] = func() int64 { return x.free * kib }, x.before*kib
		testkit.NoError(t, r.reclaim(t.Context(), false))
		testkit.Equal(t, name, slices.Sorted(maps.Keys(r.deadLetters)), x.compacted)
		for _, p := range x.compacted {
			left := int64(x.sizes[p])*kib - r.retained[p]
			testkit.Equal(t, name+": KiB of dead letters, paused", []any{(r.deadLetters[p].bytes - left) / (10 * kib), r.pauses[p].until.After(time.Now())}, []any{int64(0), true})
		}
	}
}
