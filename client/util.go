package client

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/waystation/waystation/internal/cadence"
)

func millis(ms int64) time.Duration {
	return time.Duration(min(max(ms, 0), math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

func clampU32(n int) uint32 { return uint32(min(max(n, 0), math.MaxUint32)) }

// sleep waits for d. If ctx ends first, it returns the cause.
func sleep(ctx context.Context, d time.Duration) error {
	if cadence.Sleep(ctx, d) {
		return nil
	}
	return context.Cause(ctx)
}

func wrapf(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", fmt.Sprintf(format, args...), err)
}
