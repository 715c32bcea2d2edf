package server

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/waystation/waystation/internal/atomicfile"
	"github.com/waystation/waystation/storage/space"
)

// ballastFile reserves disk space for emergencies. On a completely full disk the stores cannot be
// opened, and so cannot delete anything either. Removing the file frees enough to start the
// node and let it free more.
const ballastFile = "BALLAST"

// ensureBallast creates the ballast file if it is missing and plenty of space is free.
func (d *diskMonitor) ensureBallast() error {
	size := space.Floor(space.KeepBallast, d.reserve)
	path := filepath.Join(d.dir, ballastFile)
	if d.reserve == 0 || d.room(space.MakeBallast) < 0 || d.quotaReached.Load() {
		return nil
	}
	if info, err := os.Stat(path); err == nil && info.Size() == size {
		return nil
	}
	fill := func(f *os.File) error { return allocate(f, size) }
	if err := atomicfile.Write(path, fill, atomicfile.Options{Mode: 0o600, Temp: path + ".tmp", NoSync: true}); err != nil {
		return fmt.Errorf("make ballast: %w", err)
	}
	return nil
}

// removeBallastIfFull removes the ballast file if the disk is too full to start on.
func removeBallastIfFull(dir string, reserve int64, measure func(string) (int64, bool), logger *slog.Logger) {
	free, known := measure(dir)
	if !known || free >= space.Floor(space.KeepBallast, reserve) {
		return
	}
	if err := os.Remove(filepath.Join(dir, ballastFile)); err == nil {
		logger.Warn("the disk is full: removed the ballast file in order to start; free disk space", slog.Int64("free_bytes", free))
	}
}

// removeBallastForQuota removes the ballast file after the stores failed to open for lack of space
// although the disk shows free space, which means that a quota is used up. It reports whether there
// was a ballast file.
func (d *diskMonitor) removeBallastForQuota(refusal error) bool {
	d.quotaReached.Store(true)
	if os.Remove(filepath.Join(d.dir, ballastFile)) != nil {
		return false
	}
	d.logger.Warn("nothing can be written: removed the ballast file in order to start; free disk space, or raise the quota", slog.Any("error", refusal))
	return true
}

// writeZeros allocates space on file systems that cannot preallocate.
func writeZeros(f *os.File, size int64) error {
	zeros := make([]byte, 1<<20)
	for size > 0 {
		n, err := f.Write(zeros[:min(size, int64(len(zeros)))])
		if err != nil {
			return err
		}
		size -= int64(n)
	}
	return f.Sync()
}
