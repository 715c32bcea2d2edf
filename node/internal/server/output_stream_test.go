package server_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// outputEvent is a decoded server-sent event. It has the JSON fields of all event types.
type outputEvent struct {
	name string

	Attempt      int
	Text         string
	Data, Result []byte
	Offset, Size uint64 `json:",string"`
	State, Code  string
	RepoID       string `json:"repo_id"`
	SupersededBy string `json:"superseded_by"`
}

// outputReader reads a packet's live output like a browser's EventSource.
type outputReader struct {
	t      testing.TB
	body   io.Closer
	lines  *bufio.Reader
	lastID string
}

// follow opens the stream of a path such as "acme/api/results/7/output?group=ci".
func (n *node) follow(path string, headers ...string) *outputReader {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), 5*time.Minute)
	n.t.Cleanup(cancel)
	q := testkit.Must(http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.Addresses.HTTP+"/v1/repos/"+path, nil))
	for i := 0; i < len(headers); i += 2 {
		q.Header.Set(headers[i], headers[i+1])
	}
	resp, err := n.web.RoundTrip(q)
	testkit.NoError(n.t, err)
	n.t.Cleanup(func() { resp.Body.Close() })
	if resp.StatusCode != http.StatusOK || resp.Header.Get("Content-Type") != "text/event-stream; charset=utf-8" {
		n.t.Fatalf("%s: %d %s", path, resp.StatusCode, testkit.Must(io.ReadAll(resp.Body)))
	}
	return &outputReader{t: n.t, body: resp.Body, lines: bufio.NewReader(resp.Body)}
}

func (r *outputReader) read() (e outputEvent, err error) {
	for data := ""; ; {
		line, err := r.lines.ReadString('\n')
		if err != nil {
			return e, err
		}
		if strings.ContainsAny(line, "\r\x00") {
			return e, fmt.Errorf("an EventSource would misread %q", line)
		}
		switch field, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": "); {
		case field == "event":
			e.name = value
		case field == "id":
			r.lastID = value
		case field == "data":
			data = value
		case line == "\n" && data != "":
			return e, json.Unmarshal([]byte(data), &e)
		}
	}
}

// want reads the next event, and fails the test unless the event has the given name.
func (r *outputReader) want(name string) outputEvent {
	r.t.Helper()
	e, err := r.read()
	if err != nil || e.name != name {
		r.t.Fatalf("got the event %.200s and the error %v, want %s", fmt.Sprintf("%+v", e), err, name)
	}
	return e
}

// wantOutput reads output events, and checks that they contain exactly the expected bytes, starting at the given offset.
func (r *outputReader) wantOutput(offset int, want string) {
	r.t.Helper()
	var got strings.Builder
	for got.Len() < len(want) {
		e := r.want("output")
		testkit.Equal(r.t, "offset", int(e.Offset), offset+got.Len())
		got.WriteString(e.Text + string(e.Data))
	}
	if got.String() != want {
		r.t.Fatalf("output: %.100q, want %.100q", got.String(), want)
	}
}

// wantOutcome reads the stream's final event, and checks that it reports the given state.
func (r *outputReader) wantOutcome(state string) outputEvent {
	r.t.Helper()
	e := r.want("outcome")
	testkit.Equal(r.t, "state", e.State, state)
	testkit.IsError(r.t, "after the outcome", testkit.ErrorOf(r.read()), io.EOF)
	return e
}

// outputWriter is a worker that holds one packet.
type outputWriter struct {
	n     *node
	group string
	*waystationv1.Delivery
	size uint64
}

// lease waits for a group's next packet, and returns a writer for the packet's output.
func (n *node) lease(group string) *outputWriter {
	n.t.Helper()
	w := &outputWriter{n: n, group: group}
	await(n.t, "a packet for "+group, func() bool {
		list, _ := n.createAndPull(n.t.Context(), &waystationv1.PullRequest{Group: group, Max: 1, WaitMs: 5000, LeaseMs: 600_000})
		for _, w.Delivery = range list.GetDeliveries() {
			return true
		}
		return false
	})
	return w
}

// try writes output at an offset. It retries during a change of leader.
func (w *outputWriter) try(offset uint64, data string) (resp *waystationv1.WriteOutputResponse, err error) {
	w.n.t.Helper()
	await(w.n.t, "an answer to a write", func() bool {
		resp, err = w.n.rpc.WriteOutput(w.n.t.Context(), &waystationv1.WriteOutputRequest{
			Group: w.group, RepoId: w.GetPacket().GetRepoId(), Sequence: w.GetSequence(), LeaseToken: w.GetLeaseToken(), Offset: offset, Data: []byte(data),
		})
		return status.Code(err) != codes.Unavailable && status.Code(err) != codes.Unknown
	})
	return resp, err
}

func (w *outputWriter) write(data string) (truncated bool) {
	w.n.t.Helper()
	resp, err := w.try(w.size, data)
	testkit.NoError(w.n.t, err)
	w.size = resp.GetSize()
	return resp.GetTruncated()
}

func (w *outputWriter) wantStale() {
	w.n.t.Helper()
	if _, err := w.try(w.size, "stale"); status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), "lease_token") {
		w.n.t.Fatalf("a write under an ended lease: %v", err)
	}
}

// settle settles the packet. The argument holds the settlement's JSON fields.
func (w *outputWriter) settle(fields string) {
	w.n.t.Helper()
	w.n.must("POST /v1/groups/"+w.group+"/settle", fmt.Sprintf(`{"settlements":[{"repo_id":%q,"sequence":%d,"lease_token":%d,%s}]}`,
		w.GetPacket().GetRepoId(), w.GetSequence(), w.GetLeaseToken(), fields), nil)
}
