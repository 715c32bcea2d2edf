package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/member"
	"github.com/waystation/waystation/storage/space"
)

// testDisk has a reserve of 4,000 bytes. Negative free space cannot be measured.
func testDisk(t *testing.T, free *atomic.Int64) *diskMonitor {
	dir := t.TempDir()
	d, err := newDiskMonitor(dir, 4000, func(of string) (int64, bool) { return max(free.Load(), 0), free.Load() >= 0 && of == dir }, noLog(), prometheus.NewRegistry())
	testkit.NoError(t, err)
	return d
}

func TestDiskThresholds(t *testing.T) {
	var free atomic.Int64
	d := testDisk(t, &free)
	testkit.Equal(t, "full from the start", d.full(), true)
	for _, x := range []struct {
		free, told, spare int64
		trouble           string
	}{
		{4000, 0, 750, ""},
		{3999, -1, 749, "disk nearly full"},
		{999, member.DiskFull, 62, "disk full"},
		{1000, -3000, 62, "disk nearly full"},
		{0, member.DiskFull, 0, "disk full"},
		{4<<30 + 3999, 4<<30 - 1, 1<<30 + 749, ""},
		{4<<30 + 4000, 4 << 30, 1<<30 + 750, ""},
		{41000, 37000, 10000, ""},
	} {
		free.Store(x.free)
		d.poll()
		left, known := d.knownHeadroom()
		testkit.Equal(t, fmt.Sprint(x.free, " free"),
			[]any{d.reportedHeadroom(), d.room(space.SpillRest), d.problem(), left, known, d.pollInterval() == time.Second, d.checkSnapshotSpace(0) == nil, d.checkSnapshotSpace(1) == nil},
			[]any{x.told, x.spare, x.trouble, x.free - 4000, true, x.free >= 4<<30+4000, x.free >= 4000, x.free > 4000})
	}
	free.Store(-1)
	d.poll()
	_, known := d.knownHeadroom()
	testkit.Equal(t, "not measured", []any{d.reportedHeadroom(), d.room(space.SpillRest), d.problem(), known, d.pollInterval(), d.checkSnapshotSpace(1)}, []any{int64(math.MaxInt64), int64(math.MaxInt64), "", false, time.Second, nil})
}

func TestRoomIsMadeOnceASecondWhileLow(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		var free, made atomic.Int64
		free.Store(4000)
		d := testDisk(t, &free)
		d.reclaimSpace = func() { made.Add(1) }
		go d.watch(t.Context())
		time.Sleep(time.Minute)
		for _, x := range [][2]int64{{4000, 0}, {3999, 10}, {4000, 0}, {0, 10}} {
			free.Store(x[0])
			time.Sleep(9500 * time.Millisecond)
			testkit.Equal(t, fmt.Sprint("calls with ", x[0], " free"), made.Swap(0), x[1])
		}
	})
}

func TestBallastThresholds(t *testing.T) {
	var free atomic.Int64
	d := testDisk(t, &free)
	path := filepath.Join(d.dir, ballastFile)
	size := func() int {
		if info, err := os.Stat(path); err == nil {
			return int(info.Size())
		}
		return 0
	}
	d.reserve = 48 * mib
	for _, x := range [][2]int{{144*mib - 1, 0}, {144 * mib, 18 * mib}, {-1, 18 * mib}, {18 * mib, 18 * mib}, {18*mib - 1, 0}, {144 * mib, 18 * mib}} {
		free.Store(int64(x[0]))
		removeBallastIfFull(d.dir, d.reserve, d.measure, noLog())
		d.poll()
		testkit.Equal(t, fmt.Sprint("ballast with ", x[0], " free"), size(), x[1])
	}
	d.reserve = 2000
	d.poll()
	testkit.Equal(t, "ballast of a small reserve, which must still allow a restart", size(), 16*mib)
	var log strings.Builder
	d.logger = textLog(&log)
	testkit.Equal(t, "dropped", d.removeBallastForQuota(errInjected), true)
	wantLines(t, &log, `or raise the quota" error="injected failure"`, 1)
	d.poll()
	testkit.Equal(t, "made again under a quota", d.removeBallastForQuota(syscall.EDQUOT), false)
	file, err := os.Create(path)
	testkit.NoError(t, err)
	testkit.NoError(t, errors.Join(writeZeros(file, mib+1), file.Close()))
	testkit.Equal(t, "filled", size(), mib+1)
}

func TestFreedSpaceIsNoWarning(t *testing.T) {
	var free atomic.Int64
	free.Store(1 << 20)
	var log strings.Builder
	d := testDisk(t, &free)
	d.logger = textLog(&log)
	for _, left := range []int64{3000, 1 << 20} {
		free.Store(left)
		d.poll()
	}
	wantLines(t, &log, `level=WARN msg="disk space"`, 1)
	wantLines(t, &log, `level=INFO msg="disk space"`, 1)
}

func TestOnlyAFullDiskIsAwaited(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		cfg, dir := config.Default(), filepath.Join(t.TempDir(), "unmeasured")
		for err, want := range map[error]time.Duration{syscall.EIO: 0, syscall.ENOSPC: time.Second, syscall.EDQUOT: 31 * time.Second} {
			begin := time.Now()
			testkit.Equal(t, "starts again", AwaitDiskSpace(t.Context(), wrapDiskFull(dir, err), &cfg, noLog()), want > 0)
			testkit.Equal(t, err.Error(), time.Since(begin), want)
		}
		free := int64(16*mib - 3)
		awaitFreeBytes(t.Context(), dir, 0, func(string) (int64, bool) { free++; return free, true }, noLog())
		testkit.Equal(t, "room without a reserve", free, 16*mib)
	})
}

func TestBallastThatCannotBeMadeLeavesNoFile(t *testing.T) {
	for _, obstacle := range []string{ballastFile + ".tmp", ballastFile} {
		var free atomic.Int64
		var log strings.Builder
		d := testDisk(t, &free)
		d.logger = textLog(&log)
		testkit.NoError(t, os.MkdirAll(filepath.Join(d.dir, obstacle, "taken"), 0o700))
		free.Store(1 << 30)
		d.poll()
		wantLines(t, &log, "cannot create the ballast file", 1)
		files, err := os.ReadDir(d.dir)
		testkit.NoError(t, err)
		testkit.Equal(t, "files beside "+obstacle, len(files), 1)
	}

	closed, err := os.Create(filepath.Join(t.TempDir(), "closed"))
	testkit.NoError(t, err)
	testkit.NoError(t, closed.Close())
	testkit.Equal(t, "failures", []bool{allocate(closed, 1) != nil, writeZeros(closed, 1) != nil, writeZeros(closed, 0) != nil}, []bool{true, true, true})
}

// A node that stopped on a full disk restarts once enough space is free, counting its ballast, and
// not before. It stops waiting when its context ends.
func TestRoomIsAwaited(t *testing.T) {
	const reserve = 256 * mib
	dir, logger := t.TempDir(), slog.New(slog.DiscardHandler)
	testkit.Bubble(t, func(t *testing.T) {
		begin := time.Now()
		measure := func(string) (int64, bool) {
			if time.Since(begin) < time.Hour {
				return reserve/4 - 1, true
			}
			return reserve / 4, true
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
		if err := os.WriteFile(filepath.Join(dir, ballastFile), make([]byte, reserve/4), 0o600); err != nil {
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
