package server

import (
	"errors"
	"io"
	"net"
	"syscall"

	"google.golang.org/grpc/mem"
)

// lazyReader reads from a connection without holding a buffer while there is nothing to
// read. gRPC looks for its method, and for *net.TCPConn, which a guest is not; to
// others it gives a read buffer for life, 128 KiB here. One goroutine at a time reads.
type lazyReader struct {
	raw  syscall.RawConn
	read func(fd uintptr) bool // made once: for each read it would be garbage

	// Of the read that is going on.
	size int
	pool mem.BufferPool
	buf  *[]byte
	n    int
	err  error
}

func newCountedConn(conn *net.TCPConn, of *limitListener) (*countedConn, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	g := &countedConn{TCPConn: conn, listener: of}
	g.raw, g.read = raw, g.tryRead
	return g, nil
}

// ReadOnReady waits until there is something to read, takes a buffer of size bytes
// from pool and reads into it. The buffer is the caller's unless there is an error.
func (c *countedConn) ReadOnReady(size int, pool mem.BufferPool) (*[]byte, int, error) {
	c.throttleRead()
	buf, n, err := c.readPooled(size, pool)
	if err != nil || c.countRead(n) {
		return buf, n, err
	}
	pool.Put(buf)
	return nil, 0, errReceiveBudget
}

func (r *lazyReader) readPooled(size int, pool mem.BufferPool) (*[]byte, int, error) {
	r.size, r.pool = size, pool
	closed := r.raw.Read(r.read)
	buf, n, err := r.buf, r.n, r.err
	r.pool, r.buf, r.n, r.err = nil, nil, 0, nil
	switch {
	case closed != nil:
		err = closed
	case err == nil && n == 0:
		err = io.EOF
	}
	if err == nil {
		return buf, n, nil
	}
	if buf != nil {
		pool.Put(buf)
	}
	return nil, 0, err // a system call that fails has read -1 bytes, which gRPC would count
}

// awaitReadable blocks until there is something to read, or an error to be read.
func (r *lazyReader) awaitReadable() {
	var next [1]byte
	_ = r.raw.Read(func(fd uintptr) bool { // whoever reads next sees the same
		_, _, err := syscall.Recvfrom(int(fd), next[:], syscall.MSG_PEEK)
		return !errors.Is(err, syscall.EAGAIN) && !errors.Is(err, syscall.EINTR)
	})
}

// tryRead answers false while there is nothing: then it is called again.
func (r *lazyReader) tryRead(fd uintptr) bool {
	r.buf = r.pool.Get(r.size)
	for {
		// Package syscall, as package net: the race detector knows of its order.
		if r.n, r.err = syscall.Read(int(fd), *r.buf); !errors.Is(r.err, syscall.EINTR) {
			break
		}
	}
	if !errors.Is(r.err, syscall.EAGAIN) {
		return true
	}
	r.pool.Put(r.buf)
	r.buf = nil
	return false
}
