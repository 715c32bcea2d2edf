package storage

import "syscall"

// sectorErrors are the errors of a read of unreadable data. EIO is a bad sector, or a checksum
// failure in btrfs or ZFS. ENODATA and EILSEQ are the same with direct IO. EBADMSG and EUCLEAN are
// damaged file system metadata.
var sectorErrors = []error{syscall.EIO, syscall.ENODATA, syscall.EILSEQ, syscall.EBADMSG, syscall.EUCLEAN}
