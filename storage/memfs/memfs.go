// Package memfs is an in-memory file system, for an embedded node that keeps no data after it
// stops.
package memfs

import "github.com/cockroachdb/pebble/v2/vfs"

// New returns an empty file system.
func New() vfs.FS { return vfs.NewMem() }
