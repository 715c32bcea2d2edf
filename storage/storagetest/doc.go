// Package storagetest is the conformance suite for storage.KV and storage.LogKV. It tests Pebble,
// the segment files and memstore through raftlog.Log and storage.State. Start with Run in doc.go.
//
// It also has two faulty disks for tests, BadSectors and PageCache, and the faulty store FailingKV.
package storagetest

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/storage"
	"github.com/waystation/waystation/storage/raftlog"
)

// Disk is the storage that outlives a process. One log and one state at a time are open on it.
type Disk interface {
	OpenLog() (*raftlog.Log, error)
	OpenState() (*storage.State, error)
	// Crash simulates a power loss. Synced data survives, and the seed decides about the rest. Open
	// stores are abandoned, and need not be closed.
	Crash(seed uint64)
}

// Run runs the whole suite. fresh returns an empty disk.
func Run(t *testing.T, fresh func(t *testing.T) Disk) {
	t.Run("Log", func(t *testing.T) { runLog(t, fresh) })
	t.Run("State", func(t *testing.T) { runState(t, fresh) })
	t.Run("Stage", func(t *testing.T) { runStage(t, fresh) })
	t.Run("InstallCrash", func(t *testing.T) { runInstallCrash(t, fresh) })
	t.Run("LogCrash", func(t *testing.T) { eachSeed(t, fresh, 1, crashSeeds(8), testLogCrash) })
	t.Run("StateCrash", func(t *testing.T) { eachSeed(t, fresh, 2, crashSeeds(3), testStateCrash) })
	t.Run("StateFamilies", func(t *testing.T) { eachSeed(t, fresh, 4, crashSeeds(3), testStateFamilies) })
	t.Run("Discipline", func(t *testing.T) { eachSeed(t, fresh, 3, crashSeeds(3), testDiscipline) })
}

// eachSeed runs a crash test on an empty disk for each seed. The stream argument selects a separate random sequence for each test.
func eachSeed(t *testing.T, fresh func(t *testing.T) Disk, stream, seeds uint64, test func(*testing.T, Disk, *rand.Rand)) {
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { test(t, fresh(t), rand.New(rand.NewPCG(seed, stream))) })
	}
}

// numberAt returns the number that is stored under key, or 0 if there is none.
func numberAt(r storage.Reader, key []byte) (uint64, error) {
	v, err := r.Get(key)
	if err == storage.ErrNotFound { //nolint:errorlint // it must not be wrapped
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(v), nil
}

func number(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

func openLog(t *testing.T, d Disk) *raftlog.Log {
	t.Helper()
	l, err := d.OpenLog()
	testkit.NoError(t, err)
	return l
}

func openState(t *testing.T, d Disk) *storage.State {
	t.Helper()
	s, err := d.OpenState()
	testkit.NoError(t, err)
	return s
}

// data returns size bytes that differ with the seed.
func data(seed uint64, size int) []byte {
	b := make([]byte, size)
	for i := range b {
		seed = seed*6364136223846793005 + 1442695040888963407
		b[i] = byte(seed >> 56)
	}
	return b
}
