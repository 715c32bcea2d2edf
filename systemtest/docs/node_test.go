package docs

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/waystation/waystation/internal/local"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/program"
)

func noVariables(string) (string, bool) { return "", false }

func run(ctx context.Context, out io.Writer, args []string) int {
	return program.Run(ctx, strings.NewReader("content"), out, out, args)
}

// command runs a command line, and returns its exit code and both its outputs.
func command(t *testing.T, args ...string) (code int, output string) {
	t.Helper()
	var out testkit.Buffer
	code = run(t.Context(), &out, args)
	return code, out.String()
}

// node is a real node, started by its command line.
type node struct {
	t          *testing.T
	grpc, http string
	log        testkit.Buffer
	stop       func() (code int)
}

func nodeFlags(dir string, more ...string) []string {
	const free = "127.0.0.1:0"
	return append([]string{
		"--data-dir", dir, "--join", "none", "--partitions", "3", "--disk-reserve", "1MiB",
		"--listen", free, "--http", free, "--gossip", free, "--peer", free,
	}, more...)
}

func startNode(t *testing.T, dir string, flags ...string) *node {
	t.Helper()
	for _, name := range []string{"HOME", "XDG_CACHE_HOME", "LocalAppData"} { // where local nodes discover each other
		t.Setenv(name, t.TempDir())
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan int, 1)
	n := &node{t: t, stop: sync.OnceValue(func() int { cancel(); return <-ended })}
	go func() { ended <- run(ctx, &n.log, nodeFlags(dir, flags...)) }()
	t.Cleanup(func() { n.stop() })
	until(t, "the node", func() bool {
		if len(ended) > 0 {
			t.Fatalf("the node ended: %s", n.log.String())
		}
		e, err := local.ReadEndpoints(dir)
		if err != nil {
			return false
		}
		n.grpc, n.http = e.Addresses.GRPC, e.Addresses.HTTP
		status, _ := n.request("GET /readyz", "")
		return status == http.StatusOK
	})
	return n
}

func until(t *testing.T, what string, ok func() bool) {
	t.Helper()
	testkit.Until(t, time.Minute, 5*time.Millisecond, what, ok)
}

// run runs a command against the node. It must succeed.
func (n *node) run(line string, more ...string) string {
	n.t.Helper()
	code, out := command(n.t, slices.Concat([]string{"--addr", n.grpc}, strings.Fields(line), more)...)
	if code != 0 {
		n.t.Fatalf("%s: exit code %d: %s", line, code, out)
	}
	return out
}

// request sends JSON to a route such as "POST /v1/packets".
func (n *node) request(route, body string) (status int, answer string) {
	n.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	req, err := http.NewRequestWithContext(n.t.Context(), method, "http://"+n.http+path, strings.NewReader(body))
	testkit.NoError(n.t, err)
	req.Close = true
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	testkit.NoError(n.t, err)
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	testkit.NoError(n.t, err)
	return resp.StatusCode, string(data)
}

// want sends a request and fails the test unless the response has the given status.
func (n *node) want(status int, route, body string) string {
	n.t.Helper()
	got, answer := n.request(route, body)
	if got != status {
		n.t.Fatalf("%s %.200s: status %d, want %d: %.300s", route, body, got, status, answer)
	}
	return answer
}
