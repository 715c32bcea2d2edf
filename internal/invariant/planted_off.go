//go:build !planted

package invariant

// Broken reports whether a bug is planted. In this build none is.
func Broken(Bug) bool { return false }
