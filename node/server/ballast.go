package server

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
)

// ballastFile takes up room that nothing else gets: on a disk that is full to the
// last byte nothing can be opened, let alone deleted. Whoever removes it can start
// the node, which then has the hard reserve to make room with.
const ballastFile = "BALLAST"

// ballastFreeFactor times the reserve must be free before a ballast is made.
const ballastFreeFactor = 3

// ensureBallast makes the ballast once there is plenty of room.
func (d *diskMonitor) ensureBallast(free int64) error {
	size := d.reserve / hardReserveDivisor
	path := filepath.Join(d.dir, ballastFile)
	if size == 0 || free < ballastFreeFactor*d.reserve || d.quotaReached.Load() {
		return nil
	}
	if info, err := os.Stat(path); err == nil && info.Size() == size {
		return nil
	}
	temp := path + ".tmp"
	f, err := os.OpenFile(temp, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return fmt.Errorf("make ballast: %w", err)
	}
	if err = errors.Join(allocate(f, size), f.Close()); err == nil {
		err = os.Rename(temp, path)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("make ballast: %w", err), os.Remove(temp))
	}
	return nil
}

// removeBallastIfFull gives the ballast back if the disk is too full to start on.
func removeBallastIfFull(dir string, reserve int64, measure func(string) (int64, bool), logger *slog.Logger) {
	free, known := measure(dir)
	if !known || free >= reserve/hardReserveDivisor {
		return
	}
	if err := os.Remove(filepath.Join(dir, ballastFile)); err == nil {
		logger.Warn("the disk is full: removed the ballast file in order to start; free disk space", slog.Int64("free_bytes", free))
	}
}

// removeBallastForQuota gives the ballast back after a start that was refused room by a disk which seems to have some: a
// quota is used up, which the free space does not show. It returns whether there was a ballast.
func (d *diskMonitor) removeBallastForQuota(refusal error) bool {
	d.quotaReached.Store(true)
	if os.Remove(filepath.Join(d.dir, ballastFile)) != nil {
		return false
	}
	d.logger.Warn("nothing can be written: removed the ballast file in order to start; free disk space, or raise the quota", slog.Any("error", refusal))
	return true
}

// writeZeros writes zeros, where space can't be had by asking for it.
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
