//go:build !linux

package host

// RaiseTimerSlack does nothing on this system.
func RaiseTimerSlack() {}
