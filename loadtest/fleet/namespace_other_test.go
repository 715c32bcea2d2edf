//go:build !linux

package fleet

// cutTest fails: only Linux has network namespaces.
func cutTest() int { return 1 }
