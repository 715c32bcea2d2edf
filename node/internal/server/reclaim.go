package server

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/space"
)

const (
	// minReclaimBytes is the smallest expected gain for which a partition's spill is compacted.
	// minBusyReclaimBytes replaces it while the node has both writes and disk space: Pebble then frees
	// small amounts by itself, and more cheaply.
	minReclaimBytes     = 1 << 20
	minBusyReclaimBytes = 64 << 20
	// reclaimPartBytes is about the size of one compaction, and reclaimStepBytes of one wait before it.
	reclaimPartBytes = 16 << 20
	reclaimStepBytes = 1 << 20
	// reclaimPause is how long a partition is skipped after a compaction failed or freed less than
	// expected. The estimate can be too high because the size of the dead letters in the spill is
	// unknown.
	reclaimPause = 10 * time.Minute
	// fullReclaimPause replaces it below the disk reserve.
	fullReclaimPause = time.Minute
	// forgottenBytes estimates the disk space that one unordered packet's deleted records still occupy until a compaction.
	forgottenBytes = 400
)

// spillReclaimer compacts the Pebble database to free the space of deleted payloads, unordered packets and values. Pebble itself
// frees such space only when more data is written, but there may be no more writes after a backlog or on a full disk.
type spillReclaimer struct {
	state      *storage.State
	partitions func() []*actors.Partition
	free       func() int64 // bytes on disk; -1: unknown
	// pace blocks until background work may use that many bytes of the disk's time. It returns false
	// if the node stops.
	pace func(bytes int) bool
	// room returns how many bytes may be written now, on a disk that has no space for a copy of the state.
	room   func() int64
	logger *slog.Logger
	wakeup chan struct{}

	diskFull atomic.Bool // the next check is for a full disk
	quiet    atomic.Bool // the node hardly writes

	pauses      map[repository.PartitionID]compactionPause
	valuePauses map[string]compactionPause       // by the lower bound of a valueRange
	retained    map[repository.PartitionID]int64 // bytes, at the previous check
	deadLetters map[repository.PartitionID]deadLetterUsage
	forgotten   map[repository.PartitionID]uint64 // the value that View.Forgotten had at the last compaction
}

// compactionPause delays a partition's next compaction after one has freed too little. The pause ends early if the partition's live
// data shrinks by half.
type compactionPause struct {
	until  time.Time
	needed int64 // bytes
}

func pauseFor(diskFull bool, needed int64) compactionPause {
	if diskFull {
		return compactionPause{time.Now().Add(fullReclaimPause), needed}
	}
	return compactionPause{time.Now().Add(reclaimPause), needed}
}

func (p compactionPause) isOver(needed int64) bool {
	return needed < p.needed/2 || time.Now().After(p.until)
}

// deadLetterUsage is the space that a compaction left beyond the retained packets, and the number of
// dead letters at that time.
type deadLetterUsage struct {
	count uint64
	bytes int64
}

// bytesOf estimates the space of count dead letters. It assumes that additional ones take none.
func (d deadLetterUsage) bytesOf(count uint64) int64 {
	if d.count == 0 {
		return 0
	}
	return int64(float64(d.bytes) * float64(min(count, d.count)) / float64(d.count))
}

func newSpillReclaimer(state *storage.State, partitions func() []*actors.Partition, free func() int64, logger *slog.Logger) *spillReclaimer {
	return &spillReclaimer{
		state: state, partitions: partitions, free: free, pace: func(int) bool { return true }, logger: logger,
		wakeup: make(chan struct{}, 1), pauses: map[repository.PartitionID]compactionPause{},
		retained: map[repository.PartitionID]int64{}, deadLetters: map[repository.PartitionID]deadLetterUsage{},
		forgotten: map[repository.PartitionID]uint64{}, valuePauses: map[string]compactionPause{},
	}
}

// spillUsage describes a partition's spill.
type spillUsage struct {
	partition   repository.PartitionID
	used        int64 // bytes on disk
	retained    int64 // bytes of the retained packets, including those in the log
	deadLetters uint64
	needed      int64 // an estimate of the bytes that a compaction would leave
}

// reclaimable returns the bytes that a compaction should free.
func (s *spillUsage) reclaimable() int64 { return s.used - s.needed }

// trigger requests a check of all partitions for a full disk. It does not block.
func (r *spillReclaimer) trigger() {
	r.diskFull.Store(true)
	cadence.Wake(r.wakeup)
}

// reclaimInBackground requests a check of all partitions that gives way to other work. It does not
// block.
func (n *node) reclaimInBackground(quiet bool) {
	if r := n.reclaimer.Load(); r != nil {
		r.quiet.Store(quiet)
		cadence.Wake(r.wakeup)
	}
}

// watch runs reclaim after each request, until ctx ends.
func (r *spillReclaimer) watch(ctx context.Context) {
	for cadence.Receive(ctx, r.wakeup) {
		if err := r.reclaim(ctx, r.diskFull.Swap(false)); err != nil && ctx.Err() == nil {
			r.logger.Warn("cannot reclaim disk space from the state", slog.Any("error", err))
		}
	}
}

