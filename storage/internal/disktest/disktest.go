// Package disktest provides test disks and helpers for the tests of the log and the state.
package disktest

import (
	"bytes"
	"flag"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage/faultfs"
)

func NoiseOf(seed uint64, size int) []byte {
	b := make([]byte, size)
	for i := range b {
		seed = seed*6364136223846793005 + 1442695040888963407
		b[i] = byte(seed >> 56)
	}
	return b
}

func Killed() vfs.CrashCloneCfg {
	return vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))}
}

// Flip flips one bit of a file, bypassing the store.
func Flip(t *testing.T, fs *vfs.MemFS, path string, bit int) {
	t.Helper()
	data, err := fs.UnsafeGetFileDataBuffer(path)
	testkit.NoError(t, err)
	data[bit/8] ^= 1 << (bit % 8)
}

func FileSize(t *testing.T, fs vfs.FS, path string) int {
	t.Helper()
	info, err := fs.Stat(path)
	testkit.NoError(t, err)
	return int(info.Size())
}

// FindFile returns the largest file whose name has the given suffix.
func FindFile(t *testing.T, fs vfs.FS, suffix string) string {
	t.Helper()
	files, err := fs.List("log")
	testkit.NoError(t, err)
	found, size := "", -1
	for _, f := range files {
		if path := fs.PathJoin("log", f); strings.HasSuffix(f, suffix) && FileSize(t, fs, path) > size {
			found, size = path, FileSize(t, fs, path)
		}
	}
	if found == "" {
		t.Fatalf("no %s file among %v", suffix, files)
	}
	return found
}

// Nonces returns deterministic nonces for segments, so that a test always sees the same bytes.
func Nonces(next uint64) func() uint64 {
	return func() uint64 {
		next = next*6364136223846793005 + 1442695040888963407
		return next
	}
}

var long = flag.Bool("long", false, "flip more bits, and repeat the crash and concurrency tests more often")

// Rounds returns how often a test repeats its work. The result is n if the flag -long is set, and a quarter of n otherwise.
func Rounds[N int | uint64](n N) N {
	if *long {
		return n
	}
	return max(n/4, 1)
}

// FlipStep returns the distance between the bytes that a test damages. With -long, it is the argument. It is about 4 times larger by default,
// and 12 times larger with -short. Tests with -race use -short, because these loops have only one goroutine and so cannot reveal a race.
func FlipStep(step int) int {
	switch { // odd distances still cover every bit position
	case *long:
		return step
	case testing.Short():
		return 12*step + 1
	}
	return 4*step + 1
}

// RecordingLogger returns a logger and a function. Each call of the function returns the lines logged since the previous call.
func RecordingLogger() (*slog.Logger, func() string) {
	var text strings.Builder
	untimed := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	return slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: untimed})), func() string {
		defer text.Reset()
		return strings.TrimSpace(text.String())
	}
}

// ScrubPacer is a Pacer that also limits disk space. If Room is nil, the space is unlimited.
type ScrubPacer struct {
	Pacer
	Room func(bytes int64) bool
}

func (p ScrubPacer) HasRoom(bytes int64) bool { return p.Room == nil || p.Room(bytes) }

func TestSecret() []byte { return NoiseOf(0x5ec4e7, 64) }

// FilesWithSecret lists the files in and below dir that contain TestSecret.
func FilesWithSecret(t *testing.T, fs vfs.FS, dir string) (found []string) {
	t.Helper()
	names, err := fs.List(dir)
	testkit.NoError(t, err)
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		if info, err := fs.Stat(path); err == nil && info.IsDir() {
			found = append(found, FilesWithSecret(t, fs, path)...)
		} else if f, err := fs.Open(path); err == nil {
			data, _ := io.ReadAll(f)
			_ = f.Close()
			if bytes.Contains(data, TestSecret()) {
				found = append(found, path)
			}
		}
	}
	return found
}

// PowerCuts returns a disk that can lose unsynced writes, and a function that runs a workload. The function returns the disk images that a
// power loss would leave: one before each change to the underlying disk, and one at the end.
func PowerCuts(t *testing.T, through int) (vfs.FS, func(work func()) []*vfs.MemFS) {
	t.Helper()
	below := &SpyFS{MemFS: vfs.NewCrashableMem()}
	fs, err := faultfs.NewLossyFS(faultfs.LossyConfig{FS: below, Dir: "lossy", Seed: 1, WriteThroughPercent: through})
	testkit.NoError(t, err)
	return fs, func(work func()) (disks []*vfs.MemFS) {
		var mu sync.Mutex
		cut := func(op, _ string) error {
			if op != "read" {
				mu.Lock()
				defer mu.Unlock()
				disks = append(disks, below.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: newScrubRNG()}))
			}
			return nil
		}
		below.On(cut)
		work()
		below.Fail("", nil)
		testkit.NoError(t, cut("", ""))
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(disks)
	}
}

func newScrubRNG() *rand.Rand { return rand.New(rand.NewPCG(1, 2)) }

// SomeOf returns about n elements, which it picks at even intervals from the slice.
func SomeOf[T any](all []T, n int) (some []T) {
	for i := 0; i < len(all); i += max(1, len(all)/n) {
		some = append(some, all[i])
	}
	return some
}

// Pacer is a pacer for tests that never waits. It only calls its non-nil callbacks.
type Pacer struct {
	Copying func(bytes int) bool
	Removed func(bytes int64) bool
}

func (p Pacer) BeforeCopy(bytes int) bool { return p.Copying == nil || p.Copying(bytes) }

func (p Pacer) AfterRemoval(bytes int64, _ time.Duration) bool {
	return p.Removed == nil || p.Removed(bytes)
}

func Unthrottled(int) error { return nil }
