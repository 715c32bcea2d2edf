package raftlog

import (
	"bytes"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/internal/disktest"
)

func TestEachSegmentHasItsOwnNonceAndAnIntactHeader(t *testing.T) {
	fs := vfs.NewMem()
	l := openSpiedLog(t, fs)
	appendSized(t, l, 1, 3, 40_000)
	before := l.DiskBytes()
	testkit.NoError(t, l.Close())
	l = openSpiedLog(t, fs)
	testkit.Equal(t, "disk bytes with one more header", l.DiskBytes(), before+firstFrameOffset)
	nonces := map[uint64]bool{0: true}
	for _, s := range l.kv.(*segmentLog).segments {
		nonces[s.header.nonce] = true
		testkit.Equal(t, "the first block is only the header", bytes.HasPrefix(bytesOfSegment(t, fs, s.header.number), s.header.encodeBlock()), true)
	}
	testkit.Equal(t, "nonces other than zero", len(nonces)-1, 4)
}

// The process ended after it had renamed a recycled file, before or while it wrote the new header.
func TestRecycledFileWithoutItsNewHeaderIsNoSegment(t *testing.T) {
	for _, torn := range []bool{false, true} {
		fs := vfs.NewMem()
		l := openSpiedLog(t, fs)
		appendSized(t, l, 1, 2, 40_000)
		testkit.NoError(t, l.Close())
		old := bytes.Clone(bytesOfSegment(t, fs, 1))
		if torn {
			clear(old[:firstFrameOffset])
		}
		disktest.Write(t, fs, "log/"+segmentName(3), old)
		l = openSpiedLog(t, fs)
		kv := l.kv.(*segmentLog)
		testkit.Equal(t, "active segment, last frame, spares", []int{int(kv.active().header.number), int(kv.lastSeq), len(kv.recycled)}, []int{3, 2, 0})
		testkit.Equal(t, "size of the new file", disktest.FileSize(t, fs, kv.active().path), firstFrameOffset)
		wantEntry(t, l, 1, 2, 40_000)
	}
}

// The frame after a small one lists its group, even after a restart.
func TestLostSmallFrameDamagesOnlyItsGroup(t *testing.T) {
	for _, restart := range []bool{false, true} {
		fs := vfs.NewMem()
		l := openSpiedLog(t, fs)
		appendSized(t, l, 2, 1, 6000)
		appendSized(t, l, 1, 1, 10)
		if restart {
			testkit.NoError(t, l.Close())
			l = openSpiedLog(t, fs)
		}
		appendSized(t, l, 3, 1, 6000)
		testkit.NoError(t, l.Close())
		loseDescriptors(t, fs, 2)
		l = openSpiedLog(t, fs)
		wantCorruptError(t, l.Damaged(1), "read log group 1: record damaged: record missing: log/0000000001.seg: frames 2 to 2 are lost")
		wantEntry(t, l, 2, 1, 6000)
		wantEntry(t, l, 3, 1, 6000)
	}
}

func TestSealedSegmentThatIsTooShortHasLostFrames(t *testing.T) {
	fs := writtenLog(t, true, disktest.Killed())
	front, _, path := frameOf(t, fs, 6)
	disktest.Write(t, fs, path, bytesOfSegment(t, fs, 1)[:front+10])
	l := openSpiedLog(t, fs)
	wantCorruptError(t, l.Damaged(99), "read log frames: record damaged: "+path+": frames 6 to 12 are lost")
	_, last := l.Bounds(3)
	testkit.Equal(t, "last entry", last, 5)
}

// The next segment's header says where a sealed segment ends. A frame that crosses that end, or that
// has another number than the header expects, is not replayed as if nothing had happened.
func TestSealedSegmentIsCheckedAgainstTheHeaders(t *testing.T) {
	for name, c := range map[string]struct {
		segment uint32
		change  func(*segmentHeader)
	}{
		"an earlier end":       {2, func(h *segmentHeader) { h.prevEnd-- }},
		"a later first number": {1, func(h *segmentHeader) { h.firstSeq++ }},
	} {
		fs := writtenLog(t, true, disktest.Killed())
		data := bytesOfSegment(t, fs, c.segment)
		h, _ := parseSegmentHeader(data)
		c.change(&h)
		copy(data, h.encodeBlock())
		testkit.IsError(t, name, openSpiedLog(t, fs).Damaged(3), storage.ErrCorrupt)
	}
}

// Zeros in place of an unreadable block must not be written back: they would look like a torn write.
func TestStartRewritesOnlyReadableFramesThatMayBeUnsynced(t *testing.T) {
	fs := disktest.NewSpyFS(t)
	l := openSpiedLog(t, fs)
	for seq := uint64(1); seq <= 4; seq++ {
		b := l.NewBatch()
		b.Append(1, []storage.Entry{{Index: seq, Data: make([]byte, 10_000)}})
		testkit.NoError(t, b.Commit(seq == 1))
	}
	kv := l.kv.(*segmentLog)
	s := kv.active()
	tail, err := kv.readTail(&segmentFile{path: s.path, header: s.header})
	testkit.NoError(t, err)
	writes := func() int {
		return strings.Count(fs.Changes(func() { testkit.NoError(t, kv.rewriteUnsynced(s, tail)) }), "write")
	}
	testkit.Equal(t, "the header and three frames", writes(), 4)
	fs.On(func(op, name string) error {
		if op == "read" && name == s.path {
			return syscall.EIO
		}
		return nil
	})
	tail.image.file = s.file
	_, err = s.file.ReadAt(make([]byte, storage.BlockSize), 7*storage.BlockSize) // this read marks a block of frame 3 as lost
	testkit.NoError(t, err)
	testkit.Equal(t, "the header and two frames", writes(), 3)
	tail.syncedSeq = 4
	testkit.Equal(t, "the header alone", writes(), 1)
}

func TestFirstFrameAfterAStartSaysThatAllEarlierOnesAreSynced(t *testing.T) {
	fs := vfs.NewMem()
	l := openSpiedLog(t, fs)
	appendSized(t, l, 1, 2, 10)
	truncateUnsynced(t, l, 1, 1)
	testkit.NoError(t, l.Close())
	l = openSpiedLog(t, fs)
	appendSized(t, l, 1, 1, 10)
	f, err := parseDescriptor(bytesOfSegment(t, fs, 2)[firstFrameOffset:], l.kv.(*segmentLog).active().header.nonce)
	testkit.NoError(t, err)
	testkit.Equal(t, "its number, the last synced one", []uint64{f.seq, f.syncedSeq}, []uint64{4, 3})
}
