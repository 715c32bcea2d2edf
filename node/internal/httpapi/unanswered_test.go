package httpapi

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/query"
	"github.com/waystation/waystation/integrations/sqs"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// leasingBackend has the group g, and leases a packet to every pull.
type leasingBackend struct {
	*scriptBackend
	afterLease        func()
	leased, takenBack atomic.Int32
}

func (b *leasingBackend) Pull(ctx context.Context, _ delivery.PullConfig) ([]delivery.Delivery, error) {
	b.leased.Add(1)
	api.AfterAnswer(ctx, func(sent bool) {
		if !sent {
			b.takenBack.Add(1)
		}
	})
	b.afterLease()
	return []delivery.Delivery{{Repo: "r", Seq: 1, Token: 2, Attempt: 1, Packet: wire.AppendPacket(nil, &wire.PacketFields{RepoID: "r"})}}, nil
}

func (b *leasingBackend) Lane(context.Context, query.LaneQuery) (*waystationv1.ReadLaneResponse, error) {
	return &waystationv1.ReadLaneResponse{}, nil
}

func (b *leasingBackend) Groups(context.Context, string) ([]*waystationv1.Group, error) {
	return []*waystationv1.Group{{Name: "g"}}, nil
}

// pullingSQS pulls in every action.
type pullingSQS struct{ *fakeSQS }

func (s pullingSQS) Do(ctx context.Context, _ *sqs.Call) (any, error) {
	_, err := sqs.ConfigFor(s.h.forIntegrations()).API.Pull(ctx, &waystationv1.PullRequest{Group: "g"})
	return &struct{}{}, err
}

type brokenWriter struct{ http.ResponseWriter }

func (brokenWriter) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

func TestLeaseIsTakenBackUnlessItsAnswerIsWritten(t *testing.T) {
	for door, request := range map[string]func(*testing.T) *http.Request{
		"HTTP": func(t *testing.T) *http.Request { return newRequest(t.Context(), "POST", "/v1/groups/g/pull", "{}") },
		"SQS":  func(t *testing.T) *http.Request { return jsonRequest(t, "ReceiveMessage", "{}") },
		"MCP": func(t *testing.T) *http.Request {
			return mcpRequest(t, "POST", `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"take","arguments":{"group":"g"}}}`)
		},
	} {
		for fault, want := range map[string]int32{"no fault": 0, "the client has gone": 1, "the write fails": 1} {
			t.Run(door+", "+fault, func(t *testing.T) {
				f := newFixture()
				b := &leasingBackend{scriptBackend: f.backend, afterLease: func() {}}
				calls := api.NewCalls(f.relay, b, b, f.health, wire.DefaultLimits())
				h := newHandler(calls, Config{Listen: "127.0.0.1:0", Health: f.health, Logger: slog.New(slog.DiscardHandler), BodyBytes: 32 << 20})
				h.protocols[0].Protocol.(*sqs.Protocol).Service = func() sqs.Performer { return pullingSQS{&fakeSQS{h: h}} }
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				var w http.ResponseWriter = httptest.NewRecorder()
				switch fault {
				case "the client has gone":
					b.afterLease = cancel
				case "the write fails":
					w = brokenWriter{w}
				}
				h.ServeHTTP(w, request(t).WithContext(ctx))
				if n := b.leased.Load(); n != 1 {
					t.Fatalf("%d leases, want 1", n)
				}
				testkit.Until(t, time.Minute, time.Millisecond, "the take-back", func() bool { return b.takenBack.Load() == want })
			})
		}
	}
}
