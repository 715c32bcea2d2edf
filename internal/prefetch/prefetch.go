// Package prefetch loads memory into the CPU caches before it is used. The API is in prefetch.go.
//
// A node or client alternates between the packets of thousands of repositories, so the next
// repository's data is seldom cached. A cache miss takes 150 ns or more on a machine with shared
// caches, as long as all other work for a packet at that stage. Code that processes a batch knows
// which data it needs next, and prefetches it a few packets ahead.
//
// A prefetch is neither a read nor a write, also for the race detector. Prefetching a useless
// address costs a nanosecond. On architectures other than amd64 and arm64 the functions do nothing.
package prefetch

import "unsafe"

const (
	// lineBytes is the size of a cache line on nearly all processors.
	lineBytes = 64
	// maxLines limits the cache lines of one call. Beyond that, the processor's own prefetcher
	// follows sequential reads.
	maxLines = 32
)

// Object prefetches *p, up to 2 KiB. p may be nil.
func Object[T any](p *T) {
	if p != nil {
		prefetchRange(unsafe.Pointer(p), unsafe.Sizeof(*p))
	}
}

// Slice prefetches the elements of s, up to 2 KiB.
func Slice[T any](s []T) {
	if len(s) > 0 {
		prefetchRange(unsafe.Pointer(&s[0]), unsafe.Sizeof(s[0])*uintptr(len(s)))
	}
}

// String prefetches the bytes of s, up to 2 KiB.
func String(s string) { prefetchRange(unsafe.Pointer(unsafe.StringData(s)), uintptr(len(s))) }

// Func reads the function value *f and prefetches the first cache line of its closure. F must be a
// function type.
func Func[F any](f *F) {
	if captured := *(*unsafe.Pointer)(unsafe.Pointer(f)); captured != nil {
		lines(captured, 1)
	}
}

// Interface reads the interface value *v and prefetches the first cache line of its dynamic value. V
// must be an interface type.
func Interface[V any](v *V) {
	if held := (*[2]unsafe.Pointer)(unsafe.Pointer(v))[1]; held != nil {
		lines(held, 1)
	}
}

func prefetchRange(p unsafe.Pointer, size uintptr) {
	if size > 0 {
		lines(p, lineCount(uintptr(p), size))
	}
}

// lineCount returns how many cache lines the size bytes at an address touch, at most maxLines.
func lineCount(at, size uintptr) int {
	return int(min((at%lineBytes+size+lineBytes-1)/lineBytes, maxLines))
}
