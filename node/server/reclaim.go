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
	// minReclaimBytes is how many bytes a compaction of one partition's spill should give back.
	minReclaimBytes = 1 << 20
	// reclaimPause is for how long a partition is left alone whose compaction failed, or gave back less
	// than it seemed: dead letters lie in the spill too, and are not counted.
	reclaimPause = 10 * time.Minute
)

// spillReclaimer gives back what payloads take in the state though workers have settled them. The store
// does so by itself as more is written after them; on a disk without room nothing may be.
type spillReclaimer struct {
	state       *storage.State
	partitions  []*actors.Partition
	free        func() int64 // bytes on disk
	logger      *slog.Logger
	wakeup      chan struct{}
	pausedUntil map[repository.PartitionID]time.Time // until when
}

func newSpillReclaimer(state *storage.State, partitions []*actors.Partition, free func() int64, logger *slog.Logger) *spillReclaimer {
	return &spillReclaimer{
		state: state, partitions: partitions, free: free, logger: logger,
		wakeup: make(chan struct{}, 1), pausedUntil: map[repository.PartitionID]time.Time{},
	}
}

// spillUsage is what a partition's payloads take in the state, and at most still need there, in bytes.
type spillUsage struct {
	partition repository.PartitionID
	used      int64
	needed    int64
}

// reclaimable is what a compaction should give back.
func (s *spillUsage) reclaimable() int64 { return s.used - s.needed }

// trigger asks for a look at all partitions. It does not block.
func (r *spillReclaimer) trigger() {
	select {
	case r.wakeup <- struct{}{}:
	default:
	}
}

// watch does what it is asked for until ctx ends.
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

// reclaim compacts the spills that seem to be settled for the most part. Tables of others lie between
// them: there must be room for a second copy of all that the state needs.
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
			after, err = r.state.Usage(lower, upper)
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
	if s.used, err = r.state.Usage(lower, upper); err != nil {
		return s, err
	}
	err = p.View(func(m *repository.Machine) error {
		_, bytes := m.Retained()
		s.needed = int64(bytes)
		return nil
	})
	return s, err
}
