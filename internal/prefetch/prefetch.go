// Package prefetch has memory fetched before it is used.
//
// A node and a client handle packets of thousands of repositories in turn, so that
// what belongs to the next one is seldom in the processor's caches. To wait for it
// takes 150 ns and more on a machine whose caches others use too: as long as
// everything else that is done for a packet at that place. Who handles a batch
// knows what comes next, and asks for it a few packets ahead.
//
// What is asked for is neither read nor changed, as the race detector sees it too; a
// pointer that is of no use costs a nanosecond. Where there is no instruction for
// it, the functions do nothing.
package prefetch

import "unsafe"

const (
	// lineBytes is the size of a cache lineBytes, in bytes, of nearly all processors.
	lineBytes = 64
	// maxLines is how many lines are asked for at once: behind them, what is read in order
	// is fetched by the processor itself.
	maxLines = 32
)

// Object asks for all of *p, if p is not nil.
func Object[T any](p *T) {
	if p != nil {
		prefetchRange(unsafe.Pointer(p), unsafe.Sizeof(*p))
	}
}

// Slice asks for what s has, at its beginning at least.
func Slice[T any](s []T) {
	if len(s) > 0 {
		prefetchRange(unsafe.Pointer(&s[0]), unsafe.Sizeof(s[0])*uintptr(len(s)))
	}
}

// String asks for the text of s, at its beginning at least.
func String(s string) { prefetchRange(unsafe.Pointer(unsafe.StringData(s)), uintptr(len(s))) }

// Func asks for what the function value *f, which it reads, has captured, at its beginning. F is a function type.
func Func[F any](f *F) {
	if captured := *(*unsafe.Pointer)(unsafe.Pointer(f)); captured != nil {
		lines(captured, 1)
	}
}

// Held asks for what the interface value *v, which it reads, points to, at its beginning. V is an interface type.
func Held[V any](v *V) {
	if held := (*[2]unsafe.Pointer)(unsafe.Pointer(v))[1]; held != nil {
		lines(held, 1)
	}
}

func prefetchRange(p unsafe.Pointer, size uintptr) {
	if size > 0 {
		lines(p, lineCount(uintptr(p), size))
	}
}

// lineCount is how many lines size bytes at an address lie in, or the most that are asked for.
func lineCount(at, size uintptr) int {
	return int(min((at%lineBytes+size+lineBytes-1)/lineBytes, maxLines))
}
