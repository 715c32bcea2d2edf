package storage

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/waystation/waystation/internal/cadence"
)

// A compaction of a range is not enough to remove a deleted value from Pebble's files (2.1.7):
//
//   - A flush or compaction keeps the value beside its tombstone while an older snapshot is open.
//   - A manual compaction moves a table down unchanged if nothing lies below it, and never starts at
//     the lowest level. So a table with both the value and its tombstone stays.
//   - Install only hides its range. The file stays whole, behind the virtual tables of the
//     neighbouring ranges.
//   - Iterators and range snapshots keep replaced files, and the deletion itself is asynchronous.
//
// So a scrub waits for older snapshots, and then compacts a marker through all levels that overlaps
// every table of the range. The marker deletes range keys, which the state does not use. The scrub
// does the same for all virtual tables, and finally waits for the replaced files. Value separation
// is off, so there are no blob files.

const (
	// scrubPartBytes is about the size of one compaction on a disk with room, and scrubStepBytes of one wait before it.
	scrubPartBytes = 32 << 20
	scrubStepBytes = 1 << 20
	// scrubPollInterval is the time between two checks for open snapshots or replaced files.
	scrubPollInterval = 20 * time.Millisecond
	// maxScrubCompactions limits the compactions of one part. Each reaches at least one more level.
	maxScrubCompactions = 2 * (lowestLevel + 1)
)

var errScrubUnfinished = errors.New("old tables have not reached the lowest level")

// ReplacedFiles are the files that State.Scrub has replaced. They are deleted when their last
// reader is closed.
type ReplacedFiles struct {
	wait func(context.Context) error // nil if no file was replaced; it is a function so that this struct has no Pebble types (see FaultRecorder)
}

// Scrub rewrites the tables that may hold values in [lower, upper) which were deleted, overwritten
// or replaced by Install before the call. The values are gone once the result's Wait has returned
// nil. Commits continue meanwhile. Scrub returns ErrNoRoom if the pacer has no room for a step.
// After an error or a crash the state is intact, and Scrub must be called again.
func (s *State) Scrub(ctx context.Context, lower, upper []byte, p ScrubPacer) (ReplacedFiles, error) {
	kv, ok := s.kv.(*pebbleKV)
	if !ok {
		return ReplacedFiles{}, nil
	}
	if !p.HasRoom(scrubStepBytes) {
		return ReplacedFiles{}, fmt.Errorf("scrub state: %w", ErrNoRoom)
	}
	if err := s.Flush(); err != nil {
		return ReplacedFiles{}, err
	}
	names, err := kv.scrub(ctx, lower, upper, p)
	if err != nil {
		return ReplacedFiles{}, fmt.Errorf("scrub state: %w", err)
	}
	return ReplacedFiles{func(ctx context.Context) error { return kv.waitUntilDeleted(ctx, names) }}, nil
}

// Wait blocks until the files are durably deleted, or ctx ends. It fails if the disk refuses a deletion.
func (f ReplacedFiles) Wait(ctx context.Context) error {
	if f.wait == nil {
		return nil
	}
	return f.wait(ctx)
}

func (p *pebbleKV) waitUntilDeleted(ctx context.Context, tables []string) error {
	err := pollUntil(ctx, func() (bool, error) {
		if err := p.retryDeletions(); err != nil {
			return false, err
		}
		left, err := p.unlistedTables()
		return !slices.ContainsFunc(left, func(name string) bool { return slices.Contains(tables, name) }), err
	})
	if err == nil {
		err = p.faults.FaultOr(SyncDirOn(p.readFS, p.dir))
	}
	if err != nil {
		return fmt.Errorf("wait for replaced tables: %w", err)
	}
	return nil
}

// retryDeletions deletes the obsolete table files that Pebble could not delete.
func (p *pebbleKV) retryDeletions() error {
	for key := range p.faults.undeleted.Range {
		path, _ := key.(string)
		if err := p.readFS.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		p.faults.undeleted.Delete(key)
	}
	return nil
}

