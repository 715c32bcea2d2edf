//go:build !linux

package volume

import "github.com/cockroachdb/pebble/v2/vfs"

// DiskFree returns how many bytes an unprivileged process can still write to the volume of dir. It uses
// Pebble's measurement, which takes the block size from the right field on each system.
func DiskFree(dir string) (int64, bool) {
	u, err := vfs.Default.GetDiskUsage(dir)
	return max(int64(u.AvailBytes), 0), err == nil // negative on FreeBSD once the blocks reserved for root are in use
}

// DiskSize returns false, because the size of a file system is unknown on this system.
func DiskSize(string) (int64, bool) { return 0, false }

// FreeInodes always returns -1 on this system, which means that the number of files is unlimited or unknown.
func FreeInodes(string) int64 { return -1 }
