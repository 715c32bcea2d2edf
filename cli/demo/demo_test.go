//go:build unix

package demo_test

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/waystation/waystation/cli/demo"
	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/internal/testkit"
	"github.com/waystation/waystation/node/program"
)

// asProgram is an environment variable that makes the test binary run as waystation. The demo's nodes inherit the variable.
const asProgram = "DEMO_TEST_AS_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		program.Main()
	}
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP) // catch SIGHUP, so that child processes do not ignore it when the tests run under nohup
	// Run all demos at once, because they mostly wait.
	_ = flag.Set("test.parallel", "5")
	os.Exit(testkit.RunTests(m))
}

// report is the latest value of each field that the demo has printed.
type report struct {
	Console, Addr, Folder                         string
	PIDs                                          []int
	Receipts, Processed, Waiting, Withdrawn, Lost int
	NodesUp                                       int `json:"nodes_up"`
}

type running struct {
	t     *testing.T
	cmd   *exec.Cmd
	in    io.WriteCloser
	out   testkit.Buffer
	home  string // the demo's home, working and temporary folder
	ended chan struct{}
}

func start(t *testing.T, environ []string, args ...string) *running {
	r := &running{t: t, home: t.TempDir(), ended: make(chan struct{})}
	r.cmd = exec.Command(testkit.Must(os.Executable()), append([]string{"demo"}, args...)...)
	r.cmd.Dir, r.cmd.Stdout, r.cmd.Stderr = r.home, &r.out, &r.out
	r.cmd.Env = append(environ, asProgram+"=1", "HOME="+r.home, "TMPDIR="+r.home)
	r.in = testkit.Must(r.cmd.StdinPipe())
	if err := r.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		r.cmd.Wait()
		close(r.ended)
	}()
	t.Cleanup(func() {
		r.cmd.Process.Signal(syscall.SIGTERM)
		<-r.ended
		if t.Failed() {
			t.Log(r.out.String())
		}
	})
	return r
}

func (r *running) until(what string, ok func() bool) {
	r.t.Helper()
	testkit.Until(r.t, time.Minute, 50*time.Millisecond, what, ok)
}

func (r *running) await(what string, ok func(report) bool) (last report) {
	r.t.Helper()
	r.until(what, func() bool {
		for line := range strings.Lines(r.out.String()) {
			json.Unmarshal([]byte(line), &last)
		}
		return ok(last)
	})
	return last
}

func (r *running) awaitText(text string) {
	r.t.Helper()
	r.until(text, func() bool { return strings.Contains(r.out.String(), text) })
}

func (r *running) leftovers() []string {
	return testkit.Must(filepath.Glob(filepath.Join(r.home, "*")))
}

// endsCleanly sends a signal, and checks that the demo succeeds and leaves no file.
func (r *running) endsCleanly(s os.Signal) {
	r.t.Helper()
	r.cmd.Process.Signal(s)
	<-r.ended
	if !r.cmd.ProcessState.Success() || len(r.leftovers()) > 0 {
		r.t.Errorf("after %v: %v, and the files %v", s, r.cmd.ProcessState, r.leftovers())
	}
}

// call sends an HTTP request, and returns the response's status and body. If the request fails, it returns 0 and the error text.
func call(method, url, body string, header ...string) (int, string) {
	req := testkit.Must(http.NewRequest(method, url, strings.NewReader(body)))
	req.Close = true
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	req.Host = req.Header.Get("Host")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	answer, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(answer)
}

// awaitReview returns the sequence of a diff in acme/api that has a review. If none arrives, it logs the state of each diff.
func (r *running) awaitReview(c *client.Client, console string) (review uint64) {
	r.t.Helper()
	var diffs []string
	defer func() {
		if review == 0 {
			_, repo := call(http.MethodGet, console+"v1/repos/acme/api", "")
			_, groups := call(http.MethodGet, console+"v1/groups?counts=true", "")
			r.t.Logf("diffs: %q\nrepository: %s\ngroups: %s", diffs, repo, groups)
		}
	}()
	r.until("a review with a result", func() bool {
		diffs = nil
		for p, err := range c.AllPackets(r.t.Context(), "acme/api", 0) {
			if err == nil && p.Kind != "diff" {
				continue
			}
			var x *client.PacketInfo
			if err == nil {
				x, err = c.Lookup(r.t.Context(), "acme/api", p.Sequence)
			}
			if err != nil {
				diffs = append(diffs, err.Error())
				continue
			}
			diffs = append(diffs, fmt.Sprintf("%d: %+v", p.Sequence, x.Groups))
			if slices.ContainsFunc(x.Groups, func(g client.PacketState) bool { return strings.Contains(string(g.Result), "Approved") }) {
				review = p.Sequence
			}
		}
		return review != 0
	})
	return review
}

