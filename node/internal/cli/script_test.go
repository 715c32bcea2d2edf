package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// TestScripts runs the commands of testdata/script against a scriptedNode. The input is a command line, then the node's
// answers. The output has the requests (>), standard output, standard error (!) and the exit code. With the argument json
// the command is repeated with --output json; with faults it is repeated with each of its calls failing.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/script", func(t *testing.T, file string) {
		datadriven.RunTest(t, file, func(t *testing.T, d *datadriven.TestData) string {
			input := strings.Split(d.Input, "\n")
			run := func(fail int, more ...string) (commandResult, []string) {
				n := startScripted(t)
				n.script(fail, input[1:]...)
				r := cli(t, "input", slices.Concat([]string{"--addr", n.addr}, more, strings.Fields(input[0]))...)
				return r, slices.DeleteFunc(n.requests(), func(q string) bool { // a call looks for leaders in the background
					return strings.HasPrefix(input[0], "call ") && strings.HasPrefix(q, "DescribeCluster")
				})
			}
			var out strings.Builder
			show := func(r commandResult) {
				out.WriteString(r.out)
				for line := range strings.Lines(r.err) {
					out.WriteString("! " + line)
				}
				fmt.Fprintf(&out, "exit %d\n", r.code)
			}
			r, requests := run(0)
			for _, q := range requests {
				fmt.Fprintln(&out, ">", q)
			}
			show(r)
			if d.HasArg("json") {
				r, _ = run(0, "--output", "json")
				show(r)
			}
			for n := 1; d.HasArg("faults") && n <= len(requests); n++ {
				r, made := run(n)
				fmt.Fprintln(&out, strings.TrimSpace(fmt.Sprintf("call %d of %d fails: exit %d %s", n, len(made), r.code, r.err)))
			}
			return timeless(strings.ReplaceAll(out.String(), "\n\n", "\n"))
		})
	})
}

// timeless replaces local times by seconds since 1970, and recent times in requests by their age in hours.
func timeless(text string) string {
	return regexp.MustCompile(`19\d\d-\d\d-\d\d \d\d:\d\d:\d\d|"2\d{3}-[-\d]+T[\d:.]+Z"`).ReplaceAllStringFunc(text, func(s string) string {
		if at, err := time.ParseInLocation(time.DateTime, s, time.Local); err == nil {
			return fmt.Sprintf("[second %10d]", at.Unix())
		}
		at, _ := time.Parse(`"`+time.RFC3339+`"`, s)
		return fmt.Sprintf("[%v ago]", time.Since(at).Round(time.Hour))
	})
}

// scriptedNode logs unary calls and answers them from a script.
type scriptedNode struct {
	addr string

	mu      sync.Mutex
	answers map[string][]string
	fail    int
	log     []string
	onCall  func(ctx context.Context, method string)
	streams map[string]func(grpc.ServerStream) error
}

func startScripted(t *testing.T) *scriptedNode {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return serveScripted(t, l)
}

func serveScripted(t *testing.T, l net.Listener) *scriptedNode {
	n := &scriptedNode{addr: l.Addr().String(), streams: map[string]func(grpc.ServerStream) error{}}
	s := grpc.NewServer(grpc.UnknownServiceHandler(n.serve), grpc.WaitForHandlers(true))
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(l) })
	t.Cleanup(serving.Wait)
	t.Cleanup(s.Stop)
	return n
}

// script sets which call fails, from 1, and the answers: "Method" and a message in text format, or "Method !CODE message".
// A method's last answer is repeated. A method without one gets an empty message.
func (n *scriptedNode) script(fail int, lines ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.fail, n.answers, n.log = fail, map[string][]string{}, nil
	for _, line := range lines {
		name, text, _ := strings.Cut(line, " ")
		n.answers[name] = append(n.answers[name], text)
	}
}

// beforeCalls makes the node run f before it serves a call.
func (n *scriptedNode) beforeCalls(f func(ctx context.Context, method string)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.onCall = f
}

// serveStream makes f serve a method instead of the script.
func (n *scriptedNode) serveStream(method string, f func(grpc.ServerStream) error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.streams[method] = f
}

func (n *scriptedNode) requests() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.log)
}

func (n *scriptedNode) next(name string, request []byte) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.log = append(n.log, name+" "+string(request))
	list := n.answers[name]
	switch {
	case len(n.log) == n.fail:
		return "!INTERNAL broken"
	case len(list) == 0:
		return ""
	case len(list) > 1:
		n.answers[name] = list[1:]
	}
	return list[0]
}

func (n *scriptedNode) serve(_ any, stream grpc.ServerStream) error {
	if method, _ := grpc.Method(stream.Context()); strings.HasPrefix(method, "/grpc.health.") {
		return status.Error(codes.Unimplemented, method)
	}
	full, _ := grpc.MethodFromServerStream(stream)
	n.mu.Lock()
	onCall, own := n.onCall, n.streams[path.Base(full)]
	n.mu.Unlock()
	if onCall != nil {
		onCall(stream.Context(), path.Base(full))
	}
	if own != nil {
		return own(stream)
	}
	m := (&waystationv1.Error{}).ProtoReflect().Descriptor().ParentFile().Services().Get(0).Methods().ByName(protoreflect.Name(path.Base(full)))
	in, out := dynamicpb.NewMessage(m.Input()), dynamicpb.NewMessage(m.Output())
	if err := stream.RecvMsg(in); err != nil {
		return err
	}
	if wait := m.Input().Fields().ByName("wait_ms"); wait != nil {
		in.Clear(wait) // it depends on the clock
	}
	request, _ := json.Marshal(json.RawMessage(protojson.MarshalOptions{UseProtoNames: true}.Format(in)))
	text, fails := strings.CutPrefix(n.next(path.Base(full), request), "!")
	if fails {
		name, message, _ := strings.Cut(text, " ")
		var code codes.Code
		if err := code.UnmarshalJSON([]byte(`"` + name + `"`)); err != nil {
			return err
		}
		return status.Error(code, message)
	}
	if err := prototext.Unmarshal([]byte(text), out); err != nil {
		return err
	}
	return stream.SendMsg(out)
}
