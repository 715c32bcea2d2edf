package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage/internal/disktest"
)

func TestScrubOfTheStateNeedsRoom(t *testing.T) {
	s, _ := stateOn(t, vfs.NewMem())
	defer s.Close()
	setAndFlush(t, s, "bbb-large", disktest.NoiseOf(1, 2*scrubStepBytes))
	_, err := s.Scrub(t.Context(), []byte("bbb"), []byte("bbc"), disktest.ScrubPacer{Room: func(n int64) bool { return n <= scrubStepBytes }})
	testkit.Equal(t, "no room for a compaction", errors.Is(err, ErrNoRoom), true)
	testkit.NoError(t, s.Fault())
}

func setAndFlush(t *testing.T, s *State, key string, value []byte) {
	t.Helper()
	b := s.NewBatch()
	if value == nil {
		b.Delete([]byte(key))
	} else {
		b.Set([]byte(key), value)
	}
	testkit.NoError(t, errors.Join(b.Commit(), s.Flush()))
}

// fillStateWithSecret writes the secret under "bbb-secret", in one table with keys of other ranges.
func fillStateWithSecret(t *testing.T, s *State) {
	t.Helper()
	b := s.NewBatch()
	b.Set([]byte("aaa-kept"), []byte("a"))
	b.Set([]byte("bbb-secret"), slices.Concat(disktest.NoiseOf(1, 200), disktest.TestSecret(), disktest.NoiseOf(2, 200)))
	b.Set([]byte("ccc-kept"), []byte("c"))
	testkit.NoError(t, errors.Join(b.Commit(), s.Flush()))
}

func compactAll(t *testing.T, s *State) {
	t.Helper()
	testkit.NoError(t, s.Compact(t.Context(), []byte("a"), []byte("z")))
}

func scrubState(ctx context.Context, s *State) error {
	files, err := s.Scrub(ctx, []byte("bbb"), []byte("bbc"), disktest.ScrubPacer{})
	if err != nil {
		return err
	}
	return files.Wait(ctx)
}

func installNothing(t *testing.T, s *State, lower, upper string) {
	t.Helper()
	stage, err := s.NewStage(1)
	testkit.NoError(t, err)
	testkit.NoError(t, errors.Join(stage.Seal(), s.Install(1, []byte(lower), []byte(upper))))
}

func wantKeptKeys(t *testing.T, s *State) {
	t.Helper()
	var keys []string
	testkit.NoError(t, s.Scan(nil, nil, func(k, v []byte) bool { keys = append(keys, string(k)+"="+string(v)); return true }))
	testkit.Equal(t, "records", fmt.Sprint(keys), "[aaa-kept=a ccc-kept=c]")
}

func TestScrubRemovesDeletedValuesFromTheState(t *testing.T) {
	for name, remove := range map[string]func(*testing.T, *State){
		"deleted, not flushed": func(t *testing.T, s *State) {
			b := s.NewBatch()
			b.Delete([]byte("bbb-secret"))
			testkit.NoError(t, b.Commit())
		},
		"in the lowest level": func(t *testing.T, s *State) { compactAll(t, s); setAndFlush(t, s, "bbb-secret", nil) },
		"in one table with its tombstone": func(t *testing.T, s *State) {
			old := s.Snapshot()
			setAndFlush(t, s, "bbb-secret", nil)
			compactAll(t, s)
			testkit.NoError(t, old.Close())
		},
		"in one table with its successor": func(t *testing.T, s *State) {
			old := s.Snapshot()
			setAndFlush(t, s, "bbb-secret", []byte("blank"))
			compactAll(t, s)
			testkit.NoError(t, old.Close())
		},
		"behind virtual tables": func(t *testing.T, s *State) { compactAll(t, s); installNothing(t, s, "bbb", "bbc") },
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewCrashableMem()
			s, _ := stateOn(t, fs)
			defer s.Close()
			fillStateWithSecret(t, s)
			testkit.Equal(t, "found before", len(disktest.FilesWithSecret(t, fs, "state")) > 0, true)
			remove(t, s)
			testkit.NoError(t, scrubState(t.Context(), s))
			testkit.Equal(t, "found after", fmt.Sprint(disktest.FilesWithSecret(t, fs.CrashClone(vfs.CrashCloneCfg{}), "state")), "[]")
			installNothing(t, s, "bbb", "bbc") // the marker does not hinder it
			wantKeptKeys(t, s)
		})
	}
}

