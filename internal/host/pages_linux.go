//go:build !race

package host

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// largePageSize is the size of a largePageSize page where there are 4 KiB pages: elsewhere the
// kernel rounds.
const largePageSize = 2 << 20

// LargePages has the next n bytes by which Go's heap grows lie in large pages, if
// the kernel gives any to who asks (/sys/kernel/mm/transparent_hugepage/enabled is
// "madvise" or "always"). They take no memory before they are used. Call it early,
// while the heap is small: it collects the garbage.
func LargePages(n int) *Pages {
	if n < 2*largePageSize {
		return &Pages{}
	}
	// Memory that Go's heap never had is not touched by being allocated; given back,
	// it is the first that is used again, and keeps what was said of it.
	taken := Untouched(n)
	from, to := uintptr(0), uintptr(0)
	for _, b := range taken {
		at := uintptr(unsafe.Pointer(unsafe.SliceData(b)))
		if at > to+4*largePageSize {
			from = at // some lay in a gap of the heap, which goes on here
		}
		to = max(to, at+uintptr(len(b)))
	}
	from, to = (from+largePageSize-1)&^(largePageSize-1), to&^(largePageSize-1)
	_, _, _ = unix.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_HUGEPAGE)
	runtime.KeepAlive(taken)
	debug.FreeOSMemory() // they are used no more
	return &Pages{next: from, remaining: int(to-from) / largePageSize, releasedAtStart: releasedHeapBytes()}
}

// Pages are those that the heap is to grow into, by ascending addresses. Who touches
// one first waits until the kernel has it: for milliseconds, where a host below has to
// find the memory.
type Pages struct {
	next            uintptr // the first one that is not filled
	remaining       int     // so many, from there on
	filled          int
	releasedAtStart uint64 // how much memory Go had asked for, and its heap not used
	grown           uint64 // by how much the heap has grown into it, at the most
}

// fillPollInterval is how often Fill looks how far the heap has grown.
const fillPollInterval = 200 * time.Millisecond

// Fill has the pages there before the heap gets to them: about ahead bytes of them,
// once it has grown by as many. It returns when ctx ends, or there are no more.
func (p *Pages) Fill(ctx context.Context, ahead int) {
	for p.remaining > 0 {
		wait := fillPollInterval
		if p.fill(uint64(ahead)) {
			wait = time.Millisecond // others have had to wait for the processor
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
	}
}

// fill fills one page if there are too few ahead of the heap, and says whether it did.
func (p *Pages) fill(ahead uint64) bool {
	if now := releasedHeapBytes(); now < p.releasedAtStart {
		p.grown = max(p.grown, p.releasedAtStart-now)
	}
	if p.remaining == 0 || p.grown < ahead || uint64(p.filled)*largePageSize >= p.grown+ahead {
		return false
	}
	if populate(p.next) != 0 {
		p.remaining = 0 // this kernel can't do it, or has no more memory: the heap waits
		return false
	}
	p.next, p.remaining, p.filled = p.next+largePageSize, p.remaining-1, p.filled+1
	return true
}

// populate fills a large page, and leaves what is there as it is.
func populate(page uintptr) unix.Errno {
	_, _, err := unix.Syscall(unix.SYS_MADVISE, page, largePageSize, unix.MADV_POPULATE_WRITE)
	return err
}

// releasedHeapBytes is how much memory Go has asked for, and its heap doesn't use.
func releasedHeapBytes() uint64 {
	s := []metrics.Sample{{Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(s)
	return s[0].Value.Uint64()
}
