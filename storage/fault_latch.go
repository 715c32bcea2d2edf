package storage

import (
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// faultLatch remembers the first failure of a store and tells the owner of the process. From
// then on the store refuses all commits, flushes and reads. It is also Pebble's logger: what
// Pebble takes for the end of the process is a fault, and its Fatalf returns here.
type faultLatch struct {
	store   string
	log     *slog.Logger
	fatal   func(error)
	first   atomic.Pointer[error]
	watcher *damageWatcher // of damaged tables; nil: a compaction that meets one is a fault
	armed   atomic.Bool    // open: until then a fault is returned, and fatal is not called
}

func (f *faultLatch) get() error {
	if err := f.first.Load(); err != nil {
		return *err
	}
	return nil
}

// arm lets the owner of the process be told from now on, and returns what came before.
func (f *faultLatch) arm() error {
	f.armed.Store(true)
	return f.get()
}

// faultOr returns the first fault, faultOr else err: what Pebble makes of a fault says less than the fault.
func (f *faultLatch) faultOr(err error) error {
	if fault := f.get(); fault != nil {
		return fault
	}
	return err
}

// set returns the first fault, which is err if there was none.
func (f *faultLatch) set(err error) error {
	err = fmt.Errorf("%w: %s: %w", ErrSync, f.store, err)
	if f.first.Load() != nil || !f.first.CompareAndSwap(nil, &err) {
		return f.get()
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

// Infof, Errorf and Fatalf make faults Pebble's logger.

func (f *faultLatch) Infof(format string, args ...any) {
	f.log.Debug("pebble", "store", f.store, "says", fmt.Sprintf(format, args...))
}

func (f *faultLatch) Errorf(format string, args ...any) {
	f.log.Error("pebble", "store", f.store, "says", fmt.Sprintf(format, args...))
}

func (f *faultLatch) Fatalf(format string, args ...any) {
	_ = f.set(fmt.Errorf(format, args...)) //nolint:err113 // Pebble's own words
}

// eventListener reports what fails in the background: a flush or compaction that cannot be
// written, a damaged table that a compaction meets.
func (f *faultLatch) eventListener() *pebble.EventListener {
	l := &pebble.EventListener{
		BackgroundError: f.onBackgroundError,
		DataCorruption: func(info pebble.DataCorruptionInfo) {
			f.log.Error("table damaged", "store", f.store, "file", info.Path, "error", info.Details)
			if f.watcher != nil {
				f.watcher.enqueue(&info, false, info.Details)
			}
		},
		CompactionEnd: func(info pebble.CompactionInfo) {
			switch {
			case f.watcher == nil:
			case info.Err == nil:
				f.watcher.compactions.resume()
			case pebble.IsCorruptionError(info.Err):
				f.watcher.compactions.pause()
			}
		},
		WriteStallBegin: func(info pebble.WriteStallBeginInfo) {
			f.log.Warn("writes stalled", "store", f.store, "reason", info.Reason)
		},
	}
	return l
}

// onBackgroundError takes what flushes and compactions meet. Pebble tries them again for ever. Damage
// that they meet need not be the end: the group that it hurts may be known.
func (f *faultLatch) onBackgroundError(err error) {
	switch {
	case errors.Is(err, pebble.ErrCancelledCompaction):
		// An install met a flush: that begins anew.
	case !pebble.IsCorruptionError(err):
		_ = f.set(err)
	case f.watcher == nil:
		_ = f.set(&CorruptError{Store: f.store, What: "a table", Err: err})
	default:
		f.watcher.enqueue(pebble.ExtractDataCorruptionInfo(err), true, err)
	}
}