func TestScrubOfTheStateWaitsForOlderReaders(t *testing.T) {
	for name, open := range map[string]func(*State) *StateSnapshot{
		"snapshot":      (*State).Snapshot,
		"same range":    func(s *State) *StateSnapshot { return s.SnapshotRange([]byte("bbb"), []byte("bbc")) },
		"another range": func(s *State) *StateSnapshot { return s.SnapshotRange([]byte("ccc"), []byte("ccd")) },
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			s, _ := stateOn(t, fs)
			defer s.Close()
			fillStateWithSecret(t, s)
			old := open(s)
			setAndFlush(t, s, "bbb-secret", nil)
			short, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			err := scrubState(short, s)
			testkit.NoError(t, old.Close())
			testkit.Equal(t, "waits", errors.Is(err, context.DeadlineExceeded), true)
			testkit.NoError(t, scrubState(t.Context(), s))
			testkit.Equal(t, "found", fmt.Sprint(disktest.FilesWithSecret(t, fs, "state")), "[]")
		})
	}
}

// An old reader keeps a file with deleted data on the disk. Once that reader is closed, the scrub must finish, even if a newer
// reader is open and nothing more is written.
func TestScrubOfTheStateEndsWithItsOlderReaders(t *testing.T) {
	fs := vfs.NewMem()
	s, _ := stateOn(t, fs)
	defer s.Close()
	fillStateWithSecret(t, s)
	old := s.SnapshotRange([]byte("ccc"), []byte("ccd"))
	setAndFlush(t, s, "bbb-secret", nil)
	files, err := s.Scrub(t.Context(), []byte("bbb"), []byte("bbc"), disktest.ScrubPacer{})
	testkit.NoError(t, err)
	newer := s.SnapshotRange([]byte("bbb"), []byte("bbc"))
	defer newer.Close()
	testkit.NoError(t, old.Close())
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	testkit.NoError(t, files.Wait(ctx))
	testkit.Equal(t, "found", fmt.Sprint(disktest.FilesWithSecret(t, fs, "state")), "[]")
}

// A compacted table file must be deleted when its last reader closes. The deletion must need no write, because the disk may be full.
func TestCompactedTableLeavesTheDiskAfterItsLastReader(t *testing.T) {
	fs := vfs.NewMem()
	s, _ := stateOn(t, fs)
	defer s.Close()
	fillStateWithSecret(t, s)
	old := s.SnapshotRange([]byte("ccc"), []byte("ccd"))
	setAndFlush(t, s, "bbb-secret", nil)
	compactAll(t, s)
	testkit.NoError(t, old.Close())
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	testkit.NoError(t, pollUntil(ctx, func() (bool, error) { return len(disktest.FilesWithSecret(t, fs, "state")) == 0, nil }))
}

func TestScrubOfTheStateFailsWhileAFileCannotBeRemoved(t *testing.T) {
	fs, refused := disktest.NewSpyFS(t), errors.New("refused")
	s, _ := stateOn(t, fs)
	defer s.Close()
	fillStateWithSecret(t, s)
	setAndFlush(t, s, "bbb-secret", nil)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	fs.Fail("remove", refused)
	testkit.Equal(t, "fails", errors.Is(scrubState(ctx, s), refused), true)
	fs.Fail("remove", nil)
	testkit.NoError(t, scrubState(ctx, s))
	testkit.Equal(t, "found", fmt.Sprint(disktest.FilesWithSecret(t, fs.MemFS, "state")), "[]")
}

func TestScrubWaitsForAStage(t *testing.T) {
	s, _ := stateOn(t, vfs.NewMem())
	defer s.Close()
	stage := fill(t, s, 1, 1)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	testkit.Equal(t, "waits", errors.Is(s.WaitForStage(ended, 1), context.Canceled), true)
	testkit.NoError(t, errors.Join(s.WaitForStage(ended, 2), stage.Discard(), s.WaitForStage(ended, 1)))
}

