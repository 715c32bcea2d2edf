package storage_test

import (
	"encoding/binary"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// hintFS simulates a page cache that is filled only by hints, which are calls of Prefetch. Each hint returns an error, but all reads must still succeed.
type hintFS struct {
	vfs.FS
	mu                  sync.Mutex
	misses, hintedBytes int64
}

type hintFile struct {
	vfs.File
	fs     *hintFS
	hinted [][2]int64
}

func (fs *hintFS) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	return fs.wrap(fs.FS.Open(name, o...))
}

func (fs *hintFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return fs.wrap(fs.FS.OpenReadWrite(name, c, o...))
}

func (fs *hintFS) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return &hintFile{File: f, fs: fs}, nil
}

// take returns two counters and resets them: how many reads were not covered by a hint, and how many bytes were hinted.
func (fs *hintFS) take() (misses, hintedBytes int64) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	misses, hintedBytes, fs.misses, fs.hintedBytes = fs.misses, fs.hintedBytes, 0, 0
	return misses, hintedBytes
}

func (f *hintFile) Prefetch(off, n int64) error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	f.hinted, f.fs.hintedBytes = append(f.hinted, [2]int64{off, off + n}), f.fs.hintedBytes+n
	return errors.ErrUnsupported
}

func (f *hintFile) ReadAt(p []byte, off int64) (int, error) {
	f.fs.mu.Lock()
	if !slices.ContainsFunc(f.hinted, func(r [2]int64) bool { return r[0] <= off && off < r[1] }) {
		f.fs.misses++
	}
	f.fs.mu.Unlock()
	return f.File.ReadAt(p, off)
}

const backlogPackets, backlogPacketBytes, backlogLanes = 400, 10_000, 50

// readBacklog reads all packets of one lane before the next lane. In the files, the lanes' packets are interleaved.
func readBacklog(t *testing.T, fs *hintFS, read func(packet int)) {
	t.Helper()
	fs.take()
	for lane := range backlogLanes {
		for packet := lane; packet < backlogPackets; packet += backlogLanes {
			read(packet)
		}
		if lane == 0 {
			if _, hinted := fs.take(); hinted > backlogPackets*backlogPacketBytes/5 {
				t.Errorf("%d bytes were read ahead for one lane", hinted)
			}
		}
	}
	if misses, hinted := fs.take(); misses > backlogPackets/4 || hinted > backlogPackets*backlogPacketBytes*5/4 {
		t.Errorf("%d reads needed the disk, and %d bytes were read ahead", misses, hinted)
	}
}

func TestBacklogInTheLogIsReadAhead(t *testing.T) {
	// In the second case, large entries alternate with the entries of another partition, which is not read.
	for _, c := range []struct{ perEntry, groups int }{{1, 1}, {40, 2}} {
		fs, cfg := &hintFS{FS: vfs.NewMem()}, raftlog.DefaultLogConfig("log")
		cfg.FS, cfg.Logger = fs, slog.New(slog.DiscardHandler)
		l := testkit.Must(raftlog.OpenLog(cfg))
		b := l.NewBatch()
		for i := range backlogPackets / c.perEntry {
			for g := range c.groups {
				b.Append(storage.RaftGroupID(g), []storage.Entry{{Index: uint64(i + 1), Term: 1, Data: make([]byte, c.perEntry*backlogPacketBytes)}})
			}
		}
		testkit.NoError(t, b.Commit(true))
		readBacklog(t, fs, func(packet int) {
			index, off := uint64(packet/c.perEntry+1), packet%c.perEntry*backlogPacketBytes
			l.ReadAhead(0, index, off, backlogPacketBytes)
			testkit.Must(l.ReadAt(0, index, off, backlogPacketBytes, nil))
		})
		testkit.NoError(t, l.Close())
	}
}

func TestBacklogInTheStateIsReadAhead(t *testing.T) {
	fs, cfg := &hintFS{FS: vfs.NewMem()}, storage.DefaultStateConfig("state")
	cfg.FS, cfg.Logger = fs, slog.New(slog.DiscardHandler)
	s := testkit.Must(storage.OpenState(cfg))
	key := func(packet int) []byte { return binary.BigEndian.AppendUint32([]byte{1}, uint32(packet)) }
	b, value, noise := s.NewBatch(), make([]byte, backlogPacketBytes), rand.NewChaCha8([32]byte{})
	for packet := range backlogPackets {
		testkit.Must(noise.Read(value))
		b.Set(key(packet), value)
	}
	testkit.NoError(t, errors.Join(b.Commit(), s.Flush(), s.Close()))
	s = testkit.Must(storage.OpenState(cfg))
	readBacklog(t, fs, func(packet int) { testkit.Must(s.Get(key(packet))) })
	testkit.NoError(t, s.Close())
}
