package raftlog

import (
	"bytes"
	"log/slog"
	"math/rand/v2"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
)

// Commits of several writes have chunks that reach from one write into the next.
func TestCommitThatSeveralGoroutinesEncodeIsReadAfterARestart(t *testing.T) {
	c := DefaultLogConfig(t.TempDir())
	c.Logger, c.SegmentBytes, c.Encoders = slog.New(slog.DiscardHandler), 16<<20, 3
	l, random := testkit.Must(OpenLog(c)), rand.NewChaCha8([32]byte{})
	var want []storage.Entry
	for _, sizes := range [][]int{{0, 1}, {300 << 10, 7, chunkDataSize, 0, 200 << 10}, {3 << 20, 1 << 20, 5}, {100}} {
		from := len(want)
		for _, size := range sizes {
			want = append(want, storage.Entry{Index: uint64(len(want) + 1), Term: 1, Data: make([]byte, size)})
			testkit.Must(random.Read(want[len(want)-1].Data))
		}
		b := l.NewBatch()
		b.Append(1, want[from:])
		testkit.NoError(t, b.Commit(true))
	}
	testkit.NoError(t, l.Close())
	l = testkit.Must(OpenLog(c))
	defer l.Close()
	got := testkit.Must(l.Entries(1, 1, uint64(len(want)+1), 1<<30))
	testkit.Equal(t, "entries, damage", []any{len(got), l.Damaged(1)}, []any{len(want), nil})
	for i := range got {
		if !bytes.Equal(got[i].Data, want[i].Data) {
			t.Errorf("entry %d differs", got[i].Index)
		}
	}
}
