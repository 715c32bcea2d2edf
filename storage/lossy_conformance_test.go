package storage_test

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/faultfs"
	"github.com/waystation/waystation/storage/storagetest"
)

func newLossy(t *testing.T, fs storage.FS, seed uint64, through int) *faultfs.LossyFS {
	t.Helper()
	l, err := faultfs.NewLossyFS(faultfs.LossyConfig{FS: fs, Dir: "data", Seed: seed, WriteThroughPercent: through})
	testkit.NoError(t, err)
	return l
}

// lossyDisk is the disk under a LossyFS whose process is killed. Exactly the bytes that the LossyFS
// wrote through survive.
type lossyDisk struct {
	crashDisk
	below *vfs.MemFS
}

func (d *lossyDisk) start(seed uint64) {
	through := []int{0, 20, 100}[seed%3]
	d.fsys = newLossy(d.t, d.below, seed, through)
}

func (d *lossyDisk) Crash(seed uint64) {
	left := d.below.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: newRNG(seed, 5)})
	d.abandon()
	d.below = left
	d.start(seed)
}

func TestLossyConformance(t *testing.T) {
	t.Parallel()
	seed := uint64(0)
	storagetest.Run(t, func(t *testing.T) storagetest.Disk {
		d := &lossyDisk{crashDisk: crashDisk{t: t}, below: vfs.NewCrashableMem()}
		t.Cleanup(d.abandon)
		seed++
		d.start(seed)
		return d
	})
}
