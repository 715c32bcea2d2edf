package cluster

import (
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/storage/space"
)

const (
	// cleanupDelay is the pause before each round of cleanup. A busy log reuses its retired files
	// within that time, which is cheaper than removing them.
	cleanupDelay = time.Second
	// maxRemovalRate limits the removal of files, in bytes per second. It matters on file systems
	// that return at once and discard the freed blocks later.
	maxRemovalRate = 1 << 30
	// maxRemovalPause keeps the removal going on a disk that other work makes slow.
	maxRemovalPause = 10 * time.Millisecond
)

// logCleaner is the goroutine that frees the disk space of truncated entries, so that the log's
// commits need not. It sleeps while the log has nothing to free.
type logCleaner struct{ engine *Engine }

func (c logCleaner) loop() {
	ctx, log := c.engine.ctx, c.engine.cfg.Log
	for woken(ctx, log.CleanupWanted()) {
		if !cadence.Sleep(ctx, cleanupDelay) || log.CleanUp(c) != nil { // the log reports its own failures as fatal
			return
		}
		c.engine.collector.wake() // the round may have retired a segment
	}
}

// BeforeCopy implements storage.CleanupPacer. Copies need space before they free any, so none are
// made while the disk is short of it.
func (c logCleaner) BeforeCopy(bytes int) bool {
	return c.engine.room(space.Copy) >= int64(bytes) && c.engine.background.wait(bytes)
}

// AfterRemoval implements storage.CleanupPacer. Removal does not share the rate of the other
// background work, because freeing a byte costs a small part of reading or writing it.
func (c logCleaner) AfterRemoval(bytes int64, took time.Duration) bool {
	return cadence.Sleep(c.engine.ctx, removalPause(bytes, took))
}

// removalPause returns the pause after a step of removal. It leaves the disk to the commits for as
// long as the step has used it.
func removalPause(bytes int64, took time.Duration) time.Duration {
	atMaxRate := time.Duration(float64(bytes) / maxRemovalRate * float64(time.Second))
	return max(min(took, maxRemovalPause), atMaxRate-took)
}
