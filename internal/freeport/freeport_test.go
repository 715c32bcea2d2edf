package freeport

import (
	"fmt"
	"net"
	"os"
	"runtime"
	"strconv"
	"testing"
)

// given returns an address from Addr, and its port.
func given(t *testing.T) (at string, port int) {
	t.Helper()
	at, err := Addr()
	if err != nil {
		t.Fatal(err)
	}
	_, text, err := net.SplitHostPort(at)
	if err != nil {
		t.Fatal(err)
	}
	if port, err = strconv.Atoi(text); err != nil {
		t.Fatal(err)
	}
	return at, port
}

// The ports are distinct and outside the ephemeral range, and ports in use are skipped.
func TestNobodyElsesPorts(t *testing.T) {
	low, high := 32_768, 65_535
	if text, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range"); err == nil {
		if _, err := fmt.Sscan(string(text), &low, &high); err != nil {
			t.Fatal(err)
		}
	}
	seen := map[string]bool{}
	for range 50 {
		at, port := given(t)
		if port == 0 || port >= low && port <= high || seen[at] {
			t.Errorf("%s: the system gives away %d to %d", at, low, high)
		}
		seen[at] = true
	}
	at, err := Addr()
	if err != nil {
		t.Fatal(err)
	}
	streams, err := net.Listen("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	if isFree(at) {
		t.Error("a port with a listener is free")
	}
	streams.Close()
	packets, err := net.ListenPacket("udp", at)
	if err != nil {
		t.Fatal(err)
	}
	defer packets.Close()
	if isFree(at) {
		t.Error("a port with a socket is free")
	}
}

// No other process gets a port while its node is down. Among many processes that start in turn,
// some try the same ports.
func TestPortOfANodeThatIsDown(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("ports are claimed on Linux only")
	}
	at, port := given(t)
	runtime.GC() // a socket without a reference would be closed here
	if !isFree(at) || claim(uint32(port)) {
		t.Errorf("%s may be had twice", at)
	}
}
