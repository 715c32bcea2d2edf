package server

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/host/volume"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/space"
)

// A write that fails for lack of space stops the node, because its stores may then differ between
// memory and disk. The data folder stays valid, so the program restarts itself once space is free.

const (
	spacePollInterval = time.Second
	// spaceLogInterval is how often a node logs that it is waiting for space.
	spaceLogInterval = time.Minute
	// quotaPause is the delay before a node restarts after it has reached its user's quota.
	quotaPause = 30 * time.Second
)

// diskFullError reports that a node stopped because its data folder's disk is full.
type diskFullError struct {
	dir string
	error
}

func (e *diskFullError) Unwrap() error { return e.error }

// wrapDiskFull wraps err in a diskFullError if its cause is a lack of space.
func wrapDiskFull(dir string, err error) error {
	if storage.IsNoSpace(err) {
		return &diskFullError{dir, err}
	}
	return err
}

// AwaitDiskSpace reports whether the node should be restarted after Run returned err. If a full
// disk caused err, it blocks until space is free and returns true. It returns false for any other
// error, or if ctx ends first.
func AwaitDiskSpace(ctx context.Context, err error, cfg *config.Config, logger *slog.Logger) bool {
	full, ok := errors.AsType[*diskFullError](err)
	if !ok {
		return false
	}
	logger.Error("the disk is full: the node starts again once there is room", slog.String("data_dir", full.dir), slog.Any("error", err))
	if errors.Is(err, syscall.EDQUOT) && !cadence.Sleep(ctx, quotaPause) { // free space does not show when a quota allows writes again
		return false
	}
	return awaitFreeBytes(ctx, full.dir, int64(cfg.Limits.DiskReserve), volume.DiskFree, logger)
}

// awaitFreeBytes waits until dir has enough space for a start, counting the ballast file as free.
// It returns false if ctx ends first.
func awaitFreeBytes(ctx context.Context, dir string, reserve int64, measure func(string) (int64, bool), logger *slog.Logger) bool {
	need := space.Floor(space.Restart, reserve)
	for lastLogged := time.Now(); cadence.Sleep(ctx, spacePollInterval); {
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
	return false
}
