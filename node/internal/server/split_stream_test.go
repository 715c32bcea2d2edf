package server_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
)

func TestProtobufFrameGetsItsResultsInOrder(t *testing.T) {
	t.Parallel()
	throughEachNode(t, func(t *testing.T, h keyHolder) {
		var packets []*waystationv1.CodePacket
		for i := range 1024 {
			packets = append(packets, &waystationv1.CodePacket{RepoId: fmt.Sprint("r", i%16), PacketId: fmt.Sprint(i)})
		}
		packets[1023].RepoId = "" // this packet is refused at once, so its result arrives first
		var resp *waystationv1.PublishStreamResponse
		await(t, "a receipt for each valid packet", func() bool {
			resp = h.publishFrame(packets...)
			return !strings.Contains(resp.String(), "UNAVAILABLE")
		})
		testkit.Equal(t, "results", len(resp.GetResults()), len(packets))
		for i, x := range resp.GetResults()[:1023] {
			testkit.Prints(t, "result", fmt.Sprint(i, " ", i), x.GetIndex(), x.GetReceipt().GetPacketId())
		}
		testkit.Equal(t, "the last result", resp.GetResults()[1023].GetError().GetField(), "repo_id")

		viaGRPC := testkit.Must(h.openPublishRoutes())
		routes := h.publishFrame().GetRoutes()
		testkit.Equal(t, "the namespace's seed", routes.GetHashSeed(), viaGRPC.GetHashSeed())
		for _, n := range routes.GetNodes() {
			if (n.GetId() == routes.GetNodeId()) != (n.GetHttp() == h.n.Addresses.HTTP) || n.GetHttp() == "" {
				t.Errorf("routes: %v", routes)
			}
		}

		status, answer := h.postProtobuf("/v1/packets", &waystationv1.PublishStreamRequest{Packets: append(packets, packets[0])})
		wantAnswer(t, "too many packets", status, answer, 400, "split it")
		status, answer = h.n.request("POST", "/v1/packets", "\x0a\x7f", h.headers("Content-Type", protobufType)...)
		wantAnswer(t, "a frame that is cut short", status, answer, 400, "not a valid protobuf")
		testkit.Equal(t, "too large", h.publishFrame(&waystationv1.CodePacket{RepoId: "r", Content: make([]byte, 9<<20)}).GetResults()[0].GetError().GetField(), "content")
		h.want("POST /v1/producers", `{"producer":"p"}`, codes.OK, `"producer":"p"`, `"epoch":"`)
		h.want("GET /v1/resolve?repo_id=e%CC%81", "", codes.OK, "\"repo_id\":\"\u00e9\"")
	})
}

func (h keyHolder) openPublishRoutes() (*waystationv1.Routes, error) {
	stream := testkit.Must(h.n.rpc.PublishStream(h.context(h.t.Context())))
	defer stream.CloseSend() //nolint:errcheck // it never fails
	resp, err := stream.Recv()
	return resp.GetRoutes(), err
}

func TestProtobufFrameObeysItsKey(t *testing.T) {
	t.Parallel()
	h := startKeyed(t).team("acme").create("k", `"grant":{"allow":["publish"],"repos":["ours"]},"limits":{"packets_per_second":10}`)
	packets := []*waystationv1.CodePacket{{RepoId: "theirs"}}
	for range 1000 {
		packets = append(packets, &waystationv1.CodePacket{RepoId: "ours"})
	}
	resp := h.publishFrame(packets...)
	results := resp.GetResults()
	testkit.Prints(t, "results", "PERMISSION_DENIED 1 RESOURCE_EXHAUSTED 10",
		results[0].GetError().GetCode(), results[1].GetReceipt().GetSequence(), results[1000].GetError().GetCode(), resp.GetRateLimit().GetLimit())
}

