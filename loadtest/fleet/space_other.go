//go:build !linux && !darwin

package fleet

// FreeSpace returns false: the free space is not known on this system.
func FreeSpace(string) (int64, bool) { return 0, false }
