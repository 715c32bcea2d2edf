package cluster

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// The space of truncated entries is freed although nothing more is written. While the disk is short
// of space, the entry of an idle group is not copied, and keeps the segments.
func TestLogCleanerFreesAnIdleLog(t *testing.T) {
	const segment, entries = 64 << 10, 40
	for free, wantFreed := range map[int64]bool{1 << 30: true, 0: false} {
		testkit.Bubble(t, func(t *testing.T) {
			c := raftlog.DefaultLogConfig("log")
			c.FS, c.Logger, c.SegmentBytes = vfs.NewMem(), slog.New(slog.DiscardHandler), segment
			log, err := raftlog.OpenLog(c)
			testkit.NoError(t, err)
			e := &Engine{}
			e.ctx, e.cancel = context.WithCancel(t.Context())
			e.cfg.Log, e.cfg.Room = log, AboveReserve(func() int64 { return free })
			start := time.Now()
			e.background = newBackgroundPacer(e.ctx, func() time.Duration { return time.Since(start) })
			e.collector = newCollector(e)
			go logCleaner{e}.loop()
			defer e.cancel()
			for index := uint64(1); index <= entries; index++ {
				b := log.NewBatch()
				b.Append(1, []storage.Entry{{Index: index, Term: 1, Data: make([]byte, 60_000)}})
				switch index {
				case 1:
					b.Append(2, []storage.Entry{{Index: 1, Term: 1}})
				case entries:
					b.Truncate(1, storage.LogPosition{Index: index, Term: 1})
				}
				testkit.NoError(t, b.Commit(false))
			}
			time.Sleep(5 * cleanupDelay)
			if got := log.DiskBytes(); (got <= 5*segment) != wantFreed {
				t.Errorf("%d bytes free: the log has %d bytes", free, got)
			}
		})
	}
}

func TestRemovalPause(t *testing.T) {
	const ms = time.Millisecond
	for took, want := range map[time.Duration]time.Duration{0: 15625 * time.Microsecond, 9 * ms: 9 * ms, 500 * ms: maxRemovalPause} {
		if got := removalPause(16<<20, took); got != want {
			t.Errorf("after a step of %v: %v, want %v", took, got, want)
		}
	}
}

func TestCleanupWaitsForFilesToBeReused(t *testing.T) {
	withRig(t, func(r *engineRig) {
		c := raftlog.DefaultLogConfig("log")
		c.FS, c.Logger, c.SegmentBytes = vfs.NewMem(), r.cfg.Logger, 64<<10
		log, err := raftlog.OpenLog(c)
		r.must(err)
		defer log.Close()
		r.cfg.Log = log
		for index := uint64(1); index <= 20; index++ {
			r.writeLog(func(b *raftlog.LogBatch) {
				b.Append(1, []storage.Entry{{Index: index, Term: 1, Data: make([]byte, 60_000)}})
			})
		}
		r.writeLog(func(b *raftlog.LogBatch) { b.Truncate(1, storage.LogPosition{Index: 20, Term: 1}) })
		before := log.DiskBytes()
		r.Start()
		time.Sleep(cleanupDelay - 1)
		r.equal("bytes before the delay", log.DiskBytes(), before)
		time.Sleep(4 * cleanupDelay)
		r.equal("freed after it", log.DiskBytes() < before, true)
		r.must(r.Stop(context.Background()))
	})
}
