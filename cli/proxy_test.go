//go:build unix

package cli

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/waystation/waystation/internal/option"
)

// connectProxy is an HTTP proxy that answers CONNECT with status, and connects to node if that is
// 200. It returns its address and the requests that it received.
func connectProxy(t *testing.T, node string, status int) (addr string, asked func() []string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var hosts []string
	var tasks sync.WaitGroup
	t.Cleanup(func() { _ = l.Close(); tasks.Wait() })
	relay := func(c net.Conn) {
		defer c.Close()
		in := bufio.NewReader(c)
		r, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		mu.Lock()
		hosts = append(hosts, r.Method+" "+r.Host)
		mu.Unlock()
		fmt.Fprintf(c, "HTTP/1.1 %d %s\r\n\r\n", status, http.StatusText(status))
		if status != http.StatusOK {
			return
		}
		there, err := net.Dial("tcp", node)
		if err != nil {
			return
		}
		defer there.Close()
		tasks.Go(func() { _, _ = io.Copy(there, in); _ = there.Close() })
		_, _ = io.Copy(c, there)
	}
	tasks.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			tasks.Go(func() { relay(c) })
		}
	})
	return l.Addr().String(), func() []string {
		mu.Lock()
		defer mu.Unlock()
		return hosts
	}
}

// Commands reach a node through the proxy of HTTPS_PROXY as all gRPC clients do, and name it if that fails.
func TestCommandsFollowTheProxy(t *testing.T) {
	e := startLocalNode(t)
	const far = "node.invalid:7400" // only the proxy knows it
	run := func(proxy string, args ...string) string {
		t.Setenv("HTTPS_PROXY", "http://user:secret@"+proxy)
		for _, name := range []string{"NO_PROXY", "no_proxy", "https_proxy", option.AddrVariable} {
			t.Setenv(name, "")
		}
		_, out := process(t, args...)
		text, _ := io.ReadAll(out)
		return string(text)
	}
	proxy, asked := connectProxy(t, e.Addresses.GRPC, http.StatusOK)
	if out := run(proxy, "status", "--addr", far); !strings.Contains(out, "0 without a leader") || len(asked()) == 0 || asked()[0] != "CONNECT "+far {
		t.Errorf("status asked for %q: %s", asked(), out)
	}
	if out := run(proxy, "send", "--addr", far, "--repo", "acme/api", file(t, "x", "x")); out != "acme/api 1\n" {
		t.Errorf("send: %s", out)
	}
	proxy, asked = connectProxy(t, e.Addresses.GRPC, http.StatusOK) // the first may not have read all earlier requests yet
	if out := run(proxy, "status", "--addr", e.Addresses.GRPC); !strings.Contains(out, "0 without a leader") || len(asked()) > 0 {
		t.Errorf("on loopback %q was asked: %s", asked(), out)
	}
	refuses, _ := connectProxy(t, "", http.StatusForbidden)
	for _, args := range [][]string{{"status", "--addr", far}, {"send", "--addr", far, "--repo", "acme/api", file(t, "y", "y")}} {
		if out := run(refuses, args...); !strings.Contains(out, refuses+" of HTTPS_PROXY") || strings.Contains(out, "secret") || !strings.Contains(out, "add node.invalid to NO_PROXY") {
			t.Errorf("%v refused: %s", args, out)
		}
	}
}
