package storage

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/internal/testkit"
)

func openWatchedState(t *testing.T) (s *State, commit func(func(*StateBatch))) {
	cfg := DefaultStateConfig("state")
	cfg.FS, cfg.Logger = vfs.NewMem(), slog.New(slog.DiscardHandler)
	s = testkit.Must(OpenState(cfg))
	t.Cleanup(func() { testkit.NoError(t, s.Close()) })
	return s, func(write func(*StateBatch)) {
		b := s.NewBatch()
		write(b)
		testkit.NoError(t, b.Commit())
	}
}

func TestWatchListsTheChangesOfItsFamily(t *testing.T) {
	s, commit := openWatchedState(t)
	w := s.Watch([]byte("aa"), 1000, func(key []byte) bool { return key[2] == 'i' })
	expect := func(what, want string, logs ...*ChangeLog) {
		t.Helper()
		c := MergeChanges(append(logs, w.Cut())...)
		testkit.Equal(t, what, fmt.Sprintf("%s %s %s %v", c.Keys, c.Deleted, c.Unknown, c.Replaced), want)
	}
	commit(func(b *StateBatch) { b.Set([]byte("aay2"), nil); b.Delete([]byte("aax")); b.Set([]byte("aai"), nil) })
	earlier := w.Cut()
	commit(func(b *StateBatch) {
		b.Set([]byte("aay1"), make([]byte, 2*maxBufferedBatchBytes))
		b.Delete([]byte("aax"))
	})
	commit(func(b *StateBatch) {
		b.Set([]byte("aaz"), nil)
		b.Set([]byte("bbq"), nil)
		b.DeleteRange([]byte("bbq"), []byte("bbr"))
	})
	commit(func(b *StateBatch) { b.DeleteRange([]byte("aar1"), []byte("aas")) })
	expect("all kinds of batches", "[aax aay1 aay2 aaz] [{aar1 aas}] [] false", earlier)

	for i := range 1000 {
		commit(func(b *StateBatch) { b.Set(fmt.Append(nil, "aam", i), nil) })
	}
	commit(func(b *StateBatch) { b.Set([]byte("aax"), nil) })
	expect("too many keys", "[aax] [] [{aam aan}] false")

	commit(func(b *StateBatch) { b.DeleteRange([]byte("aa"), []byte("ab")) })
	expect("a deletion of several tables", "[] [] [] true")

	testkit.NoError(t, testkit.Must(s.NewStage(1)).Seal())
	testkit.NoError(t, s.Install(1, []byte("aa"), []byte("ab")))
	expect("a snapshot", "[] [] [] true")

	w.Close()
	commit(func(b *StateBatch) { b.Set([]byte("aax"), nil) })
	expect("closed", "[] [] [] false")
}

func TestCursorReadsDuringItsScan(t *testing.T) {
	s, commit := openWatchedState(t)
	commit(func(b *StateBatch) {
		b.Set([]byte("aax1"), nil)
		b.Set([]byte("aax2"), []byte("2"))
		b.Set([]byte("aax4"), nil)
	})
	snapshot := s.SnapshotRange([]byte("aa"), []byte("ab"))
	c := snapshot.NewCursor()
	commit(func(b *StateBatch) { b.Set([]byte("aax3"), nil) })
	var seen []string
	for range 2 {
		testkit.NoError(t, c.Scan([]byte("aax"), []byte("aax4"), func(k, _ []byte) bool {
			testkit.IsError(t, "a later key", testkit.ErrorOf(c.Get([]byte("aax3"))), ErrNotFound)
			seen = append(seen, fmt.Sprintf("%s=%s", k, testkit.Must(c.Get(k))))
			return true
		}))
	}
	testkit.Prints(t, "records", "[aax1= aax2=2 aax1= aax2=2]", seen)
	c.Close()
	testkit.NoError(t, snapshot.Close())
}
