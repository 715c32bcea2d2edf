package api

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/apispec"
	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// grpcFixture serves f's calls over a connection in memory.
func grpcFixture(t testing.TB) (*apiFixture, *grpc.ClientConn, waystationv1.WaystationClient) {
	t.Helper()
	f := newFixture()
	limits := wire.DefaultLimits()
	listener := bufconn.Listen(1 << 20)
	server := grpc.NewServer(grpc.ForceServerCodecV2(codec.NewServer(codec.NewPoisonedPool(), limits)),
		grpc.MaxRecvMsgSize(64<<20), grpc.WaitForHandlers(true))
	g := NewGRPC(f.calls, 2)
	g.Register(server)
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	conn, err := grpc.NewClient("passthrough:///bufconn",
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		// Otherwise the flow-control window grows with the measured bandwidth, and buffers unread
		// answers.
		grpc.WithStaticStreamWindowSize(64<<10), grpc.WithStaticConnWindowSize(64<<10),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		conn.Close()
		server.Stop()
		g.Wait()
		if err := <-served; err != nil {
			t.Errorf("serve: %v", err)
		}
	})
	return f, conn, waystationv1.NewWaystationClient(conn)
}

func code(repo string, content []byte) *waystationv1.CodePacket {
	return &waystationv1.CodePacket{RepoId: repo, Content: content}
}

// field returns the field that a status names, in both of its details.
func field(t testing.TB, err error) string {
	t.Helper()
	var bad, own string
	for _, d := range status.Convert(err).Details() {
		switch d := d.(type) {
		case *errdetails.BadRequest:
			bad = d.GetFieldViolations()[0].GetField()
		case *waystationv1.Error:
			own = d.GetField()
		}
	}
	if bad != own {
		t.Errorf("details disagree: %q and %q", bad, own)
	}
	return bad
}

func TestPublishOverGRPC(t *testing.T) {
	f, conn, c := grpcFixture(t)
	resp, err := c.Publish(t.Context(), &waystationv1.PublishRequest{Packet: code("acme/api", []byte("hi"))})
	if err != nil || resp.GetReceipt().GetSequence() != 1 || resp.GetReceipt().GetRepoId() != "acme/api" {
		t.Fatalf("got %v, %v", resp, err)
	}
	for name, x := range map[string]struct {
		packet *waystationv1.CodePacket
		field  string
	}{
		"empty repository": {code("", nil), "repo_id"},
		"long repository":  {code(strings.Repeat("x", 513), nil), "repo_id"},
		"large content":    {code("a", make([]byte, 8<<20+1)), "content"},
		"far too large":    {code("a", make([]byte, 24<<20)), "content"},
		"unknown encoding": {&waystationv1.CodePacket{RepoId: "a", ContentEncoding: 9}, "content_encoding"},
		"wrong CRC":        {&waystationv1.CodePacket{RepoId: "a", ContentCrc32C: proto.Uint32(1)}, "content_crc32c"},
		"no packet":        {nil, "packet"},
	} {
		_, err := c.Publish(t.Context(), &waystationv1.PublishRequest{Packet: x.packet})
		if status.Code(err) != codes.InvalidArgument || field(t, err) != x.field {
			t.Errorf("%s: field %q: %v", name, field(t, err), err)
		}
	}
	// Our client refuses to send invalid UTF-8, but other clients do send it.
	bad := wire.AppendFramePacket(nil, &wire.PacketFields{RepoID: "a\xff"})
	err = conn.Invoke(t.Context(), waystationv1.Waystation_Publish_FullMethodName, &codec.Raw{Bytes: bad}, &codec.Raw{},
		grpc.ForceCodecV2(codec.NewClient(codec.NewPool())))
	if status.Code(err) != codes.InvalidArgument || field(t, err) != "repo_id" {
		t.Errorf("invalid UTF-8: field %q: %v", field(t, err), err)
	}
	if len(f.relay.Taken) != 1 {
		t.Error("something of it was accepted")
	}
}

// TestInvalidUTF8InEveryCall: invalid input never causes INTERNAL.
func TestInvalidUTF8InEveryCall(t *testing.T) {
	_, conn, _ := grpcFixture(t)
	raw := grpc.ForceCodecV2(codec.NewClient(codec.NewPool()))
	bad := []byte{1<<3 | 2, 1, 0xff} // field 1: a string in all of these
	for _, method := range []string{
		waystationv1.Waystation_Pull_FullMethodName, waystationv1.Waystation_Settle_FullMethodName,
		waystationv1.Waystation_Renew_FullMethodName, waystationv1.Waystation_LookupPacket_FullMethodName,
		waystationv1.Waystation_ReadPackets_FullMethodName, waystationv1.Waystation_OpenProducer_FullMethodName,
		waystationv1.Waystation_GetRepository_FullMethodName, waystationv1.Waystation_ListDeadLetters_FullMethodName,
		waystationv1.Waystation_RedriveDeadLetters_FullMethodName, waystationv1.Waystation_DiscardDeadLetters_FullMethodName,
	} {
		for name, message := range map[string][]byte{"not UTF-8": bad, "garbage": {0xff, 0xff}} {
			err := conn.Invoke(t.Context(), method, &codec.Raw{Bytes: message}, &codec.Raw{}, raw)
			if status.Code(err) != codes.InvalidArgument || field(t, err) == "" {
				t.Errorf("%s: %s: field %q: %v", method, name, field(t, err), err)
			}
		}
	}
}

