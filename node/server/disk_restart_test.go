package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/bubble"
)

// A node that stopped on a full disk restarts once enough space is free, counting its ballast, and
// not before. It stops waiting when its context ends.
func TestRoomIsAwaited(t *testing.T) {
	const reserve = 256 * mib
	dir, logger := t.TempDir(), slog.New(slog.DiscardHandler)
	bubble.Test(t, func(t *testing.T) {
		begin := time.Now()
		measure := func(string) (int64, bool) {
			if time.Since(begin) < time.Hour {
				return reserve/hardReserveDivisor - 1, true
			}
			return reserve / hardReserveDivisor, true
		}
		if !awaitFreeBytes(t.Context(), dir, reserve, measure, logger) || time.Since(begin) < time.Hour {
			t.Errorf("started after %v, without room", time.Since(begin))
		}
		none := func(string) (int64, bool) { return 0, true }
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if awaitFreeBytes(ctx, dir, reserve, none, logger) {
			t.Error("started without room, after it was told to end")
		}
		if err := os.WriteFile(filepath.Join(dir, ballastFile), make([]byte, reserve/hardReserveDivisor), 0o600); err != nil {
			t.Fatal(err)
		}
		if !awaitFreeBytes(t.Context(), dir, reserve, none, logger) {
			t.Error("the ballast does not count")
		}
	})
	for err, full := range map[error]bool{
		fmt.Errorf("write: %w", syscall.ENOSPC): true, errors.Join(errors.New("x"), syscall.EDQUOT): true, syscall.EIO: false, nil: false,
	} {
		var x *diskFullError
		if got := wrapDiskFull(dir, err); errors.As(got, &x) != full || !errors.Is(got, err) {
			t.Errorf("%v is taken for %v", err, got)
		}
	}
}
