package storage

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// faultLatch records the first failure of a store, such as a failed fsync, and calls the Fatal
// callback, which ends the process. From then on the store refuses all commits, flushes and reads.
//
// It is also Pebble's logger: Fatalf records a fault and returns, instead of exiting.
type faultLatch struct {
	store   string
	log     *slog.Logger
	fatal   func(error)
	first   atomic.Pointer[error]
	watcher *damageWatcher // if nil, damage found by a compaction is a fault
	armed   atomic.Bool    // set once the store is open; before that, fatal is not called
	// undeleted holds the paths of obsolete table files that Pebble could not delete. Pebble does not retry these deletions.
	undeleted sync.Map
}

// FaultRecorder remembers a store's first failed write or fsync. It is an interface to keep Pebble's types out of the raft log. Otherwise
// the compiler would compile Pebble's generic types again in every package that uses the log.
type FaultRecorder interface {
	Arm() error
	Get() error
	Set(err error) error
	FaultOr(err error) error
}

// NewFaultRecorder returns a FaultRecorder for the named store. After Arm, the first failed write or fsync calls the given function.
func NewFaultRecorder(store string, log *slog.Logger, fatal func(error)) FaultRecorder {
	return &faultLatch{store: store, log: log, fatal: fatal}
}

func (f *faultLatch) Get() error {
	if err := f.first.Load(); err != nil {
		return *err
	}
	return nil
}

// Arm enables the fatal callback. If a write or fsync has already failed, Arm returns that error.
func (f *faultLatch) Arm() error {
	f.armed.Store(true)
	return f.Get()
}

// FaultOr returns the store's first write or fsync error, or err if there was none. Pebble's later errors say less about the cause.
func (f *faultLatch) FaultOr(err error) error {
	return cmp.Or(f.Get(), err)
}

// Set records err as the store's fault and calls the fatal callback, unless a fault is already recorded. It
// returns the first recorded fault.
func (f *faultLatch) Set(err error) error {
	err = fmt.Errorf("%w: %s: %w", ErrSync, f.store, err)
	if f.first.Load() != nil || !f.first.CompareAndSwap(nil, &err) {
		return f.Get()
	}
	if !f.armed.Load() {
		return err
	}
	f.log.Error("storage failed, the node must stop", "store", f.store, "error", err)
	if f.fatal != nil {
		f.fatal(err)
	}
	return err
}

// Infof, Errorf and Fatalf implement pebble.Logger.

func (f *faultLatch) Infof(format string, args ...any) {
	f.log.Debug("pebble", "store", f.store, "says", fmt.Sprintf(format, args...))
}

func (f *faultLatch) Errorf(format string, args ...any) {
	f.log.Error("pebble", "store", f.store, "says", fmt.Sprintf(format, args...))
}

func (f *faultLatch) Fatalf(format string, args ...any) {
	_ = f.Set(fmt.Errorf(format, args...)) //nolint:err113 // Pebble's own words
}

// eventListener handles Pebble's background events: failed flushes and compactions, damaged tables
// and write stalls.
func (f *faultLatch) eventListener() *pebble.EventListener {
	l := &pebble.EventListener{
		BackgroundError: f.onBackgroundError,
		DataCorruption: func(info pebble.DataCorruptionInfo) {
			if f.Get() != nil { // Pebble misses the tables that were not written
				return
			}
			f.log.Error("table damaged", "store", f.store, "file", info.Path, "error", fmt.Sprint(info.Details)) // slog would add Pebble's stack traces
			if f.watcher != nil {
				f.watcher.enqueue(&info, false, info.Details)
			}
		},
		CompactionEnd: func(info pebble.CompactionInfo) {
			switch {
			case f.watcher == nil:
			case info.Err == nil:
				f.watcher.compactions.resume()
			case pebble.IsCorruptionError(info.Err), errors.Is(info.Err, ErrNoRoom):
				f.watcher.compactions.pause()
			}
		},
		TableDeleted: func(info pebble.TableDeleteInfo) {
			if info.Err != nil {
				f.undeleted.Store(info.Path, nil)
			}
		},
		WriteStallBegin: func(info pebble.WriteStallBeginInfo) {
			f.log.Warn("writes stalled", "store", f.store, "reason", info.Reason)
		},
	}
	return l
}

// onBackgroundError handles an error of a flush or compaction, which Pebble would retry forever.
// Damage is not fatal if the watcher can attribute it to groups.
func (f *faultLatch) onBackgroundError(err error) {
	switch {
	case errors.Is(err, pebble.ErrCancelledCompaction):
		// An install cancelled a flush, which Pebble restarts.
	case errors.Is(err, ErrNoRoom):
		f.log.Warn("a compaction does not fit on the disk, and is tried again later: free disk space", "store", f.store)
	case !pebble.IsCorruptionError(err):
		_ = f.Set(err)
	case f.watcher == nil:
		_ = f.Set(&CorruptError{Store: f.store, What: "a table", Err: err})
	default:
		f.watcher.enqueue(pebble.ExtractDataCorruptionInfo(err), true, err)
	}
}
