package prefetch

import (
	"math/rand/v2"
	"testing"
	"unsafe"
)

func TestCount(t *testing.T) {
	for _, tc := range []struct {
		at, size uintptr
		want     int
	}{{0, 1, 1}, {63, 1, 1}, {63, 2, 2}, {0, 64, 1}, {8, 64, 2}, {128, 65, 2}, {0, 1 << 20, maxLines}} {
		if got := lineCount(tc.at, tc.size); got != tc.want {
			t.Errorf("%d bytes at %d: %d lines, want %d", tc.size, tc.at, got, tc.want)
		}
	}
}

// Prefetching is harmless for nil, for empty values and far beyond an object.
func TestNothingHappens(t *testing.T) {
	Object[int](nil)
	Slice[byte](nil)
	v := [100]int{1, 2, 3}
	Object(&v)
	Slice(v[99:])
	Object(&struct{}{}) // zero lines: the assembly loop must not run
	Slice(make([]struct{}, 3))
	f := func() int { return v[0] }
	Func(&f)
	f = nil
	Func(&f)
	held := any(&v)
	Interface(&held)
	held = nil
	Interface(&held)
	if v != [100]int{1, 2, 3} {
		t.Error("it was changed")
	}
	lines(unsafe.Pointer(unsafe.SliceData([]byte{1})), 1<<16)
}

type benchObject struct {
	value int
	_     [120]byte
}

// BenchmarkWalk does a little work on each of many uncached objects, with and without prefetching
// the next ones.
func BenchmarkWalk(b *testing.B) {
	const n = 1 << 18
	all, order := make([]benchObject, n), make([]*benchObject, n)
	for i, at := range rand.Perm(n) {
		order[i] = &all[at]
	}
	for _, ahead := range []int{0, 4} {
		name := "asked for"
		if ahead == 0 {
			name = "as they come"
		}
		b.Run(name, func(b *testing.B) {
			sum := 0
			for i := range b.N {
				if ahead > 0 {
					Object(order[(i+ahead)%n])
				}
				// The next object depends on this one, as the handling of a packet depends on
				// locks.
				sum = work(order[(i+sum&1)%n])
			}
		})
	}
}

func work(o *benchObject) int {
	x := o.value
	for i := range 60 {
		x = x*31 + i
	}
	return x
}
