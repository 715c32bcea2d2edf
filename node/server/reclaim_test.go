package server

import (
	"crypto/rand"
	"errors"
	"math"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

func TestSpillIsCompactedWhenWorthItAndThereIsRoom(t *testing.T) {
	t.Parallel()
	f, c := newFixture(t, Hooks{}), storage.DefaultStateConfig("state")
	c.FS, c.Logger = vfs.NewMem(), noLog()
	state, err := storage.OpenState(c)
	must(t, err)
	defer state.Close()
	for p, size := range []int{2 * mib, mib / 2} { // like dead letters: not retained, and not freed by a compaction
		lower, _ := repository.SpillRange(repository.PartitionID(p))
		value, b := make([]byte, size), state.NewBatch()
		must(t, errorOf(rand.Read(value)))
		b.Set(append(lower, 1), value)
		must(t, errors.Join(b.Commit(), state.Flush()))
	}
	free := int64(-64 * mib)
	r := newSpillReclaimer(state, f.relay.Partitions(), func() int64 { return free }, noLog())
	must(t, r.reclaim(f.ctx, true))
	equal(t, "compactions without room", len(r.pausedUntil), 0)
	free = 2 * (state.DiskBytes() - mib) // enough only because the spills are not needed
	must(t, r.reclaim(f.ctx, true))
	until := r.pausedUntil[0]
	equal(t, "paused partitions, pause lasts", []any{len(r.pausedUntil), until.After(time.Now())}, []any{1, true})
	free = math.MaxInt64
	must(t, r.reclaim(f.ctx, true))
	equal(t, "end of the pause", r.pausedUntil[0], until)
	r.pausedUntil[0] = time.Now().Add(-time.Second)
	must(t, r.reclaim(f.ctx, true))
	equal(t, "compacted again after the pause", r.pausedUntil[0].After(time.Now()), true)
}

// Settled payloads leave the state although the disk has space, in paced parts.
func TestSettledSpillIsFreedInTheBackground(t *testing.T) {
	t.Parallel()
	f, c := newFixture(t, Hooks{}), storage.DefaultStateConfig("state")
	c.FS, c.Logger = vfs.NewMem(), noLog()
	state, err := storage.OpenState(c)
	must(t, err)
	defer state.Close()
	lower, upper := repository.SpillRange(0)
	key, value := append(lower[:len(lower):len(lower)], 1), make([]byte, 2*mib)
	must(t, errorOf(rand.Read(value)))
	b := state.NewBatch()
	b.Set(key, value)
	must(t, errors.Join(b.Commit(), state.Flush()))
	b = state.NewBatch()
	b.Delete(key)
	must(t, b.Commit())

	paced := 0
	r := newSpillReclaimer(state, f.relay.Partitions(), func() int64 { return -1 }, noLog())
	r.pace = func(bytes int) bool { paced += bytes; return true }
	n := &node{}
	n.reclaimer.Store(r)
	for _, quiet := range []bool{false, true} { // a busy node leaves small amounts to Pebble
		n.reclaimInBackground(quiet)
		<-r.wakeup
		must(t, r.reclaim(f.ctx, r.diskFull.Load()))
		used, err := state.EstimateDiskUsage(lower, upper)
		must(t, err)
		equal(t, "freed, paced", []bool{used < mib, paced >= 2*mib}, []bool{quiet, quiet})
	}
}

func TestSpaceOfDeadLettersIsEstimated(t *testing.T) {
	t.Parallel()
	d := deadLetterUsage{count: 10, bytes: 1000}
	equal(t, "bytes", []int64{d.bytesOf(0), d.bytesOf(5), d.bytesOf(20), deadLetterUsage{bytes: 1000}.bytesOf(5)}, []int64{0, 500, 1000, 0})
}