func TestANewcomersVisit(t *testing.T) {
	t.Parallel()
	var strays atomic.Int32
	own := httptest.NewUnstartedServer(http.NotFoundHandler()) // simulates the user's own node, which the demo must not contact
	own.Config.ConnState = func(net.Conn, http.ConnState) { strays.Add(1) }
	own.Start()
	defer own.Close()
	at := own.Listener.Addr().String()
	r := start(t, []string{
		"WAYSTATION_ADDR=" + at, "WAYSTATION_JOIN=" + at, "WAYSTATION_HTTP=" + at, "WAYSTATION_CONFIG=missing.yaml",
		"WAYSTATION_REQUIRE_KEYS=true", "WAYSTATION_NAMESPACE=shop", "OTEL_EXPORTER_OTLP_ENDPOINT=" + own.URL,
	}, "--http", "127.0.0.1:0", "--output", "json")
	first := r.await("the console's address", func(x report) bool { return x.Console != "" })
	shows := func(path, text string) {
		t.Helper()
		r.until(path+" with "+text, func() bool {
			_, body := call(http.MethodGet, first.Console+path, "")
			return strings.Contains(body, text)
		})
	}
	if status, _ := call(http.MethodGet, first.Console+"v1/cluster", "", "Host", "elsewhere.example"); status != http.StatusForbidden {
		t.Errorf("another host name got %d", status)
	}
	for _, kind := range []string{"file", "diff", "schema", "archive"} {
		shows("v1/repos/acme/api/packets", `"kind":"`+kind+`"`)
	}
	shows("v1/groups/indexer/dead", "shard billing-2 is read-only")

	io.WriteString(r.in, "\n\n")
	r.in.Close() // closing the input must not stop the demo
	r.awaitText("Enter kills a node only while all three are up")
	if syscall.Kill(first.PIDs[0], 0) == nil {
		t.Error("Enter has not killed the first node")
	}
	if status, body := call(http.MethodGet, first.Console, ""); status != http.StatusOK || !strings.Contains(body, "<html") {
		t.Errorf("the console's address without its node: %d %s", status, body)
	}

	c := testkit.Must(client.Dial(t.Context(), first.Addr))
	defer c.Close()
	review := r.awaitReview(c, first.Console)
	var output []byte
	for e, err := range c.Follow(t.Context(), "acme/api", review, "reviewer") {
		if err != nil {
			t.Fatal(err)
		}
		output = append(output, e.Data...)
	}
	if !strings.Contains(string(output), "Review of demo/") {
		t.Errorf("the reviewer's output: %q", output)
	}

	r.awaitText("node-1 is back")
	blocked := r.await("packets that wait behind the dead letter", func(x report) bool { return x.Waiting >= 5 })
	if status, body := call(http.MethodPost, first.Console+"v1/groups/indexer/dead/redrive", `{"repo_id": "acme/billing"}`); status != http.StatusOK {
		t.Fatalf("redrive: %d %s", status, body)
	}
	r.awaitText("acme/billing works again")
	last := r.await("the processing of all packets", func(x report) bool { return x.Waiting == 0 && x.NodesUp == 3 })
	if last.Receipts < blocked.Receipts || last.Processed != last.Receipts || last.Lost+last.Withdrawn != 0 {
		t.Errorf("the count: %+v", last)
	}

	r.endsCleanly(os.Interrupt)
	for _, pid := range first.PIDs {
		if syscall.Kill(pid, 0) == nil {
			t.Errorf("the node with the process id %d still runs", pid)
		}
	}
	if strays.Load() > 0 {
		t.Error("the demo has connected to an address from the environment")
	}
}

func TestASignalDuringTheStartRemovesEverything(t *testing.T) {
	t.Parallel()
	for _, s := range []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGHUP} {
		r := start(t, nil, "--http", "127.0.0.1:0")
		r.until("a node's folder", func() bool { return len(testkit.Must(filepath.Glob(filepath.Join(r.home, "*", "node-*")))) > 0 })
		r.endsCleanly(s)
	}
}

func TestTheNodesEndWithAKilledDemo(t *testing.T) {
	t.Parallel()
	r := start(t, nil, "--http", "127.0.0.1:0", "--output", "json")
	folder := r.await("the start", func(x report) bool { return x.NodesUp == 3 }).Folder
	io.WriteString(r.in, "2\n")
	r.awaitText("Killed node-2")
	io.WriteString(r.in, "2\n")
	r.awaitText("node-2 is back")
	slow := filepath.Join(folder, "slow-node", "OWNER")
	testkit.NoError(t, os.Mkdir(filepath.Dir(slow), 0o700))
	testkit.NoError(t, os.WriteFile(slow, nil, 0o600))
	r.cmd.Process.Kill()
	r.until("the nodes to stop", func() bool { return len(testkit.Must(filepath.Glob(filepath.Join(folder, "node-*", "OWNER")))) == 0 })
	if err := os.Remove(slow); err != nil {
		t.Errorf("the folder of a node that still runs was removed: %v", err)
	}
	r.until("the nodes to stop and remove their folders", func() bool { return len(r.leftovers()) == 0 })
}

func TestAnUnusableAddressIsRefused(t *testing.T) {
	t.Parallel()
	busy := testkit.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer busy.Close()
	for addr, want := range map[string]string{
		busy.Addr().String(): "choose another address", "0.0.0.0:0": "add --insecure", ":0": "add --insecure", "7410": "want HOST:PORT", "": "want HOST:PORT",
	} {
		r := start(t, nil, "--http", addr)
		r.awaitText(want)
		if <-r.ended; r.cmd.ProcessState.Success() || len(r.leftovers()) > 0 {
			t.Errorf("--http %q: %v, and the files %v", addr, r.cmd.ProcessState, r.leftovers())
		}
	}
}

func TestAnExposedConsoleTakesAnyHostNameButNoOtherSite(t *testing.T) {
	t.Parallel()
	l := testkit.Must(net.Listen("tcp", "127.0.0.1:0"))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- demo.Run(ctx, demo.Config{Console: l, Exposed: true, Environ: []string{asProgram + "=1"}, In: strings.NewReader(""), Out: io.Discard})
	}()
	for origin, want := range map[string]int{"http://box.example": http.StatusOK, "http://elsewhere.example": http.StatusForbidden} {
		if status, body := call(http.MethodPost, "http://"+l.Addr().String()+"/v1/groups/indexer", `{"paused": true}`, "Host", "box.example", "Origin", origin); status != want {
			t.Errorf("from %s: %d %s", origin, status, body)
		}
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
