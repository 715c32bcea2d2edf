// Package freeport finds ports of loopback that stay free until they are used, and
// between two lives of a node that is to come back where it was: for tests and for
// the load test. What the system chooses for port 0 is no good for that: once it is
// closed, the next connection of anybody on the machine may get it.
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

// The ports are outside of the range from which systems give ports to connections:
// Linux begins at 32,768, others far beyond.
const (
	firstPort       = 20_000
	portCount       = 12_000
	portsPerProcess = 100 // of one process, before it goes on in the next one's
)

var errNoFreePort = errors.New("no port of loopback is free")

var (
	// tried counts the ports that were looked at, so that each is given away once.
	tried atomic.Uint32

	mu sync.Mutex
	// claims are the claims of this process, which would end if they were forgotten.
	claims []net.Listener
)

// Addr returns an address, 127.0.0.1 with a port, on which nobody listens, neither
// for streams nor for packets. No call of this process returns it again, nor, as long
// as this one lives, does a call of another process, on Linux.
func Addr() (string, error) {
	for range portCount {
		n := uint32(os.Getpid())*portsPerProcess + tried.Add(1) //nolint:gosec // it may begin anew
		port := firstPort + n%portCount
		if at := fmt.Sprintf("127.0.0.1:%d", port); claim(port) && isFree(at) {
			return at, nil
		}
	}
	return "", errNoFreePort
}

// claim says whether no other process has the port, which nobody listens on as long as its
// node is down, or has not come up yet. It is kept by a socket with a name and no file, as
// there are on Linux alone: that ends with its process, however it ends.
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
