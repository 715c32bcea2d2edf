// Package freeport finds loopback ports for tests, the load test and the demo. Each port stays free until it is used, and also while its
// node restarts. A port found by listening on port 0 lacks this guarantee: once it is closed, any outgoing connection may take it.
package freeport

import (
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
)

// The ports are below the ephemeral range, which starts at 32,768 on Linux and higher elsewhere.
const (
	firstPort       = 20_000
	portCount       = 12_000
	portsPerProcess = 100 // the distance between the first ports of consecutive process ids
)

var errNoFreePort = errors.New("no free loopback port")

var (
	// tried counts the ports tried, so that each is returned only once.
	tried atomic.Uint32

	mu sync.Mutex
	// claims keeps this process's claim sockets from being garbage collected and closed.
	claims []net.Listener
)

// Addr returns an address on 127.0.0.1 whose port is free for TCP and UDP. This process never gets
// the address again. On Linux, no other process gets it either while this process runs.
func Addr() (string, error) {
	for range portCount {
		n := uint32(os.Getpid())*portsPerProcess + tried.Add(1) //nolint:gosec // overflow is harmless
		port := firstPort + n%portCount
		if at := fmt.Sprintf("127.0.0.1:%d", port); claim(port) && isFree(at) {
			return at, nil
		}
	}
	return "", errNoFreePort
}

// claim reserves a port against other processes, also while its node is not listening. It returns
// false if another process has the claim. A claim is an abstract Unix socket, which only Linux has
// and which ends with its process.
func claim(port uint32) bool {
	if runtime.GOOS != "linux" {
		return true
	}
	l, err := net.Listen("unix", fmt.Sprintf("@waystation/freeport/%d", port))
	if err != nil {
		return false
	}
	mu.Lock()
	defer mu.Unlock()
	claims = append(claims, l)
	return true
}

func isFree(at string) bool {
	streams, err := net.Listen("tcp", at)
	if err != nil {
		return false
	}
	defer streams.Close()
	packets, err := net.ListenPacket("udp", at)
	if err != nil {
		return false
	}
	_ = packets.Close() // nothing was sent
	return true
}
