package storage

import "sync"

const (
	// freeBatchCount is the maximum number of batches in a freeList.
	freeBatchCount = 4
	// freeBatchBytes is the largest buffer that a reused Pebble batch keeps.
	freeBatchBytes = 8 << 20
)

// freeList keeps a few batches and their buffers for reuse. A sync.Pool would drop them at garbage
// collections, and the buffers would have to grow again.
type freeList[T any] struct {
	mu     sync.Mutex
	list   []*T
	closed bool
}

// get returns a batch, or nil if the list is empty.
func (f *freeList[T]) get() *T {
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

// put reports whether the list kept the batch.
func (f *freeList[T]) put(b *T) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed || len(f.list) == freeBatchCount {
		return false
	}
	f.list = append(f.list, b)
	return true
}

// close empties the list. Later calls of put keep nothing.
func (f *freeList[T]) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list, f.closed = nil, true
}
