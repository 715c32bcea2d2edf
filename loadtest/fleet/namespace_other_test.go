//go:build !linux

package fleet

// cutTest fails: only Linux has network namespaces.
func cutTest(string) int { return 1 }
