//go:build !linux

package fleet

// readProcessUsage is not supported on this system, so the figures are omitted.
func readProcessUsage(int) (processUsage, bool) { return processUsage{}, false }

func readResident(int) int64 { return 0 }
