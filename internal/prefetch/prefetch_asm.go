//go:build amd64 || arm64

package prefetch

import "unsafe"

// lines prefetches n cache lines from p on; n must be above 0.
//
//go:noescape
func lines(p unsafe.Pointer, n int)
