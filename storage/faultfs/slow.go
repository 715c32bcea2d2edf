package faultfs

import (
	"cmp"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// SlowFS delays each sync of a file or folder. It is safe for concurrent use.
type SlowFS struct {
	vfs.FS // the underlying file system, wrapped to add the delay
	delay  atomic.Int64
}

// NewSlowFS wraps fs; nil means the real disk. There is no delay until SetSyncDelay is called.
func NewSlowFS(fs vfs.FS) *SlowFS {
	s := &SlowFS{}
	s.FS = errorfs.Wrap(cmp.Or(fs, vfs.Default), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData {
			s.DelaySync()
		}
		return nil
	}))
	return s
}

// SetSyncDelay sets the delay of all syncs that start from now on.
func (s *SlowFS) SetSyncDelay(delay time.Duration) { s.delay.Store(int64(delay)) }

// DelaySync sleeps for the current delay. The log calls it before a synced direct write, which
// bypasses the vfs.File and so would not be delayed otherwise.
func (s *SlowFS) DelaySync() {
	if d := s.delay.Load(); d > 0 {
		time.Sleep(time.Duration(d))
	}
}
