package raftlog

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/internal/disktest"
)

const detachedSize = 20_000 // three entries fill a segment

// detachAndTruncate appends n entries to group 1, detaches those in full segments, and truncates them. The place of
// entry i is at i-1.
func detachAndTruncate(t *testing.T, l *Log, n int) []storage.EntryPlace {
	t.Helper()
	appendSized(t, l, 1, n, detachedSize)
	places := testkit.Must(l.Detach(1, 1, uint64(n)))
	if len(places) < n-3 || len(places) == n {
		t.Fatalf("%d of %d entries are detached; want all but those of the active segment", len(places), n)
	}
	truncateUnsynced(t, l, 1, uint64(len(places)))
	cleanUpFully(t, l)
	return places
}

func wantDetached(t *testing.T, l *Log, places []storage.EntryPlace) {
	t.Helper()
	for i, p := range places {
		index := uint64(i + 1)
		for _, span := range [][2]int{{0, detachedSize}, {8000, 300}, {detachedSize - 1, 1}} {
			got, err := l.ReadDetached(1, index, p, span[0], span[1], []byte("before"))
			testkit.NoError(t, err)
			if want := append([]byte("before"), disktest.NoiseOf(index, detachedSize)[span[0]:span[0]+span[1]]...); !bytes.Equal(got, want) {
				t.Fatalf("entry %d has other bytes in %v", index, span)
			}
		}
	}
}

// churn writes and truncates enough to reuse every file that the log considers free.
func churn(t *testing.T, l *Log) {
	t.Helper()
	for range 4 {
		appendSized(t, l, 2, 9, detachedSize)
		_, last := l.Bounds(2)
		truncateUnsynced(t, l, 2, last)
		cleanUpFully(t, l)
	}
	testkit.NoError(t, l.ReclaimSpace())
}

func TestDetachedEntriesOutliveTruncationAndRestarts(t *testing.T) {
	fs := disktest.NewSpyFS(t)
	l := openSpiedLog(t, fs)
	places := detachAndTruncate(t, l, 3*(maxOpenDetached+5))
	testkit.IsError(t, "the raft log", testkit.ErrorOf(l.ReadAt(1, 1, 0, 1, nil)), storage.ErrCompacted)
	churn(t, l)
	wantDetached(t, l, places)
	testkit.IsError(t, "a read past the end", testkit.ErrorOf(l.ReadDetached(1, 1, places[0], detachedSize, 1, nil)), storage.ErrRange)
	disk := fs.MemFS
	for range 2 {
		disk = disk.CrashClone(vfs.CrashCloneCfg{})
		l = openSpiedLog(t, disk)
		churn(t, l)
		wantDetached(t, l, places)
		testkit.NoError(t, l.CheckSegments([]storage.DetachedRange{{Segment: places[0].Segment}}))
	}
}

// The log forgets at a restart which segments have detached entries. A segment that was not retired yet must be kept too.
func TestSegmentThatIsRetiredAfterARestartIsKept(t *testing.T) {
	fs := disktest.NewSpyFS(t)
	l := openSpiedLog(t, fs)
	appendSized(t, l, 1, 10, detachedSize)
	places := testkit.Must(l.Detach(1, 1, 6))
	l = openSpiedLog(t, fs.CrashClone(vfs.CrashCloneCfg{}))
	truncateUnsynced(t, l, 1, 10)
	churn(t, l)
	wantDetached(t, l, places)
}

func TestReleasedSegmentsLeaveTheDisk(t *testing.T) {
	fs := disktest.NewSpyFS(t)
	l := openSpiedLog(t, fs)
	places := detachAndTruncate(t, l, 60)
	wantDetached(t, l, places)
	before := l.DiskBytes()
	testkit.Equal(t, "detached files count as the log's size", before > 60*detachedSize, true)
	for _, s := range l.DetachedSegments()[1:] {
		l.Release(s.Number)
	}
	testkit.NoError(t, l.ReclaimSpace())
	wantDetached(t, l, places[:3])
	testkit.Equal(t, "most of the space is free", l.DiskBytes() < before/4, true)
	testkit.Equal(t, "few files are left", len(testkit.Must(fs.List("log"))) < 7, true)
	wantCorruptError(t, l.CheckSegments([]storage.DetachedRange{{Segment: places[10].Segment}}), segmentName(uint32(places[10].Segment)))
	testkit.IsError(t, "a late read", testkit.ErrorOf(l.ReadDetached(1, 11, places[10], 0, detachedSize, nil)), storage.ErrCorrupt)
}