func TestPowerLossDuringAScrubOfTheState(t *testing.T) {
	fs, record := disktest.PowerCuts(t, 30)
	s, _ := stateOn(t, fs)
	defer s.Close()
	fillStateWithSecret(t, s)
	setAndFlush(t, s, "bbb-secret", nil)
	disks := record(func() { testkit.NoError(t, scrubState(t.Context(), s)) })
	testkit.Equal(t, "found at the end", fmt.Sprint(disktest.FilesWithSecret(t, disks[len(disks)-1], "state")), "[]")
	for _, disk := range disktest.SomeOf(disks, 15) {
		again, _ := stateOn(t, disk)
		testkit.NoError(t, scrubState(t.Context(), again))
		wantKeptKeys(t, again)
		testkit.Equal(t, "found", fmt.Sprint(disktest.FilesWithSecret(t, disk, "state")), "[]")
		testkit.NoError(t, again.Close())
	}
}

// The marker crosses the boundaries at which tables are split, while other ranges are written.
func TestScrubOfTheStateRunsBesideCommits(t *testing.T) {
	fs := vfs.NewMem()
	c := DefaultStateConfig("state")
	c.FS, c.Logger, c.CacheBytes, c.MemTableBytes = fs, slog.New(slog.DiscardHandler), 1<<20, 256<<10
	c.NextBoundary = func(key []byte) []byte { return PrefixEnd(key[:min(len(key), 5)]) }
	s, err := OpenState(c)
	testkit.NoError(t, err)
	defer s.Close()
	s.splitter.minBytes = 0
	key := func(i int) []byte { return fmt.Appendf(nil, "%s-%d-%06d", []string{"aaa", "bbb", "ccc"}[i%3], i%4, i) }
	var written atomic.Int64
	write := func() {
		b, i := s.NewBatch(), written.Load()
		b.Set(key(int(i)), disktest.NoiseOf(uint64(i), 4000))
		if err := b.Commit(); err != nil {
			t.Error(err)
		}
		written.Add(1)
	}
	for round := range 3 {
		setAndFlush(t, s, "bbb-2-secret", slices.Concat(disktest.NoiseOf(1, 200), disktest.TestSecret(), disktest.NoiseOf(2, 200)))
		for range 300 {
			write()
		}
		setAndFlush(t, s, "bbb-2-secret", []byte("blank"))
		var writer sync.WaitGroup
		writer.Go(func() {
			for range 300 {
				write()
			}
		})
		err := scrubState(t.Context(), s)
		found := disktest.FilesWithSecret(t, fs, "state")
		writer.Wait()
		testkit.NoError(t, err)
		testkit.Equal(t, fmt.Sprint("found in round ", round), fmt.Sprint(found), "[]")
	}
	for i := range int(written.Load()) {
		if v, err := s.Get(key(i)); err != nil || !bytes.Equal(v, disktest.NoiseOf(uint64(i), 4000)) {
			t.Fatalf("record %d: %v", i, err)
		}
	}
}

// A table from before the first large payload spans the boundaries of all partitions that could exist.
func TestScrubWritesNoTablesForEmptyRanges(t *testing.T) {
	var tables atomic.Int64
	fs := vfs.NewMem()
	c := DefaultStateConfig("state")
	c.Logger = slog.New(slog.DiscardHandler)
	c.FS = errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") {
			tables.Add(1)
		}
		return nil
	}))
	c.NextBoundary = func(key []byte) []byte { return PrefixEnd(key[:1]) }
	s := testkit.Must(OpenState(c))
	defer s.Close()
	fillStateWithSecret(t, s)
	setAndFlush(t, s, "\xff-last", disktest.NoiseOf(1, 3<<20))
	testkit.NoError(t, s.Compact(t.Context(), []byte("a"), []byte("\xff\xff")))
	installNothing(t, s, "bbb", "bbc")
	s.AdmitPayloads(3 << 20)

	tables.Store(0)
	testkit.NoError(t, scrubState(t.Context(), s))
	testkit.Equal(t, "found", fmt.Sprint(disktest.FilesWithSecret(t, fs, "state")), "[]")
	if n := tables.Load(); n > 20 {
		t.Errorf("the scrub wrote %d tables for three records", n)
	}
}
