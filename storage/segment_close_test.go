package storage

import (
	"testing"
)

func TestCloseReleasesRetiringSegments(t *testing.T) {
	fs := newSpyFS(t)
	l, err := OpenLog(damageConfig(fs))
	noError(t, err)
	for i := range uint64(3) {
		commitLog(t, l, func(b *LogBatch) { b.Append(1, []Entry{{Index: i + 1, Term: 1, Data: make([]byte, 40_000)}}) })
	}
	commitLog(t, l, func(b *LogBatch) { b.Truncate(1, LogPosition{2, 1}) })
	noError(t, l.Close())
	equal(t, "open files", fs.open.Load(), 0)
}
