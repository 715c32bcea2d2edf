package client

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

func TestCallReportsWhetherItsPacketMayBeStored(t *testing.T) {
	var events recorder[PublishEvent]
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		call := func() *scriptedRPC {
			go s.Call(t.Context(), &Packet{RepoID: "r", PacketID: "id", DeliverAfter: time.Microsecond}, "g")
			return s.next("a:1", 0).expect(`packet{repo_id:"r" packet_id:"id" content_crc32c:0} group:"g" wait_ms:20000`)
		}
		for code, want := range map[codes.Code]PublishOutcome{
			codes.InvalidArgument: PublishFailed, codes.NotFound: PublishFailed, codes.PermissionDenied: PublishFailed, codes.Internal: PublishUnknown,
		} {
			call().end(code)
			e := events.one(t)
			testkit.Equal(t, code.String(), e.Outcome, want)
			mentions(t, e.Err.Error(), codeOf(code)+": m")
			testkit.Equal(t, "says so", strings.Contains(e.Err.Error(), "may have been accepted"), want == PublishUnknown)
		}
		call().send(`receipt{sequence:3 duplicate:true} result{state:"pending"}`)
		s.next("a:1", 0).end(codes.Internal)
		testkit.Equal(t, "only the receipt is reported", events.one(t).Outcome, PublishDuplicate)
	}, WithObserver(Observer{OnPublished: func(e PublishEvent) { events.add(e) }}))
}

func TestCallSendsCompressedContent(t *testing.T) {
	r := relay(t, nil)
	if _, err := dial(t, r, WithCompression(1000)).Call(t.Context(), &Packet{RepoID: "r", Content: make([]byte, 1000)}, "g"); err != nil {
		t.Fatal(err)
	}
	p := r.Packets("r")[0].Packet()
	testkit.Equal(t, "compressed", testkit.Values(ContentEncoding(p.GetContentEncoding()), len(p.GetContent()) < 1000), testkit.Values(EncodingZstd, true))
}

// A wait of 0 would make the client ask in a tight loop.
func TestNodeWaitsAtLeastAMillisecond(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), -time.Second)
	defer cancel()
	testkit.Equal(t, "wait", waitMs(ctx), 1)
}

func TestRetriedCallWaitsOnlyForTheTimeThatIsLeft(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		const request = `packet{repo_id:"r" packet_id:"id" content_crc32c:0} group:"g" `
		out := background(func() []any { return testkit.Values(s.Call(ctx, &Packet{RepoID: "r", PacketID: "id"}, "g")) })
		s.next("a:1", 0).expect(request + `wait_ms:9000`).refuse(time.Second)
		s.next("a:1", time.Second).expect(request + `wait_ms:8100`).send(`receipt{packet_id:"id" duplicate:true} result{sequence:3 state:"done" result:"x"}`)
		out.expect(t, "result", &PacketResult{Sequence: 3, PacketID: "id", State: ResultDone, Value: []byte("x"), Kept: true}, nil)
	})
}

func TestFollowedCallIgnoresAnOutcomeFromAnotherCluster(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		outcomes := make(chan ResultState, 2)
		go func() {
			for e, err := range s.FollowCall(t.Context(), &Packet{RepoID: "r"}, "g") {
				testkit.NoError(t, err)
				outcomes <- e.Outcome.State
			}
		}()
		exchange := func(numbering, state string) string {
			call := s.next("a:1", 0)
			id := call.received().(*waystationv1.CallRequest).GetPacket().GetPacketId()
			call.send(`result {sequence: 1 state: "pending" numbering: "` + numbering + `"}`)
			read := s.next("a:1", 0)
			read.received()
			read.send(`outcome {sequence: 1 state: "` + state + `" numbering: "new"}`)
			return id
		}
		testkit.Equal(t, "the id of the second call", exchange("old", "done"), exchange("new", "dead"))
		testkit.Equal(t, "outcome", <-outcomes, ResultDead)
	})
}

func TestEachCallWithoutAnIDGetsItsOwn(t *testing.T) {
	withScript(t, "a:1", func(t *testing.T, s *scriptedClient) {
		p, ids := &Packet{RepoID: "r"}, map[string]bool{}
		for range 2 {
			go s.Call(t.Context(), p, "g")
			ids[s.next("a:1", 0).received().(*waystationv1.CallRequest).GetPacket().GetPacketId()] = true
		}
		testkit.Equal(t, "ids, and the caller's packet", testkit.Values(len(ids), p.PacketID), testkit.Values(2, ""))
	})
}
