package raftlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/waystation/waystation/storage"
)

// scrubRoomBytes is the space that a scrub of the log asks for before it starts a segment.
const scrubRoomBytes = 2 * allocateStep

// Scrub removes from the log's files every entry that was truncated, replaced or dropped before the
// call. It starts a segment in a new file, relocates all live records there, and removes all older
// files, including the recycled ones. Commits continue meanwhile. When Scrub returns nil, the
// removal is durable.
//
// It returns ErrDetachedLeft if only old files with detached entries remain. The caller must then release them, and
// call FinishScrub.
//
// It returns ErrNoRoom if the pacer refuses a step. After an error or a crash the log is intact, and
// Scrub must be called again. It must not be called concurrently with itself.
func (l *Log) Scrub(ctx context.Context, p storage.ScrubPacer) error {
	kv, ok := l.kv.(*segmentLog)
	if !ok {
		return nil
	}
	if err := kv.scrub(ctx, p); err != nil {
		return fmt.Errorf("scrub log: %w", err)
	}
	return nil
}

// ErrDetachedLeft means that a scrub waits for Log.Release of the segments that have DetachedSegment.BlocksScrub.
var ErrDetachedLeft = errors.New("old files still hold detached entries")

// FinishScrub continues a Scrub that has returned ErrDetachedLeft. It may return that error again.
func (l *Log) FinishScrub() error {
	if kv, ok := l.kv.(*segmentLog); ok {
		return kv.removeOldFiles()
	}
	return nil
}

func (l *segmentLog) scrub(ctx context.Context, p storage.ScrubPacer) error {
	if !p.HasRoom(scrubRoomBytes) {
		return storage.ErrNoRoom
	}
	if err := l.asWriter(l.beginScrub); err != nil {
		return err
	}
	for ctx.Err() == nil {
		if err := l.asWriter(l.retireNow); err != nil {
			return err
		}
		if !l.removeListed(p) {
			return context.Canceled
		}
		if l.oldSegmentsRetired() {
			return l.removeOldFiles()
		}
		if !p.HasRoom(scrubRoomBytes) {
			return storage.ErrNoRoom
		}
		step := scrubStep{CleanupPacer: p}
		if _, err := l.relocateBesideCommits(&step); err != nil {
			return err
		}
		if step.refused { // one entry can be larger than scrubRoomBytes
			return cmp.Or(ctx.Err(), storage.ErrNoRoom)
		}
	}
	return ctx.Err()
}

// scrubStep is a pacer that remembers whether it has refused a copy.
type scrubStep struct {
	storage.CleanupPacer
	refused bool
}

// BeforeCopy implements CleanupPacer.
func (s *scrubStep) BeforeCopy(bytes int) bool {
	s.refused = !s.CleanupPacer.BeforeCopy(bytes)
	return !s.refused
}

// beginScrub marks all present files as old, and starts a segment. Old files are never reused,
// because a reused file keeps its earlier content behind the last frame.
func (l *segmentLog) beginScrub() error {
	l.mu.Lock()
	l.scrubBelow = l.active().header.number + 1
	l.removing = append(l.removing, l.recycled...)
	l.recycled, l.unusedRecycled = nil, 0
	l.mu.Unlock()
	_, err := l.rotate()
	return err
}

// scrubWantsRelocationLocked reports whether an old segment still has live entries.
func (l *segmentLog) scrubWantsRelocationLocked() bool {
	needed := l.neededForEntriesLocked()
	return len(needed) > 0 && needed[0].header.number < l.scrubBelow
}

// oldSegmentsRetired reports whether a start no longer needs any old file.
func (l *segmentLog) oldSegmentsRetired() bool {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	return !l.closed && l.oldestNeeded() >= l.scrubBelow && (len(l.retiring) == 0 || l.retiring[0].segment.header.number >= l.scrubBelow)
}

// removeOldFiles removes the old files that are left, and syncs the folder. It goes by the folder's
// listing, because removeStep forgets a file that it could not remove.
func (l *segmentLog) removeOldFiles() error {
	if l.hasOldDetached() {
		return ErrDetachedLeft
	}
	for more := true; more; {
		_, _, more = l.removeStep(true)
	}
	names, err := l.fs.List(l.dir)
	if err != nil {
		return fmt.Errorf("list folder: %w", err)
	}
	for _, name := range names {
		if number, ok := segmentNumber(name); ok && number < l.scrubBelow {
			if err := l.fs.Remove(l.fs.PathJoin(l.dir, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
				return err
			}
		}
	}
	if err := storage.SyncDirOn(l.fs, l.dir); err != nil {
		return l.faults.Set(&storage.FileError{Op: "sync folder", Name: l.dir, Err: err})
	}
	return nil
}

func (l *segmentLog) hasOldDetached() bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for number := range l.detached {
		if number < l.scrubBelow {
			return true
		}
	}
	return false
}
