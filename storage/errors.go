package storage

import (
	"errors"
	"fmt"
)

// Both the log and the state return these errors.
var (
	// ErrNotFound means that a key does not exist.
	ErrNotFound = errors.New("not found")
	// ErrCompacted means that an entry was truncated. Payloads that are still needed are in the
	// spill.
	ErrCompacted = errors.New("entry compacted")
	// ErrUnavailable means that an entry is not in the log yet.
	ErrUnavailable = errors.New("entry unavailable")
	// ErrRange means that a read is beyond the end of an entry, or that a key is outside the
	// allowed range.
	ErrRange = errors.New("out of range")
	// ErrGap means that an appended entry does not follow the group's last entry.
	ErrGap = errors.New("append leaves a gap")
	// ErrOrder means that keys are not in ascending order.
	ErrOrder = errors.New("key out of order")
	// ErrSync means that a write or a sync failed. The content of the disk is unknown: do not
	// retry, and end the process.
	ErrSync = errors.New("write not durable")
	// ErrCorrupt matches every CorruptError in errors.Is.
	ErrCorrupt = errors.New("record damaged")
	// ErrFormat means that a folder has a format which this program does not know.
	ErrFormat = errors.New("unknown storage format")
	// ErrNoRoom means that a write was refused because the disk is too full.
	ErrNoRoom = errors.New("no room on disk")
	// ErrLocked means that another process owns the data folder.
	ErrLocked = errors.New("data folder in use")
	// ErrClosed is returned by every call after Close.
	ErrClosed = errors.New("store closed")

	ErrChecksum = errors.New("checksum mismatch") // a CorruptError may wrap this error or one of the next two
	ErrLength   = errors.New("wrong length")
	ErrMissing  = errors.New("record missing")
)

// CorruptError identifies a record whose bytes cannot be trusted. Such a record is never served and
// never skipped: its replica must stop and report the error.
type CorruptError struct {
	Store string // "log" or "state"
	Key   []byte
	What  string // the key in words, if the store knows it: "group 3 index 17 chunk 2"
	Err   error  // the cause
}

// Error names the store, the record and what is wrong.
func (e *CorruptError) Error() string {
	if len(e.Key) == 0 {
		return fmt.Sprintf("read %s %s: record damaged: %v", e.Store, e.What, e.Err)
	}
	if e.What == "" {
		return fmt.Sprintf("read %s key %x: record damaged: %v", e.Store, e.Key, e.Err)
	}
	return fmt.Sprintf("read %s %s (key %x): record damaged: %v", e.Store, e.What, e.Key, e.Err)
}

// Unwrap lets errors.Is find ErrCorrupt and the cause.
func (e *CorruptError) Unwrap() []error { return []error{ErrCorrupt, e.Err} }
