package server_test

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/binary"
	"io"
	"net/http"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/httpapi/openapitest"
)

const protobufType = "application/x-protobuf"

// postProtobuf posts an encoded message.
func (h keyHolder) postProtobuf(path string, m proto.Message, headers ...string) (status int, answer []byte) {
	h.t.Helper()
	return h.n.request("POST", path, string(testkit.Must(proto.Marshal(m))), h.headers(append(headers, "Content-Type", protobufType)...)...)
}

// publishFrame publishes packets in protobuf, and asks for the routes.
func (h keyHolder) publishFrame(packets ...*waystationv1.CodePacket) *waystationv1.PublishStreamResponse {
	h.t.Helper()
	status, answer := h.postProtobuf("/v1/packets", &waystationv1.PublishStreamRequest{Packets: packets}, "Waystation-Routes", "true")
	if status != http.StatusOK {
		h.t.Fatalf("publish: %d %s", status, answer)
	}
	resp := new(waystationv1.PublishStreamResponse)
	testkit.NoError(h.t, proto.Unmarshal(answer, resp))
	return resp
}

// splitWorker is a worker of the group "ci" that uses a work stream over HTTP.
type splitWorker struct {
	keyHolder
	path string // the URL path of the work stream
	body io.ReadCloser

	lastKind byte // the type of the latest frame
}

// openSplit opens a work stream over HTTP. The first argument holds the JSON fields of the WorkOpen message.
func (h keyHolder) openSplit(fields string, headers ...string) *splitWorker {
	h.t.Helper()
	if h.key == "" && h.ns == "" { // a team has its group already
		h.n.ensureGroup("ci")
	}
	first := new(waystationv1.WorkRequest)
	testkit.NoError(h.t, protojson.Unmarshal([]byte(`{"open":{`+fields+`}}`), first))
	ctx, cancel := context.WithTimeout(h.t.Context(), 2*time.Minute)
	h.t.Cleanup(cancel)
	req := testkit.Must(http.NewRequestWithContext(ctx, http.MethodPost, "http://"+h.n.Addresses.HTTP+"/v1/groups/ci/work", bytes.NewReader(testkit.Must(proto.Marshal(first)))))
	for headers := h.headers(append(headers, "Content-Type", protobufType)...); len(headers) > 0; headers = headers[2:] {
		req.Header.Set(headers[0], headers[1])
	}
	var resp *http.Response
	await(h.t, "a work stream", func() bool {
		req.Body = testkit.Must(req.GetBody())
		if resp = testkit.Must(h.n.web.RoundTrip(req)); resp.StatusCode == http.StatusOK { //nolint:bodyclose // cancel closes it
			return true
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusServiceUnavailable && resp.StatusCode != http.StatusTooManyRequests { // another node reports a freed slot late
			h.t.Fatalf("open: %d %s", resp.StatusCode, testkit.Must(io.ReadAll(resp.Body)))
		}
		return false
	})
	openapitest.Check(h.t, req, resp.StatusCode, resp.Header, nil)
	return &splitWorker{keyHolder: h, path: "/v1/streams/" + resp.Header.Get("Waystation-Stream"), body: resp.Body}
}

func (w *splitWorker) send(req *waystationv1.WorkRequest) {
	w.t.Helper()
	if status, answer := w.postProtobuf(w.path, req); status != http.StatusNoContent {
		w.t.Fatalf("send: %d %s", status, answer)
	}
}

// frame returns the stream's next response. At the end of the stream it returns the error in the final frame.
func (w *splitWorker) frame() (*waystationv1.WorkResponse, *waystationv1.Error) {
	w.t.Helper()
	var head [5]byte
	_, err := io.ReadFull(w.body, head[:])
	testkit.NoError(w.t, err)
	payload := make([]byte, binary.BigEndian.Uint32(head[1:]))
	_, err = io.ReadFull(w.body, payload)
	testkit.NoError(w.t, err)
	if w.lastKind = head[0]; head[0] == 2 {
		payload = testkit.Must(io.ReadAll(testkit.Must(gzip.NewReader(bytes.NewReader(payload)))))
	}
	if head[0] == 1 {
		end := new(waystationv1.Error)
		testkit.NoError(w.t, proto.Unmarshal(payload, end))
		testkit.Equal(w.t, "bytes after the last frame", len(testkit.Must(io.ReadAll(w.body))), 0)
		return nil, end
	}
	resp := new(waystationv1.WorkResponse)
	testkit.NoError(w.t, proto.Unmarshal(payload, resp))
	return resp, nil
}

// until returns the first response that matches.
func (w *splitWorker) until(match func(*waystationv1.WorkResponse) bool) *waystationv1.WorkResponse {
	w.t.Helper()
	for {
		resp, end := w.frame()
		if end != nil {
			w.t.Fatalf("the stream has ended: %v", end)
		}
		if match(resp) {
			return resp
		}
	}
}

func (w *splitWorker) delivery() *waystationv1.Delivery {
	w.t.Helper()
	return w.until(func(r *waystationv1.WorkResponse) bool { return len(r.GetDeliveries()) > 0 }).GetDeliveries()[0]
}

// settle settles a packet as done. It returns the error code if the settlement is refused, and "OK" otherwise.
func (w *splitWorker) settle(d *waystationv1.Delivery) string {
	w.t.Helper()
	w.send(&waystationv1.WorkRequest{Settlements: []*waystationv1.Settlement{done(d)}})
	return cmp.Or(w.until(func(r *waystationv1.WorkResponse) bool { return len(r.GetSettlements()) > 0 }).GetSettlements()[0].GetError().GetCode(), "OK")
}

// end returns the error code in the stream's final frame.
func (w *splitWorker) end() string {
	w.t.Helper()
	for {
		if _, end := w.frame(); end != nil {
			return end.GetCode()
		}
	}
}

func wantAnswer(t testing.TB, what string, status int, answer []byte, want int, part string) {
	t.Helper()
	if status != want || !bytes.Contains(answer, []byte(part)) {
		t.Errorf("%s: %d %.300s, want %d with %q", what, status, answer, want, part)
	}
}