// TestErrorsHaveOneCodeEach checks the mapping to gRPC codes.
func TestErrorsHaveOneCodeEach(t *testing.T) {
	f, _, c := grpcFixture(t)
	for _, x := range []struct {
		refusal refuse.Refusal
		code    codes.Code
	}{
		{refuse.Refusal{Code: refuse.CodeInvalidArgument, Field: "f", Message: "m"}, codes.InvalidArgument},
		{refuse.Refusal{Code: refuse.CodeNotFound}, codes.NotFound},
		{refuse.Refusal{Code: refuse.CodeResourceExhausted, RetryAfter: time.Second}, codes.ResourceExhausted},
		{refuse.Refusal{Code: refuse.CodeUnavailable, RetryAfter: time.Second}, codes.Unavailable},
		{refuse.Refusal{Code: refuse.CodeUnknown, RetryAfter: time.Second}, codes.Unknown},
		{refuse.Refusal{Code: refuse.CodeGap, Expected: 9}, codes.FailedPrecondition},
		{refuse.Refusal{Code: refuse.CodeFenced}, codes.FailedPrecondition},
		{refuse.Refusal{Code: refuse.CodeUnknownProducer}, codes.FailedPrecondition},
		{refuse.Refusal{Code: refuse.CodeStaleLease}, codes.FailedPrecondition},
		{refuse.Refusal{Code: refuse.CodeInternal}, codes.Internal},
	} {
		f.relay.Refuse = &x.refusal
		_, err := c.Publish(t.Context(), &waystationv1.PublishRequest{Packet: code("a", nil)})
		var own *waystationv1.Error
		var retry time.Duration
		for _, d := range status.Convert(err).Details() {
			switch d := d.(type) {
			case *waystationv1.Error:
				own = d
			case *errdetails.RetryInfo:
				retry = d.GetRetryDelay().AsDuration()
			}
		}
		if status.Code(err) != x.code || own.GetCode() != x.refusal.Code || own.GetExpectedSequence() != x.refusal.Expected ||
			retry != x.refusal.RetryAfter || own.GetRetryAfterMs() != x.refusal.RetryAfter.Milliseconds() {
			t.Errorf("%s: code %v, details %v, retry after %v", x.refusal.Code, status.Code(err), own, retry)
		}
	}
}

// serviceRecorder keeps the streams of the service that is registered with it.
type serviceRecorder map[string]grpc.StreamDesc

func (r serviceRecorder) RegisterService(desc *grpc.ServiceDesc, _ any) {
	for _, s := range desc.Streams {
		r[s.StreamName] = s
	}
}

func TestEveryMethodIsRegisteredAndReadsUnderItsPermit(t *testing.T) {
	methods := apispec.Service().Methods()
	for i := range methods.Len() {
		testkit.Bubble(t, func(t *testing.T) {
			m, registered := methods.Get(i), serviceRecorder{}
			g := NewGRPC(newFixture().calls, 1)
			g.Register(registered)
			name := string(m.Name())
			desc := registered[name]
			testkit.Equal(t, name, []any{len(registered), desc.Handler != nil, desc.ClientStreams, desc.ServerStreams}, []any{methods.Len(), true, m.IsStreamingClient(), true})
			want, ok := map[string][]int{"Publish": {1, 0}, "Call": {1, 0}, "PublishStream": {0, 0}, "Work": {0, 0}, "ListSignIns": {0, 0}}[name]
			if !ok {
				want = []int{0, 1}
			}
			s := startStream(t, g, desc.Handler)
			testkit.Equal(t, name+": permits for packets and for other requests", []int{len(g.publishPermits.taken), len(g.otherPermits.taken)}, want)
			if name == "ListSignIns" { // anybody may call it, so it answers without reading a request
				testkit.Equal(t, "error of "+name, s.err, nil)
				return
			}
			s.requests <- []byte{0xff}
			synctest.Wait()
			testkit.Equal(t, name+": status of an undecodable request", status.Code(s.err), codes.InvalidArgument)
			testkit.Equal(t, name+": it is taken for an empty request", strings.Contains(fmt.Sprint(s.err), "is missing"), false)
		})
	}
}

// A node's interceptors recover from panics, count the calls that a drain waits for, and refuse
// calls for another node.
func TestEveryMethodPassesTheServersInterceptor(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		listener := bufconn.Listen(1 << 16)
		server := grpc.NewServer(grpc.StreamInterceptor(func(any, grpc.ServerStream, *grpc.StreamServerInfo, grpc.StreamHandler) error {
			return status.Error(codes.DataLoss, "intercepted")
		}))
		NewGRPC(newFixture().calls, 0).Register(server)
		go server.Serve(listener)
		defer server.Stop()
		conn, err := grpc.NewClient("passthrough:///bufconn", grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
		testkit.NoError(t, err)
		defer conn.Close()
		service := apispec.Service()
		for i := range service.Methods().Len() {
			method := fmt.Sprintf("/%s/%s", service.FullName(), service.Methods().Get(i).Name())
			s, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
			testkit.NoError(t, errors.Join(err, s.CloseSend()))
			testkit.Equal(t, method, status.Code(s.RecvMsg(&waystationv1.Error{})), codes.DataLoss)
		}
	})
}
