//go:build unix

package mcp_test

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/waystation/waystation/internal/testkit"
)

// A driver is a program that wraps an SDK's client. Its argument is a JSON-encoded target, and it reads its key from WAYSTATION_KEY.
// It connects, and writes a line that contains the protocol version and the tools' names. It then reads a tool call from each line
// of its input, and writes the result as a line. If the client throws an error, the driver writes the error in the field "failed",
// and exits. The TypeScript driver also accepts a "timeout" in milliseconds for a call, and keeps running if such a call fails.

// target says where a driver connects. If URL is empty, the driver starts a child process and connects to it.
type target struct {
	URL     string   `json:"url"`
	Command []string `json:"command"`
	Version string   `json:"version"`
}

// reply is a line that a driver writes.
type reply struct {
	Failed  string
	Version string
	Tools   []string

	IsError           bool
	Content           []struct{ Text string }
	StructuredContent answer
}

// answer holds the result of any tool. It has only the fields that the tests need.
type answer struct {
	Taken               bool
	Handle, Repo, State string
	Sequence            uint64
	ReportBy            time.Time `json:"report_by"`
	Untrusted           struct{ Content, Result, Output struct{ Text string } }
}

// text returns the reply's error, or the text content that a model would see.
func (r reply) text() string {
	if len(r.Content) > 0 {
		return r.Content[0].Text
	}
	return r.Failed
}

func (r reply) ok() bool { return r.Failed == "" && !r.IsError }

// kind selects an SDK, a protocol version and a transport. For TypeScript and Python, an older protocol version selects an older SDK release.
type kind struct {
	language, version string
	overHTTP          bool
}

const newest = "2026-07-28"

func (k kind) String() string {
	return k.language + " " + k.version + map[bool]string{true: " HTTP", false: " stdio"}[k.overHTTP]
}

type driver struct {
	cmd      *exec.Cmd
	in       io.WriteCloser
	out      *bufio.Reader
	childPID string // the path of a file that contains the process id of the driver's `waystation mcp` child
	hello    reply
}

// start starts a driver, and reads its first line. The flags are passed to `waystation mcp`. The caller must call stop.
func (c *cluster) start(t *testing.T, k kind, key string, flags ...string) *driver {
	self, to := testkit.Must(os.Executable()), target{URL: c.url + "/mcp", Version: k.version}
	d := &driver{childPID: filepath.Join(t.TempDir(), "pid")}
	if !k.overHTTP {
		to.URL, to.Command = "", append([]string{"sh", "-c", `echo $$ >"$0" && exec "$@"`, d.childPID, self, "mcp", "--addr", c.Team.GRPC, "--tls-ca", c.Team.CA}, flags...)
	}
	command := map[string][]string{
		"Go":         {self, goDriverArgument},
		"TypeScript": {c.typeScript.Interpreter, filepath.Join(c.typeScript.Dir, "driver.mjs")},
		"Python":     {c.python.Interpreter, filepath.Join(c.python.Dir, "driver.py")},
	}[k.language]
	d.cmd = exec.CommandContext(t.Context(), command[0], command[1], string(testkit.Must(json.Marshal(to))))
	d.cmd.Env = append(environ(), "WAYSTATION_KEY="+key, "PYTHONPATH=", "NODE_EXTRA_CA_CERTS=") // Node.js starts faster without extra certificates
	if k.version != newest {
		d.cmd.Env = append(d.cmd.Env, "PYTHONPATH="+filepath.Join(c.python.Dir, ".venv", "earlier"))
	}
	d.cmd.Stderr, d.cmd.WaitDelay = t.Output(), time.Minute // Wait also waits for the driver's child, which inherits the stderr pipe
	d.in, d.out = testkit.Must(d.cmd.StdinPipe()), bufio.NewReader(testkit.Must(d.cmd.StdoutPipe()))
	if err := d.cmd.Start(); err != nil {
		panic(err)
	}
	d.hello = d.read()
	return d
}

type arguments = map[string]any

func (d *driver) call(tool string, args arguments) reply {
	d.write(tool, args)
	return d.read()
}

func (d *driver) write(tool string, args arguments) {
	json.NewEncoder(d.in).Encode(mcp.CallToolParams{Name: tool, Arguments: args}) // if the write fails, the next read reports that the driver has exited
}

func (d *driver) read() (r reply) {
	line, err := d.out.ReadBytes('\n')
	if err = cmp.Or(err, json.Unmarshal(line, &r)); err != nil {
		r.Failed = fmt.Sprintf("read %q from the driver: %v", line, err)
	}
	return r
}

// signal sends a signal to the driver. If withChild is true and the driver has a `waystation mcp` child, the child gets the signal first.
func (d *driver) signal(s syscall.Signal, withChild bool) {
	if text, _ := os.ReadFile(d.childPID); withChild && len(text) > 0 {
		syscall.Kill(testkit.Must(strconv.Atoi(strings.TrimSpace(string(text)))), s)
	}
	d.cmd.Process.Signal(s)
}

// stop kills the driver, and waits until its child process has exited too.
func (d *driver) stop() {
	d.cmd.Process.Kill()
	d.cmd.Wait()
}

// If goDriverArgument is this program's first argument, the program runs as the Go driver.
const goDriverArgument = "go-driver"

func runGoDriver(arg string) {
	out := json.NewEncoder(os.Stdout)
	if err := driveGoClient(context.Background(), arg, out); err != nil {
		out.Encode(reply{Failed: err.Error()})
	}
}

func driveGoClient(ctx context.Context, arg string, out *json.Encoder) error {
	var to target
	if err := json.Unmarshal([]byte(arg), &to); err != nil {
		return err
	}
	var transport mcp.Transport = &mcp.StreamableClientTransport{Endpoint: to.URL, HTTPClient: &http.Client{Transport: withKey{}}}
	if to.URL == "" {
		child := exec.Command(to.Command[0], to.Command[1:]...)
		child.Stderr, transport = os.Stderr, &mcp.CommandTransport{Command: child}
	}
	session, err := mcp.NewClient(&mcp.Implementation{Name: "driver", Version: "1"}, nil).Connect(ctx, transport, &mcp.ClientSessionOptions{ProtocolVersion: to.Version})
	if err != nil {
		return err
	}
	defer session.Close()
	hello := reply{Version: session.InitializeResult().ProtocolVersion}
	for tool, err := range session.Tools(ctx, nil) {
		if err != nil {
			return err
		}
		hello.Tools = append(hello.Tools, tool.Name)
	}
	out.Encode(hello)
	for in := json.NewDecoder(os.Stdin); in.More(); {
		var call mcp.CallToolParams
		if err := in.Decode(&call); err != nil {
			return err
		}
		result, err := session.CallTool(ctx, &call)
		if err != nil {
			return err
		}
		out.Encode(result)
	}
	return nil
}

type withKey struct{}

func (withKey) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+os.Getenv("WAYSTATION_KEY"))
	return http.DefaultTransport.RoundTrip(r)
}
