package storage

import "sync"

const (
	// freeBatchCount is the maximum number of batches in a FreeList.
	freeBatchCount = 4
	// freeBatchBytes is the largest buffer that a reused Pebble batch keeps.
	freeBatchBytes = 8 << 20
)

// FreeList keeps a few batches and their buffers for reuse. A sync.Pool would drop them at garbage
// collections, and the buffers would have to grow again.
type FreeList[T any] struct {
	mu     sync.Mutex
	list   []*T
	closed bool
}

// Get returns a batch, or nil if the list is empty.
func (f *FreeList[T]) Get() *T {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := len(f.list)
	if n == 0 {
		return nil
	}
	b := f.list[n-1]
	f.list = f.list[:n-1]
	return b
}

// Put offers a batch for reuse, and reports whether the list has kept it.
func (f *FreeList[T]) Put(b *T) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed || len(f.list) == freeBatchCount {
		return false
	}
	f.list = append(f.list, b)
	return true
}

// close empties the list. Later calls of put keep nothing.
func (f *FreeList[T]) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list, f.closed = nil, true
}
