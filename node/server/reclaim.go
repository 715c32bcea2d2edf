package server

import (
	"context"
	"log/slog"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/storage"
)

const (
	// minReclaimBytes is the smallest expected gain for which a partition's spill is compacted.
	minReclaimBytes = 1 << 20
	// reclaimPause is how long a partition is skipped after a compaction failed or freed less than
	// expected. The estimate can be too high because it does not count the dead letters in the
	// spill.
	reclaimPause = 10 * time.Minute
)

// spillReclaimer frees the space of settled payloads in the state. Pebble does that by itself as
// more data is written, but on a full disk nothing may be written.
type spillReclaimer struct {
	state       *storage.State
	partitions  []*actors.Partition
	free        func() int64 // bytes on disk
	logger      *slog.Logger
	wakeup      chan struct{}
	pausedUntil map[repository.PartitionID]time.Time
}

func newSpillReclaimer(state *storage.State, partitions []*actors.Partition, free func() int64, logger *slog.Logger) *spillReclaimer {
	return &spillReclaimer{
		state: state, partitions: partitions, free: free, logger: logger,
		wakeup: make(chan struct{}, 1), pausedUntil: map[repository.PartitionID]time.Time{},
	}
}

// spillUsage is the bytes that a partition's spill occupies, and an upper bound on the bytes that
// are still needed.
type spillUsage struct {
	partition repository.PartitionID
	used      int64
	needed    int64
}

// reclaimable returns the bytes that a compaction should free.
func (s *spillUsage) reclaimable() int64 { return s.used - s.needed }

// trigger requests a check of all partitions. It does not block.
func (r *spillReclaimer) trigger() {
	select {
	case r.wakeup <- struct{}{}:
	default:
	}
}

// watch runs reclaim after each trigger, until ctx ends.
func (r *spillReclaimer) watch(ctx context.Context) {
	for {
		select {
		case <-r.wakeup:
		case <-ctx.Done():
			return
		}
		if err := r.reclaim(ctx); err != nil && ctx.Err() == nil {
			r.logger.Warn("cannot reclaim disk space from the state", slog.Any("error", err))
		}
	}
}

// reclaim compacts the spills that appear to be mostly settled. A compaction also rewrites the
// other tables that overlap them, so it runs only if there is space for a second copy of all the
// state's live data.
func (r *spillReclaimer) reclaim(ctx context.Context) error {
	needed := r.state.DiskBytes()
	var candidates []spillUsage
	for _, p := range r.partitions {
		s, err := r.measure(p)
		if err != nil {
			return err
		}
		needed -= max(s.reclaimable(), 0)
		if s.reclaimable() >= max(s.needed, minReclaimBytes) && time.Now().After(r.pausedUntil[s.partition]) {
			candidates = append(candidates, s)
		}
	}
	if needed > r.free()/2 {
		return nil
	}
	for _, s := range candidates {
		lower, upper := repository.SpillRange(s.partition)
		err := r.state.Compact(ctx, lower, upper)
		var after int64
		if err == nil {
			after, err = r.state.EstimateDiskUsage(lower, upper)
		}
		if err != nil || after > s.needed+s.reclaimable()/2 {
			r.pausedUntil[s.partition] = time.Now().Add(reclaimPause)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *spillReclaimer) measure(p *actors.Partition) (s spillUsage, err error) {
	s.partition = p.ID()
	lower, upper := repository.SpillRange(s.partition)
	if s.used, err = r.state.EstimateDiskUsage(lower, upper); err != nil {
		return s, err
	}
	err = p.View(func(m *repository.Machine) error {
		_, bytes := m.Retained()
		s.needed = int64(bytes)
		return nil
	})
	return s, err
}
