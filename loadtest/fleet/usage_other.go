//go:build !linux

package fleet

// read knows nothing here: the figures are left out.
func readProcessUsage(int) (processUsage, bool) { return processUsage{}, false }
