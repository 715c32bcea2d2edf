package storage

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage/internal/disktest"
)

// TestCompact: deleted keys of a range free their disk space without further writes, and keys
// outside the range stay.
func TestCompact(t *testing.T) {
	s, _ := stateOn(t, vfs.NewMem())
	defer func() { _ = s.Close() }()
	const number, size = 6, 1 << 20
	commit := func(change func(b *StateBatch)) {
		t.Helper()
		b := s.NewBatch()
		change(b)
		testkit.NoError(t, b.Commit())
	}
	for i := range number {
		commit(func(b *StateBatch) {
			b.Set(fmt.Appendf(nil, "gone%d", i), disktest.NoiseOf(uint64(i), size))
			b.Set(fmt.Appendf(nil, "kept%d", i), disktest.NoiseOf(uint64(i), 1000))
		})
		testkit.NoError(t, s.Flush())
	}
	usage := func() int64 {
		t.Helper()
		n, err := s.EstimateDiskUsage([]byte("gone"), []byte("gonf"))
		testkit.NoError(t, err)
		return n
	}
	if n := usage(); n < number*size || n > 2*number*size {
		t.Fatalf("%d bytes are said to be used by %d", n, number*size)
	}
	for i := range number {
		commit(func(b *StateBatch) { b.Delete(fmt.Appendf(nil, "gone%d", i)) })
	}
	testkit.NoError(t, s.Flush())
	if n := usage(); n < number*size {
		t.Fatalf("%d bytes are used before the compaction: it has nothing to show", n)
	}
	testkit.NoError(t, s.Compact(t.Context(), []byte("gone"), []byte("gonf")))
	if n := usage(); n > size/10 {
		t.Errorf("%d bytes are still used", n)
	}
	testkit.Until(t, time.Minute, time.Millisecond, "the deletion of the files", func() bool { return s.DiskBytes() <= size })
	for i := range number {
		if v, err := s.Get(fmt.Appendf(nil, "kept%d", i)); err != nil || string(v) != string(disktest.NoiseOf(uint64(i), 1000)) {
			t.Errorf("kept%d: %v", i, err)
		}
		if _, err := s.Get(fmt.Appendf(nil, "gone%d", i)); !errors.Is(err, ErrNotFound) {
			t.Errorf("gone%d: %v", i, err)
		}
	}
}

// The parts of a range are adjacent and cover it.
func TestSplitRange(t *testing.T) {
	s, _ := stateOn(t, vfs.NewMem())
	defer func() { _ = s.Close() }()
	for _, key := range []string{"a", "k1", "k2", "k3", "k4", "k5", "z"} {
		b := s.NewBatch()
		b.Set([]byte(key), disktest.NoiseOf(1, 10_000))
		testkit.NoError(t, errors.Join(b.Commit(), s.Flush()))
	}
	parts, err := s.SplitRange([]byte("k"), []byte("l"), 20_000)
	got := ""
	for _, p := range parts {
		got += fmt.Sprintf("[%s %s %d]", p.Lower, p.Upper, p.Bytes/10_000)
	}
	if want := "[k k3 2][k3 k5 2][k5 l 1]"; got != want || err != nil {
		t.Errorf("parts %s, %v; want %s", got, err, want)
	}
}

// Pebble lists new tables by age. Two tables with the same first key cannot be divided.
func TestPartsAreInKeyOrderAndNeverEmpty(t *testing.T) {
	s, _ := openSpiedState(t, vfs.NewMem())
	testkit.NoError(t, s.Flush())
	for _, key := range []string{"k3x", "k2x", "k2x", "k1x"} {
		testkit.NoError(t, errors.Join(setKey(s, key, 1), s.Flush()))
	}
	for upper, want := range map[string]string{"l": "[k k2x][k2x k3x][k3x l]", "k3x": "[k k2x][k2x k3x]", "k0": "[k k0]"} {
		parts, err := s.SplitRange([]byte("k"), []byte(upper), 1)
		testkit.NoError(t, err)
		got := ""
		for _, p := range parts {
			got += fmt.Sprintf("[%s %s]", p.Lower, p.Upper)
		}
		testkit.Equal(t, "parts", got, want)
	}
}

// The replaced range lies in the middle of a file, so both ends must be copied before the file is freed.
func TestFreeReplacedCopiesAllOfAFileOrNothing(t *testing.T) {
	const kept, replaced = 200 << 10, 1 << 20
	fs := vfs.NewMem()
	s, _ := stateOn(t, fs)
	defer s.Close()
	testkit.NoError(t, s.Flush()) // opening deletes a key, and Pebble would rewrite a file with that tombstone by itself
	b := s.NewBatch()
	b.Set([]byte("aaa"), disktest.NoiseOf(1, kept))
	b.Set([]byte("bbb"), slices.Concat(disktest.NoiseOf(2, replaced), disktest.TestSecret()))
	b.Set([]byte("ccc"), disktest.NoiseOf(3, kept))
	testkit.NoError(t, errors.Join(b.Commit(), s.Flush()))
	compactAll(t, s)
	installNothing(t, s, "bbb", "bbc")

	copies := 0
	pacer := disktest.ScrubPacer{Pacer: disktest.Pacer{Copying: func(int) bool { copies++; return true }}}
	pacer.Room = func(n int64) bool { return n <= kept*3/2 }
	testkit.NoError(t, s.FreeReplaced(t.Context(), pacer))
	testkit.Equal(t, "copies with room for one end", copies, 0)
	testkit.Equal(t, "files with the replaced range", len(disktest.FilesWithSecret(t, fs, "state")), 1)

	pacer.Room = nil
	testkit.NoError(t, s.FreeReplaced(t.Context(), pacer))
	testkit.Until(t, 20*time.Second, scrubPollInterval, "the file's deletion", func() bool { return len(disktest.FilesWithSecret(t, fs, "state")) == 0 })
	var keys []string
	testkit.NoError(t, s.Scan(nil, nil, func(k, _ []byte) bool { keys = append(keys, string(k)); return true }))
	testkit.Equal(t, "records", fmt.Sprint(keys), "[aaa ccc]")
}