func TestSplitStreamTakesMessagesAtAnyNode(t *testing.T) {
	t.Parallel()
	root := startKeyed(t)
	acme := root.team("acme")
	other := start(t, dataDir(t), joining(root.n, "second"), func(c *config.Config) { c.Security.AdminKeyFile = keyFile(t, root.key) })
	worker, stranger := acme.create("worker", grantWork+`,"limits":{"requests":1}`), acme.create("stranger", grantWork)
	for _, h := range []keyHolder{worker, stranger} {
		await(t, "the second node to know the key", func() bool { return h.at(other).once("GET /v1/groups/ci", "").code == codes.OK })
	}
	for _, n := range []*node{root.n, other} {
		w := worker.openSplit(`"worker":"w","large_messages":true`)
		w.keyHolder = worker.at(n) // the worker's requests must succeed although the stream uses the key's only request slot
		w.until((*waystationv1.WorkResponse).GetReady)
		for _, size := range []int{1, 5 << 20} {
			acme.publishFrame(&waystationv1.CodePacket{RepoId: "r", Content: make([]byte, size)})
			d := w.delivery()
			testkit.Prints(t, "size and result", fmt.Sprint(size, " OK"), len(d.GetPacket().GetContent()), w.settle(d))
		}

		status, answer := stranger.at(n).postProtobuf(w.path, &waystationv1.WorkRequest{Drain: true})
		wantAnswer(t, "another key", status, answer, 404, `"field":"stream"`)
		status, answer = w.postProtobuf(w.path, &waystationv1.WorkRequest{Open: &waystationv1.WorkOpen{}})
		wantAnswer(t, "a second open", status, answer, 400, `"field":"open"`)
		status, answer = n.request("POST", w.path, "\x12\x03\x0a\x01\xff", w.headers("Content-Type", protobufType)...)
		wantAnswer(t, "a name that is not UTF-8", status, answer, 400, `settlements[0].repo_id`)

		status, answer = n.request("DELETE", w.path, "", w.headers()...)
		wantAnswer(t, "half-close", status, answer, 204, "")
		testkit.Equal(t, "end", w.end(), "")
		status, answer = w.postProtobuf(w.path, &waystationv1.WorkRequest{})
		wantAnswer(t, "after the end", status, answer, 404, `"field":"stream"`)
	}

	w := root.in("acme").openSplit("")
	status, answer := root.postProtobuf(w.path, &waystationv1.WorkRequest{})
	wantAnswer(t, "another namespace", status, answer, 404, `"field":"stream"`)
	status, answer = worker.postProtobuf("/v1/groups/other/work", &waystationv1.WorkRequest{Open: &waystationv1.WorkOpen{}})
	wantAnswer(t, "another group", status, answer, 403, `"field":"group"`)
	status, answer = worker.postProtobuf("/v1/groups/other/work", &waystationv1.WorkRequest{Open: &waystationv1.WorkOpen{Group: "ci"}})
	wantAnswer(t, "two groups", status, answer, 400, `"field":"open.group"`)

	w = worker.openSplit("")
	for range 2 { // the second empty response is a keep-alive
		w.until(func(r *waystationv1.WorkResponse) bool { return proto.Size(r) == 0 })
	}
	acme.must("RevokeKey", `{"name":"worker"}`, nil)
	testkit.Equal(t, "end", w.end(), "UNAUTHENTICATED")
}

func TestDrainingNodeWaitsForASplitStream(t *testing.T) {
	t.Parallel()
	h := keyHolder{t: t, n: start(t, dataDir(t))}
	w := h.openSplit("")
	h.n.publish("r", "x")
	d := w.delivery()
	h.n.conn.Close()
	h.n.cancel()
	w.until((*waystationv1.WorkResponse).GetDraining)
	w.until(func(r *waystationv1.WorkResponse) bool { return proto.Size(r) == 0 }) // wait for a keep-alive, so that the drain's other steps have ended
	status, answer := h.postProtobuf("/v1/groups/ci/work", &waystationv1.WorkRequest{Open: &waystationv1.WorkOpen{}})
	wantAnswer(t, "a new stream", status, answer, 503, "draining")
	testkit.Prints(t, "result and end", "OK UNAVAILABLE", w.settle(d), w.end())
}

// A worker's node drains, so a load balancer would send it no more requests. The worker must be able to settle through another node.
func TestWorkerOfADrainingNodeSettlesThroughAnotherNode(t *testing.T) {
	t.Parallel()
	first := start(t, dataDir(t))
	h := keyHolder{t: t, n: start(t, dataDir(t), joining(first, "second"))}
	w := h.openSplit("")
	first.publish("r", "x")
	d := w.delivery()
	h.n.conn.Close()
	h.n.cancel()
	w.until((*waystationv1.WorkResponse).GetDraining)
	w.keyHolder = h.at(first)
	testkit.Prints(t, "result and end", "OK UNAVAILABLE", w.settle(d), w.end())
}

