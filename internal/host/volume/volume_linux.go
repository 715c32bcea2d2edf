package volume

import (
	"errors"
	"syscall"
)

// DiskFree returns how many bytes an unprivileged process can still write to the file system of dir.
func DiskFree(dir string) (int64, bool) {
	s, err := statfs(dir)
	if err != nil {
		return 0, false
	}
	return writableBytes(&s), true
}

// DiskSize returns the size of the file system of dir, in bytes.
func DiskSize(dir string) (int64, bool) {
	s, err := statfs(dir)
	return blockBytes(&s, s.Blocks), err == nil
}

func statfs(dir string) (s syscall.Statfs_t, err error) {
	for {
		if err = syscall.Statfs(dir, &s); !errors.Is(err, syscall.EINTR) {
			return s, err
		}
	}
}

// writableBytes computes the free bytes from statfs(2). f_bavail leaves out the blocks that are reserved
// for root.
func writableBytes(s *syscall.Statfs_t) int64 {
	return inodeLimit(blockBytes(s, s.Bavail), s.Files, s.Ffree)
}

// blockBytes converts a count of blocks. They are counted in units of f_frsize; f_bsize is the preferred size
// of a transfer, which some file systems (FUSE, NFS) set to a megabyte.
func blockBytes(s *syscall.Statfs_t, blocks uint64) int64 {
	unit := s.Frsize
	if unit <= 0 {
		unit = s.Bsize // from kernels and file systems that leave f_frsize out
	}
	return int64(min(blocks, uint64(maxFree/max(unit, 1)))) * unit
}

const (
	maxFree = 1 << 62
	// bytesPerInode is the space that one free inode counts as. The stores create a file for each
	// 64 MiB of the log and for each table of the state, and small tables hold less than a
	// megabyte.
	bytesPerInode = 1 << 20
)

// inodeLimit lowers the free bytes of a file system that is about to run out of inodes. Without
// inodes, creating a file fails with ENOSPC even if space is free. With the default reserve of 256
// MiB, publishing stops below 256 inodes. File systems without a fixed number of inodes (btrfs,
// FAT) report 0 inodes, and are not limited.
func inodeLimit(free int64, inodes, freeInodes uint64) int64 {
	if inodes == 0 || freeInodes > maxFree/bytesPerInode {
		return free
	}
	return min(free, int64(freeInodes)*bytesPerInode)
}

// FreeInodes returns how many files can still be created where dir is; -1 if that is unlimited or unknown.
func FreeInodes(dir string) int64 {
	s, err := statfs(dir)
	if err != nil || s.Files == 0 {
		return -1
	}
	return int64(min(s.Ffree, maxFree))
}
