package volume

import (
	"syscall"
	"testing"
)

// TestFreeSpaceOfFileSystems: free blocks are counted in f_frsize, and a file system without free inodes is full.
func TestFreeSpaceOfFileSystems(t *testing.T) {
	const many = 1 << 30
	for name, c := range map[string]struct {
		s    syscall.Statfs_t
		want int64
	}{
		"ext4":                  {syscall.Statfs_t{Bsize: 4096, Frsize: 4096, Bfree: 2000, Bavail: 1000, Files: many, Ffree: many}, 1000 * 4096},
		"FUSE, large transfers": {syscall.Statfs_t{Bsize: 1 << 20, Frsize: 4096, Bfree: 1000, Bavail: 1000, Files: many, Ffree: many}, 1000 * 4096},
		"no fragment size":      {syscall.Statfs_t{Bsize: 512, Bavail: 1000, Files: many, Ffree: many}, 1000 * 512},
		"btrfs, no inodes":      {syscall.Statfs_t{Bsize: 4096, Frsize: 4096, Bavail: many}, many * 4096},
		"few inodes left":       {syscall.Statfs_t{Bsize: 4096, Frsize: 4096, Bavail: many, Files: many, Ffree: 3}, 3 << 20},
		"no inode left":         {syscall.Statfs_t{Bsize: 4096, Frsize: 4096, Bavail: many, Files: many}, 0},
		"unlimited":             {syscall.Statfs_t{Bsize: 4096, Frsize: 4096, Bavail: 1 << 63, Files: 1, Ffree: ^uint64(0)}, maxFree},
	} {
		if got := writableBytes(&c.s); got != c.want {
			t.Errorf("%s: %d bytes free, want %d", name, got, c.want)
		}
	}
	if free, known := DiskFree(t.TempDir()); !known || free <= 0 {
		t.Errorf("this disk has %d bytes, known: %v", free, known)
	}
}