// Two workers fall silent, with stall limits of an hour and of 2 s. The node must renew the first worker's lease, but not the second's.
func TestNodeRenewsTheLeasesOfAStalledWorker(t *testing.T) {
	t.Parallel()
	throughEachNode(t, func(t *testing.T, h keyHolder) {
		stalled := h.openSplit(`"worker":"stalled","lease_ms":3000,"stall_ms":3600000`)
		h.n.publish("kept", "x", h.headers()...)
		d := stalled.delivery()
		stalled.send(&waystationv1.WorkRequest{Drain: true})
		brief := h.openSplit(`"worker":"brief","lease_ms":3000,"stall_ms":2000,"credit":1`)
		h.n.publish("lost", "x", h.headers()...)
		brief.delivery()
		next := h.openSplit(`"worker":"next","credit":1`)
		testkit.Equal(t, "the first packet that another worker gets", next.delivery().GetPacket().GetRepoId(), "lost")
		testkit.Equal(t, "result", stalled.settle(d), "OK")
	})
}

func TestReadPacketsWaitsForTheNextPacket(t *testing.T) {
	t.Parallel()
	throughEachNode(t, func(t *testing.T, h keyHolder) {
		h.want("GET /v1/repos/log/packets?wait_ms=60001", "", codes.InvalidArgument, "wait_ms")
		var reader sync.WaitGroup
		defer reader.Wait()
		reader.Go(func() { h.want("GET /v1/repos/log/packets?from=2&wait_ms=60000", "", codes.OK, `"sequence":"2"`) })
		h.n.publish("log", "x", h.headers()...)
		begin := time.Now()
		h.want("GET /v1/repos/log/packets?from=2&wait_ms=300", "", codes.OK, `"packets":[]`, `"head":"1"`)
		if waited := time.Since(begin); waited < 290*time.Millisecond {
			t.Errorf("waited for %v", waited)
		}
		h.n.publish("log", "x", h.headers()...)
	})
}

func TestWaitForAPacketEndsWithItsKey(t *testing.T) {
	t.Parallel()
	acme := startKeyed(t).team("acme")
	reader := acme.create("reader", `"grant":{"allow":["read"],"repos":["*"]},"limits":{"requests":1}`)
	ended := make(chan codes.Code, 1)
	go func() {
		code := codes.ResourceExhausted // retry while the probe below uses the key's only request slot
		for code == codes.ResourceExhausted {
			code = reader.once("GET /v1/repos/log/packets?wait_ms=60000", "").code
		}
		ended <- code
	}()
	await(t, "the wait to begin", func() bool { return reader.once("GET /v1/resolve?repo_id=r", "").code == codes.ResourceExhausted })
	acme.must("RevokeKey", `{"name":"reader"}`, nil)
	select {
	case code := <-ended:
		testkit.Equal(t, "code", code, codes.Unauthenticated)
	case <-time.After(30 * time.Second):
		t.Error("the request still waits")
		<-ended
	}
}

func TestPacketWithoutAResultIsDone(t *testing.T) {
	t.Parallel()
	throughEachNode(t, func(t *testing.T, h keyHolder) {
		w := h.openSplit("")
		h.n.publish("r", "x", h.headers()...)
		testkit.Equal(t, "result", w.settle(w.delivery()), "OK")
		h.want("GET /v1/repos/r/results/1?group=ci&by=sequence", "", codes.OK, `"state":"done"`)
		h.want("GET /v1/repos/r/results/1?group=ci&by=sequence&empty=true", "", codes.OK, `"state":"done"`)
		h.want("GET /v1/repos/r/results/2?group=ci&by=sequence&empty=true", "", codes.NotFound)
	})
}

func TestHTTPRequestToTheGRPCPortIsToldTheHTTPPort(t *testing.T) {
	t.Parallel()
	n := start(t, dataDir(t))
	req := testkit.Must(http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+n.Addresses.GRPC+"/v1/packets", strings.NewReader(strings.Repeat("x", 100_000))))
	resp, err := n.web.RoundTrip(req)
	testkit.NoError(t, err)
	defer resp.Body.Close()
	_, port, _ := strings.Cut(n.Addresses.HTTP, ":")
	wantAnswer(t, "answer", resp.StatusCode, testkit.Must(io.ReadAll(resp.Body)), 400, "use its HTTP port, "+port)
}
