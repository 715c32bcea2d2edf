package storage_test

import (
	"log/slog"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/internal/disktest"
	"github.com/waystation/waystation/storage/raftlog"
	"github.com/waystation/waystation/storage/storagetest"
)

// crashDisk simulates power losses. Each unsynced block and directory entry survives with some
// probability, so writes are torn and reordered.
type crashDisk struct {
	t    *testing.T
	fs   *vfs.MemFS
	fsys storage.FS // what the stores see; nil: fs itself
	open []func() error

	opened int // states opened; every second one gets tiny buffers, and so drains constantly
}

func newCrashDisk(t *testing.T) *crashDisk {
	d := &crashDisk{t: t, fs: vfs.NewCrashableMem()}
	t.Cleanup(d.abandon)
	return d
}

func (d *crashDisk) seen() storage.FS {
	if d.fsys != nil {
		return d.fsys
	}
	return d.fs
}

func (d *crashDisk) OpenLog() (*raftlog.Log, error) {
	l, err := raftlog.OpenLog(smallLog(d.seen()))
	if err == nil {
		d.open = append(d.open, l.Close)
	}
	return l, err
}

func (d *crashDisk) OpenState() (*storage.State, error) {
	s, err := storage.OpenState(smallState(d.seen()))
	if err == nil {
		d.open = append(d.open, s.Close)
		if d.opened++; d.opened%2 == 0 {
			storage.SmallBuffers(s, 5)
		}
	}
	return s, err
}

func (d *crashDisk) Crash(seed uint64) {
	r := newRNG(seed, 4)
	left := d.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: r.IntN(101), RNG: r})
	d.abandon()
	d.fs = left
}

func newRNG(seed, stream uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, stream)) }

// abandon closes the stores that still use the disk from before the crash.
func (d *crashDisk) abandon() {
	for _, closeStore := range d.open {
		if err := closeStore(); err != nil {
			d.t.Errorf("close: %v", err)
		}
	}
	d.open = nil
}

func smallLog(fs storage.FS) raftlog.LogConfig {
	c := raftlog.DefaultLogConfig("data/log")
	c.FS, c.Logger, c.SegmentBytes = fs, slog.New(slog.DiscardHandler), 256<<10
	c.Nonce = disktest.Nonces(3)
	return c
}

func smallState(fs storage.FS) storage.StateConfig {
	c := storage.DefaultStateConfig("data/state")
	c.FS, c.Logger = fs, slog.New(slog.DiscardHandler)
	c.CacheBytes, c.MemTableBytes = 4<<20, 256<<10
	c.Groups = func() []storage.RaftGroupRange { return nil }
	c.Damaged = func(d storage.Damage) { panic(d.Err) } // these tests cause no damage
	return c
}

func TestConformance(t *testing.T) {
	t.Parallel()
	storagetest.Run(t, func(t *testing.T) storagetest.Disk { return newCrashDisk(t) })
}
