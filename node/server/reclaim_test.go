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
	must(t, r.reclaim(f.ctx))
	equal(t, "compactions without room", len(r.pausedUntil), 0)
	free = 2 * (state.DiskBytes() - mib) // enough only because the spills are not needed
	must(t, r.reclaim(f.ctx))
	until := r.pausedUntil[0]
	equal(t, "paused partitions, pause lasts", []any{len(r.pausedUntil), until.After(time.Now())}, []any{1, true})
	free = math.MaxInt64
	must(t, r.reclaim(f.ctx))
	equal(t, "end of the pause", r.pausedUntil[0], until)
	r.pausedUntil[0] = time.Now().Add(-time.Second)
	must(t, r.reclaim(f.ctx))
	equal(t, "compacted again after the pause", r.pausedUntil[0].After(time.Now()), true)
}