// WaitForStage blocks until the group has no stage on disk, sealed or not, or ctx ends.
func (s *State) WaitForStage(ctx context.Context, g RaftGroupID) error {
	kv, ok := s.kv.(*pebbleKV)
	if !ok {
		return nil
	}
	return pollUntil(ctx, func() (bool, error) {
		_, err := kv.stages.fs.Stat(kv.stages.groupDir(g))
		if errors.Is(err, os.ErrNotExist) {
			return true, nil
		}
		return false, err
	})
}

func (p *pebbleKV) scrub(ctx context.Context, lower, upper []byte, pacer ScrubPacer) (replaced []string, err error) {
	if err := p.waitForSnapshots(ctx); err != nil {
		return nil, err
	}
	partBytes := int64(scrubPartBytes)
	for partBytes > scrubStepBytes && !pacer.HasRoom(4*partBytes) { // a compaction also rewrites the neighbours of a part
		partBytes /= 2
	}
	parts, err := p.split(lower, upper, partBytes)
	if err != nil {
		return nil, err
	}
	if err := p.rewriteParts(ctx, parts, pacer); err != nil {
		return nil, err
	}
	// Listed last, because an Install may have cut a table of the range meanwhile.
	files, err := p.virtualFiles()
	if err != nil {
		return nil, err
	}
	if err := p.rewriteParts(ctx, slices.Concat(files...), pacer); err != nil {
		return nil, err
	}
	return p.unlistedTables()
}

// waitForSnapshots blocks until the snapshots that are open now keep no values in new tables. A
// range snapshot stops doing so with the next flush.
func (p *pebbleKV) waitForSnapshots(ctx context.Context) error {
	now, err := p.nextSeqNum()
	if err != nil {
		return err
	}
	if err := p.Flush(); err != nil {
		return err
	}
	return pollUntil(ctx, func() (bool, error) {
		open := p.db.Metrics().Snapshots
		return open.Count == 0 || uint64(open.EarliestSeqNum) > now, p.faults.Get()
	})
}

// virtualFiles returns a part for each virtual table, grouped by the file that holds the table. The part has only the table's first key,
// which makes a compaction rewrite the whole table. A marker across the table would be cut into one file for each
// StateConfig.NextBoundary, even where there are no records.
func (p *pebbleKV) virtualFiles() (files [][]RangePart, err error) {
	levels, err := p.db.SSTables()
	places := map[string]int{}
	for _, t := range slices.Concat(levels...) {
		if !t.Virtual {
			continue
		}
		at, known := places[tableFileName(&t)]
		if !known {
			at, files = len(files), append(files, nil)
			places[tableFileName(&t)] = at
		}
		files[at] = append(files[at], RangePart{Lower: bytes.Clone(t.Smallest.UserKey), Upper: keyAfter(t.Smallest.UserKey), Bytes: int64(t.Size)})
	}
	return files, p.readErr(nil, err)
}

func keyAfter(key []byte) []byte { return append(bytes.Clone(key), 0) }

func (p *pebbleKV) rewriteParts(ctx context.Context, parts []RangePart, pacer ScrubPacer) error {
	for _, part := range parts {
		for left := part.Bytes; left > 0; left -= scrubStepBytes {
			if !pacer.BeforeCopy(int(min(left, scrubStepBytes))) {
				return cmp.Or(ctx.Err(), ErrNoRoom)
			}
		}
		if err := p.rewrite(ctx, part.Lower, part.Upper, pacer); err != nil {
			return err
		}
	}
	return nil
}

