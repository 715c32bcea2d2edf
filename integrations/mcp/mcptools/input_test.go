package mcptools_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/integrations/mcp/mcptools"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestArgumentsWithOneMeaningAreAccepted(t *testing.T) {
	withRelay(t, func(t *testing.T, r *relay) {
		a := r.agent()
		began := time.Now()
		a.call("take", args{"group": "agents", "wait_seconds": nil, "lease_seconds": nil})
		testkit.Equal(t, "the default wait", time.Since(began).Round(5*time.Second), 20*time.Second)
		for _, metadata := range []any{args{"pr": "7"}, args{"pr": 7, "none": nil}, `{"pr":"7"}`} {
			a.call("send", args{"repo": "acme/api", "content": "null", "kind": nil, "id": nil, "metadata": metadata}).want(t, "sequence", 1)
		}
		for _, sequence := range []any{"1", json.Number("1.0")} {
			a.call("look", args{"repo": "acme/api", "sequence": sequence, "part": "", "offset": ""}).want(t, "untrusted.content.text", "null")
		}
		a.call("give_back", args{"handle": a.take(1)["handle"], "outcome": "later", "reason": "", "started": "true"})
	})
}

func TestWrongArgumentsAreNamed(t *testing.T) {
	withRelay(t, func(_ *testing.T, r *relay) {
		a := r.agent()
		a.refused("take", args{"group": nil}, "INVALID_ARGUMENT: group: is required")
		a.refused("take", args{"group": "agents", "wait": 1}, "wait: ", "wait_seconds")
		for _, n := range []any{-1, 1.5, "12px", true} {
			a.refused("take", args{"group": "agents", "wait_seconds": n}, "wait_seconds: must be a whole number")
		}
		a.refused("take", args{"group": "agents", "lease_seconds": int64(1) << 40}, "lease_seconds: is too large")
		a.refused("look", args{"part": "all"}, "part: must be one of")
		a.refused("send", args{"repo": "r", "content": args{}}, "content: must be a string")
		a.refused("send", args{"repo": "r", "content": "x", "metadata": args{"a": args{}}}, "metadata: must be an object")
	})
}

const (
	initializeLine = `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25"}}` + "\n"
	sendLine       = `{"jsonrpc":"2.0","id":"last","method":"tools/call","params":{"name":"send","arguments":{"repo":"r","content":"x"}}}`
)

func TestCallsBeforeTheEndOfInputAreAnswered(t *testing.T) {
	withRelay(t, func(t *testing.T, r *relay) {
		var out testkit.Buffer
		testkit.NoError(t, mcptools.Serve(t.Context(), r, "test", shortLease, strings.NewReader(initializeLine+sendLine), &out))
		if !strings.Contains(out.String(), `"sequence":1`) {
			t.Errorf("no receipt in %s", out.String())
		}
	})
}

type refusingConn struct{ grpc.ClientConnInterface }

func (refusingConn) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return status.Error(codes.Internal, "reached the node")
}

func wantServedAfter(t *testing.T, line string) {
	testkit.Bubble(t, func(t *testing.T) {
		var out testkit.Buffer
		in := strings.NewReader("\ufeff" + initializeLine + strings.ReplaceAll(line, "last", "") + "\r\n" + sendLine)
		err := mcptools.Serve(t.Context(), waystationv1.NewWaystationClient(refusingConn{}), "test", shortLease, in, &out)
		if err != nil || !strings.Contains(out.String(), `"id":"last"`) {
			t.Errorf("after %.100q: %v: %.900s", line, err, out.String())
		}
	})
}

func TestLongLineDoesNotEndTheServer(t *testing.T) { wantServedAfter(t, strings.Repeat("x", 17<<20)) }

func FuzzNoLineEndsTheServer(f *testing.F) {
	const ping = `{"jsonrpc":"2.0","id":2,"method":"ping"}`
	for _, line := range []string{
		"", "hello", `{"jsonrpc":`, "7", "null", "{}", "[]", `{"id":2}`, ping + " ", ping + ping, "[" + ping + "]", "[" + ping + "," + ping + "]",
		strings.Replace(sendLine, `"x"`, `1e9,"id":null,"metadata":"{\"a\":true}"`, 1),
	} {
		f.Add(line)
	}
	f.Fuzz(wantServedAfter)
}

func TestCancelledCallGetsNoAnswer(t *testing.T) {
	withRelay(t, func(t *testing.T, r *relay) {
		const lines = `{"jsonrpc":"2.0","id":2,"method":"tools/call","params":{"name":"wait","arguments":{"repo":"acme/api","sequence":1}}}
			{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":2}}
		`
		r.agent().send("acme/api", "work")
		var out testkit.Buffer
		testkit.NoError(t, mcptools.Serve(t.Context(), r, "test", shortLease, strings.NewReader(initializeLine+lines+sendLine), &out))
		testkit.Equal(t, "answered", strings.Contains(out.String(), `"id":2`), false)
	})
}
