package codec

import (
	"bytes"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc/mem"
)

// Raw is an encoded message, for SendMsg, RecvMsg and Invoke.
//
// When sending, the message is Bytes followed by Parts, and neither is copied. gRPC may read them
// after SendMsg has returned, so they must not change until Release is called, or ever if Release
// is nil.
//
// When receiving, the message is copied into Bytes, whose memory is reused if it is large enough.
// To keep the previous message, set Bytes to nil first.
type Raw struct {
	// Bytes is the message, or its beginning.
	Bytes []byte
	// Parts follow Bytes. They let a sender transmit packets without copying them.
	Parts [][]byte
	// Release, if set, is called once from any goroutine when gRPC no longer needs the bytes. If
	// the connection breaks it may never be called, so do not use it for accounting.
	Release func()
}

func (r *Raw) buffers() mem.BufferSlice {
	if r.Release == nil {
		out := make(mem.BufferSlice, 0, 1+len(r.Parts))
		out = append(out, mem.SliceBuffer(r.Bytes))
		for _, part := range r.Parts {
			out = append(out, mem.SliceBuffer(part))
		}
		return out
	}
	lease := &releaseCounter{release: r.Release}
	lease.references.Store(1) // hold one reference until all buffers are counted
	out := make(mem.BufferSlice, 0, 1+len(r.Parts))
	out = append(out, lease.buffer(r.Bytes))
	for _, part := range r.Parts {
		out = append(out, lease.buffer(part))
	}
	lease.unref()
	return out
}

func (r *Raw) fill(data mem.BufferSlice) {
	n := data.Len()
	r.Parts = nil
	if cap(r.Bytes) < n {
		r.Bytes = join(data)
		return
	}
	r.Bytes = r.Bytes[:n]
	data.CopyTo(r.Bytes)
}

// join copies data into new memory. Unlike make, bytes.Join does not clear that memory first.
func join(data mem.BufferSlice) []byte {
	var few [8][]byte
	parts := slices.Grow(few[:0], len(data))
	for _, b := range data {
		parts = append(parts, b.ReadOnlyData())
	}
	return bytes.Join(parts, nil)
}

// releaseCounter counts the buffers of one Raw that gRPC still holds. It implements mem.BufferPool
// only to learn when they are freed.
type releaseCounter struct {
	references atomic.Int64
	release    func()
}

// buffer wraps b in a counted buffer. It copies small slices, because mem.NewBuffer never returns
// those to a pool.
func (l *releaseCounter) buffer(b []byte) mem.Buffer {
	if mem.IsBelowBufferPoolingThreshold(cap(b)) {
		return mem.SliceBuffer(append([]byte(nil), b...))
	}
	l.references.Add(1)
	return mem.NewBuffer(&b, l)
}

func (l *releaseCounter) unref() {
	if l.references.Add(-1) == 0 {
		l.release()
	}
}

// Get implements mem.BufferPool. It is never called.
func (l *releaseCounter) Get(length int) *[]byte {
	return new(make([]byte, length))
}

// Put is called when a buffer's last reference is freed.
func (l *releaseCounter) Put(*[]byte) { l.unref() }
