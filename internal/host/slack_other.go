//go:build !linux

package host

// Patient does nothing on this system.
func Patient() {}
