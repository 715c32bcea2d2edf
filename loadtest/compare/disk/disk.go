// Package disk measures the disk's speed (speed.go), and waits for the disk to become idle between measurements.
package disk

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

// SyncTimes returns the median and the longest duration of several synced writes in the folder that both systems use.
// Both durations are near zero on a memory file system, where comparing fsync settings is meaningless.
func SyncTimes() (median, longest time.Duration, err error) {
	f, err := os.CreateTemp("", "waystation-compare-")
	if err != nil {
		return 0, 0, fmt.Errorf("measure fsync time: %w", err)
	}
	defer func() { _ = errors.Join(f.Close(), os.Remove(f.Name())) }()
	block := make([]byte, 4096)
	times := make([]time.Duration, 101)
	for i := range times {
		begin := time.Now()
		_, err1 := f.Write(block)
		if err := errors.Join(err1, f.Sync()); err != nil {
			return 0, 0, fmt.Errorf("measure fsync time: %w", err)
		}
		times[i] = time.Since(begin)
	}
	slices.Sort(times)
	return times[len(times)/2], times[len(times)-1], nil
}

const (
	// The disk is quiet after quietProbes probes in a row, probePause apart, in which no synced
	// write took quietSlack longer than twice the usual time.
	quietProbes = 2
	probePause  = 100 * time.Millisecond
	quietSlack  = 20 * time.Millisecond
	// quietTimeout limits the wait on a disk that other programs keep busy.
	quietTimeout = 15 * time.Second
)

// AwaitQuiet waits until synced writes take their usual time again. A file system frees the
// blocks of deleted files in the background, which would slow the next measurement.
func AwaitQuiet(ctx context.Context, usual time.Duration) error {
	deadline := time.Now().Add(quietTimeout)
	for quiet := 0; quiet < quietProbes && time.Now().Before(deadline); quiet++ {
		if !cadence.Sleep(ctx, probePause) {
			return ctx.Err()
		}
		_, longest, err := SyncTimes()
		if err != nil {
			return err
		}
		if longest > 2*usual+quietSlack {
			quiet = -1
		}
	}
	return nil
}
