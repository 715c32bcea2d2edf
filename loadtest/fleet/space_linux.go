package fleet

import "github.com/waystation/waystation/internal/host"

// FreeSpace returns the bytes that can still be written to the file system of dir, if they are
// known. The nodes count them in the same way.
func FreeSpace(dir string) (int64, bool) { return host.DiskFree(dir) }
