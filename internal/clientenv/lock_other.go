//go:build !unix

package clientenv

// lock is not implemented on this system. The user must not run two installations at the same time.
func lock(string) (unlock func(), err error) { return func() {}, nil }