// Older programs delete retired files when they start, so they must refuse the folder. Until an entry is detached, a node
// can return to them.
func TestOnlyDetachingRaisesTheFormat(t *testing.T) {
	fs := disktest.NewSpyFS(t)
	l := openSpiedLog(t, fs)
	openAsOlder := func() error {
		return storage.CheckFormat(fs.CrashClone(vfs.CrashCloneCfg{}), "log", "log", storage.LogFormat, storage.LogFormat)
	}
	appendSized(t, l, 1, 1, detachedSize)
	testkit.Equal(t, "detached from the active segment", len(testkit.Must(l.Detach(1, 1, 1))), 0)
	testkit.NoError(t, openAsOlder())
	appendSized(t, l, 1, 5, detachedSize)
	testkit.Must(l.Detach(1, 1, 1))
	testkit.IsError(t, "an older program", openAsOlder(), storage.ErrFormat)
}

func TestStartReadsNoDetachedFile(t *testing.T) {
	readsAtStart := func(entries int) int {
		fs := disktest.NewSpyFS(t)
		l := openSpiedLog(t, fs)
		detachAndTruncate(t, l, entries)
		churn(t, l)
		copied := spiedCopy(t, fs.MemFS)
		return copied.Reads(func() { openSpiedLog(t, copied) })
	}
	testkit.Equal(t, "reads with ten times the backlog", readsAtStart(300), readsAtStart(30))
}

func TestDamageInADetachedEntryIsFound(t *testing.T) {
	fs := disktest.NewSpyFS(t)
	l := openSpiedLog(t, fs)
	p := detachAndTruncate(t, l, 9)[1]
	damageChunk(t, fs.MemFS, entryKey(1, 2, 1))
	for _, n := range []int{10, chunkDataSize + 1} {
		wantCorruptError(t, testkit.ErrorOf(l.ReadDetached(1, 2, p, chunkDataSize, n, nil)), "group 1 index 2 chunk 1")
	}
	want := disktest.NoiseOf(2, detachedSize)
	clear(want[chunkDataSize : 2*chunkDataSize])
	testkit.Equal(t, "the other chunks are salvaged", bytes.Equal(testkit.Must(l.SalvageDetached(1, 2, p)), want), true)
}

func TestScrubWaitsForDetachedFiles(t *testing.T) {
	fs := disktest.NewSpyFS(t)
	l := openSpiedLog(t, fs)
	truncateUnsynced(t, l, 3, appendSecret(t, l, 3, 0))
	places := detachAndTruncate(t, l, 10)
	testkit.IsError(t, "the scrub", l.Scrub(t.Context(), disktest.ScrubPacer{}), ErrDetachedLeft)
	wantDetached(t, l, places)
	for _, s := range l.DetachedSegments() {
		testkit.IsError(t, "before the last release", l.FinishScrub(), ErrDetachedLeft)
		testkit.Equal(t, "blocks the scrub", s.BlocksScrub, true)
		l.Release(s.Number)
	}
	testkit.NoError(t, l.FinishScrub())
	testkit.Equal(t, "found after", fmt.Sprint(disktest.FilesWithSecret(t, fs.CrashClone(vfs.CrashCloneCfg{}), "log")), "[]")
}

// A scrub removes the old files once their entries are relocated. So no entry may be detached in an old file meanwhile.
func TestNothingIsDetachedInFilesThatAScrubReplaces(t *testing.T) {
	l := openSpiedLog(t, disktest.NewSpyFS(t))
	appendSized(t, l, 1, 9, detachedSize)
	var pacer disktest.ScrubPacer
	tried := false
	pacer.Copying = func(int) bool {
		if !tried {
			testkit.Equal(t, "detached", len(testkit.Must(l.Detach(1, 1, 9))), 0)
		}
		tried = true
		return true
	}
	testkit.NoError(t, l.Scrub(t.Context(), pacer))
	testkit.Equal(t, "tried", tried, true)
}
