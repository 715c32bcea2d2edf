package server

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/storage"
)

// A write that fails for want of room ends a node: what its stores hold in memory and on disk may differ.
// The data folder is as good as before, so the program starts again by itself once there is room.

const (
	// minRestartBytes is free before a node is started again, whatever its reserve, and lookForRoom the time between two looks.
	minRestartBytes   = 16 * mib
	spacePollInterval = time.Second
	// spaceLogInterval is how often a node that waits for room says so.
	spaceLogInterval = time.Minute
	// quotaPause is the time before a node is started again that has reached its user's quota.
	quotaPause = 30 * time.Second
)

// diskFullError is why a node ended: the disk of its data folder has no room.
type diskFullError struct {
	dir string
	error
}

func (e *diskFullError) Unwrap() error { return e.error }

// wrapDiskFull marks the error of a node that wrapDiskFull for want of room.
func wrapDiskFull(dir string, err error) error {
	if storage.NoSpace(err) {
		return &diskFullError{dir, err}
	}
	return err
}

// AwaitDiskSpace returns true if Run ended with err because its disk was full, and there is room again by now: the node can
// be started anew. It blocks until then, or until ctx ends.
func AwaitDiskSpace(ctx context.Context, err error, cfg *config.Config, logger *slog.Logger) bool {
	var full *diskFullError
	if !errors.As(err, &full) {
		return false
	}
	logger.Error("the disk is full: the node starts again once there is room", slog.String("data_dir", full.dir), slog.Any("error", err))
	if errors.Is(err, syscall.EDQUOT) {
		select { // free space does not show when a quota has room again
		case <-time.After(quotaPause):
		case <-ctx.Done():
			return false
		}
	}
	return awaitFreeBytes(ctx, full.dir, int64(cfg.Limits.DiskReserve), diskFree, logger)
}

// awaitFreeBytes waits until a node can start in dir, with what its ballast gives back; false when ctx ends before.
func awaitFreeBytes(ctx context.Context, dir string, reserve int64, measure func(string) (int64, bool), logger *slog.Logger) bool {
	need := max(reserve/hardReserveDivisor, minRestartBytes)
	tick := time.NewTicker(spacePollInterval)
	defer tick.Stop()
	for lastLogged := time.Now(); ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return false
		}
		free, known := measure(dir)
		if info, err := os.Stat(filepath.Join(dir, ballastFile)); err == nil {
			free += info.Size()
		}
		if !known || free >= need {
			return true
		}
		if time.Since(lastLogged) >= spaceLogInterval {
			lastLogged = time.Now()
			logger.Warn("waiting for room on disk", slog.String("data_dir", dir), slog.Int64("free_bytes", free), slog.Int64("needed_bytes", need))
		}
	}
}
