// Package memfs is a file system in memory, for the stores of a node whose data ends with it.
package memfs

import "github.com/cockroachdb/pebble/v2/vfs"

// New returns an empty file system.
func New() vfs.FS { return vfs.NewMem() }