// rewrite merges all present tables of a range into new tables of the lowest level.
func (p *pebbleKV) rewrite(ctx context.Context, lower, upper []byte, pacer ScrubPacer) error {
	before, err := p.surveyRange(lower, upper)
	if err != nil || before.compactionBytes == 0 {
		return err
	}
	if !pacer.HasRoom(before.compactionBytes) {
		return ErrNoRoom
	}
	marker, err := p.writeMarker(lower, upper)
	if err != nil {
		return err
	}
	// A manual compaction ends one level below the lowest one that had a table when it began.
	for range maxScrubCompactions {
		if err := p.compact(ctx, lower, upper); err != nil {
			return err
		}
		after, err := p.surveyRange(lower, upper)
		if err != nil || before.inLowestLevel && after.inLowestLevel || after.oldestAbove > marker {
			return err
		}
		before = after
	}
	return errScrubUnfinished
}

// writeMarker commits a record that spans a range and changes nothing. It returns the record's
// sequence number.
func (p *pebbleKV) writeMarker(lower, upper []byte) (pebble.SeqNum, error) {
	b := p.db.NewBatch()
	defer func() { _ = b.Close() }()
	err := b.RangeKeyDelete(lower, upper, nil)
	if err == nil {
		err = p.db.Apply(b, pebble.NoSync)
	}
	if err != nil {
		return 0, p.faults.FaultOr(err)
	}
	return b.SeqNum(), p.faults.Get()
}

// rangeSurvey describes the tables that overlap a range.
type rangeSurvey struct {
	inLowestLevel bool
	oldestAbove   pebble.SeqNum // the lowest sequence number in the other levels
	// compactionBytes estimates what a compaction of the range reads: in each level, the tables that
	// overlap the range or those of its tables that come down from above.
	compactionBytes int64
}

func (p *pebbleKV) surveyRange(lower, upper []byte) (rangeSurvey, error) {
	s := rangeSurvey{oldestAbove: ^pebble.SeqNum(0)}
	levels, err := p.db.SSTables()
	if err != nil {
		return s, p.readErr(lower, err)
	}
	above := RangePart{Lower: lower, Upper: upper}
	for level, tables := range levels {
		span := RangePart{Lower: lower, Upper: upper}
		for i := range tables {
			t := &tables[i]
			if tableOverlaps(t, above.Lower, above.Upper) {
				s.compactionBytes += int64(t.Size)
			}
			if !tableOverlaps(t, lower, upper) {
				continue
			}
			span.Lower = slices.MinFunc([][]byte{span.Lower, t.Smallest.UserKey}, bytes.Compare)
			span.Upper = slices.MaxFunc([][]byte{span.Upper, keyAfter(t.Largest.UserKey)}, bytes.Compare)
			if level == lowestLevel {
				s.inLowestLevel = true
			} else {
				s.oldestAbove = min(s.oldestAbove, t.SmallestSeqNum)
			}
		}
		if len(tables) > 0 {
			above = span
		}
	}
	return s, nil
}

func tableOverlaps(t *pebble.SSTableInfo, lower, upper []byte) bool {
	last := bytes.Compare(t.Largest.UserKey, lower)
	return bytes.Compare(t.Smallest.UserKey, upper) < 0 && (last > 0 || last == 0 && !t.Largest.IsExclusiveSentinel())
}

// unlistedTables returns the table files that are not part of the database: replaced ones, and those
// that a flush or compaction is writing.
func (p *pebbleKV) unlistedTables() ([]string, error) {
	names, err := p.readFS.List(p.dir)
	if err != nil {
		return nil, fmt.Errorf("list folder: %w", err)
	}
	levels, err := p.db.SSTables()
	if err != nil {
		return nil, p.readErr(nil, err)
	}
	live := map[string]bool{}
	for _, t := range slices.Concat(levels...) {
		live[tableFileName(&t)] = true
	}
	return slices.DeleteFunc(names, func(name string) bool { return live[name] || !strings.HasSuffix(name, ".sst") }), p.faults.Get()
}

// pollUntil blocks until done returns true or an error, or ctx ends.
func pollUntil(ctx context.Context, done func() (bool, error)) error {
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if !cadence.Sleep(ctx, scrubPollInterval) {
			return ctx.Err()
		}
	}
}
