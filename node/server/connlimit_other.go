//go:build !linux

package server

import "net"

// lazyReader has nothing here: gRPC gives each connection a read buffer for life.
type lazyReader struct{}

// awaitReadable does not know.
func (lazyReader) awaitReadable() {}

func newCountedConn(conn *net.TCPConn, of *limitListener) (*countedConn, error) {
	return &countedConn{TCPConn: conn, listener: of}, nil
}
