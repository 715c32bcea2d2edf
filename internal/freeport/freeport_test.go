package freeport

import (
	"fmt"
	"net"
	"os"
	"runtime"
	"strconv"
	"testing"
)

// given is what Addr gives, and the port in it.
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

// TestNobodyElsesPorts: they are not among those that the system gives to
// connections, no two are the same, and what somebody listens on is passed over.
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

// TestPortOfANodeThatIsDown: nobody listens on it, and no other process gets it. With many
// processes that start one after the other, some look at the same ports.
func TestPortOfANodeThatIsDown(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("ports are claimed on Linux only")
	}
	at, port := given(t)
	runtime.GC() // what is only open is closed with its last reference
	if !isFree(at) || claim(uint32(port)) {
		t.Errorf("%s may be had twice", at)
	}
}