// reclaim compacts the spills that appear to be mostly settled. A compaction also rewrites the
// other tables that overlap them, so it runs only if there is space for a second copy of all the
// state's live data. Without that space, a full disk is freed a few tables at a time, as for an erase.
// Unless the disk is full, it skips partitions whose backlog is shrinking fast:
// it would rewrite payloads that are about to be settled.
func (r *spillReclaimer) reclaim(ctx context.Context, diskFull bool) error {
	minGain := int64(minBusyReclaimBytes)
	if diskFull || r.quiet.Load() {
		minGain = minReclaimBytes
	}
	needed := r.state.DiskBytes()
	if needed < minGain {
		return nil
	}
	var candidates []spillUsage
	partitions := r.partitions()
	for _, p := range partitions {
		s, err := r.measure(p)
		if err != nil {
			return err
		}
		needed -= max(s.reclaimable(), 0)
		before := r.retained[s.partition]
		r.retained[s.partition] = s.retained
		shrinking := before-s.retained > max(before/8, minGain) && s.retained > 0
		worthIt := s.reclaimable() >= max(s.needed, minGain) || diskFull && s.reclaimable() >= max(s.needed/4, minGain)
		if worthIt && (diskFull || !shrinking) && r.pauses[s.partition].isOver(s.needed) {
			candidates = append(candidates, s)
		}
	}
	values, err := r.reclaimableValues(partitions, minGain, diskFull)
	if err != nil {
		return err
	}
	for _, v := range values {
		needed -= v.gain
	}
	copyFits := needed <= space.Room(space.CompactState, r.free(), 0)
	for i := 0; i < len(values) && (copyFits || diskFull); i++ {
		if err := r.reclaimValues(ctx, &values[i], diskFull, copyFits); err != nil {
			return err
		}
	}
	for i := 0; i < len(candidates) && (copyFits || diskFull); i++ {
		if err := r.reclaimSpill(ctx, &candidates[i], diskFull, copyFits); err != nil {
			return err
		}
	}
	for i := 0; i < len(partitions) && copyFits && minGain == minReclaimBytes; i++ { // skipped on a busy node, where Pebble's own compactions free the space
		if err := r.reclaimForgotten(ctx, partitions[i], diskFull); err != nil {
			return err
		}
	}
	return nil
}

// reclaimForgotten compacts a partition if deleted unordered packets occupy an estimated eighth or more of its space. The real fraction is
// higher, because tombstones and copies in several Pebble levels take additional space.
func (r *spillReclaimer) reclaimForgotten(ctx context.Context, p *actors.Partition, diskFull bool) error {
	n := repository.Read(p, (*repository.View).Forgotten)
	if n < r.forgotten[p.ID()] { // the count decreases when a snapshot replaces the state
		r.forgotten[p.ID()] = 0
	}
	gain := int64(n-r.forgotten[p.ID()]) * forgottenBytes
	if gain < minReclaimBytes {
		return nil
	}
	lower, upper := repository.KeyRange(p.ID())
	used, err := r.state.EstimateDiskUsage(lower, upper)
	if err != nil || gain < used/8 {
		return err
	}
	r.forgotten[p.ID()] = n
	return r.compact(ctx, lower, upper, diskFull)
}

func (r *spillReclaimer) measure(p *actors.Partition) (s spillUsage, err error) {
	s.partition = p.ID()
	lower, upper := repository.SpillRange(s.partition)
	if s.used, err = r.state.EstimateDiskUsage(lower, upper); err != nil {
		return s, err
	}
	err = p.View(func(m *repository.View) error {
		_, bytes := m.Retained()
		s.retained, s.deadLetters = int64(bytes), m.DeadLetterTotal()
		return nil
	})
	s.needed = s.retained + r.deadLetters[s.partition].bytesOf(s.deadLetters)
	return s, err
}

// reclaimSpill compacts one partition's spill and records the result.
func (r *spillReclaimer) reclaimSpill(ctx context.Context, s *spillUsage, diskFull, copyFits bool) error {
	lower, upper := repository.SpillRange(s.partition)
	after, err := r.shrink(ctx, lower, upper, diskFull, copyFits)
	if err == nil {
		r.deadLetters[s.partition] = deadLetterUsage{s.deadLetters, max(after-s.retained, 0)}
	}
	if err != nil || after > s.needed+s.reclaimable()/2 {
		r.pauses[s.partition] = pauseFor(diskFull, s.retained+r.deadLetters[s.partition].bytesOf(s.deadLetters))
	}
	return err
}

// shrink frees the deleted records of a key range, and returns the bytes that are left.
func (r *spillReclaimer) shrink(ctx context.Context, lower, upper []byte, diskFull, copyFits bool) (left int64, err error) {
	if copyFits {
		err = r.compact(ctx, lower, upper, diskFull)
	} else {
		_, err = r.state.Scrub(ctx, lower, upper, roomPacer(r.room))
	}
	if err != nil {
		return 0, err
	}
	return r.state.EstimateDiskUsage(lower, upper)
}

// compact compacts a key range in parts, which are paced unless the disk is full.
func (r *spillReclaimer) compact(ctx context.Context, lower, upper []byte, diskFull bool) error {
	parts, err := r.state.SplitRange(lower, upper, reclaimPartBytes)
	if err != nil {
		return err
	}
	for _, part := range parts {
		for left := part.Bytes; left > 0 && !diskFull && !r.diskFull.Load(); left -= reclaimStepBytes {
			if !r.pace(int(min(left, reclaimStepBytes))) || ctx.Err() != nil {
				return context.Canceled
			}
		}
		if err := r.state.Compact(ctx, part.Lower, part.Upper); err != nil {
			return err
		}
	}
	return nil
}

// roomPacer is a storage.ScrubPacer that never waits. Its function returns how many bytes may be written.
type roomPacer func() int64

func (p roomPacer) HasRoom(bytes int64) bool { return p() >= bytes }

func (p roomPacer) BeforeCopy(bytes int) bool { return p.HasRoom(int64(bytes)) }

func (roomPacer) AfterRemoval(int64, time.Duration) bool { return true }
