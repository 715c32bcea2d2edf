package codec_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/internal/testkit"
)

// pretendedStream is a fake gRPC stream with a peer address but no connection.
type pretendedStream struct {
	grpc.ClientStream
	to    net.Addr
	delay time.Duration // the time that sending one message takes
	sent  int           // the size of the last message
}

func tcpAddr(s string) net.Addr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(s)) }

func (s *pretendedStream) Context() context.Context {
	return peer.NewContext(context.Background(), &peer.Peer{Addr: s.to, LocalAddr: tcpAddr("192.0.2.1:1")})
}

func (s *pretendedStream) SendMsg(m any) error {
	raw := m.(*codec.Raw)
	s.sent = len(raw.Bytes)
	raw.Release()
	if s.delay > 0 {
		<-time.After(s.delay)
	}
	return nil
}

// sender returns a function that sends a frame of text and reports whether the frame was packed.
func (s *pretendedStream) sender() func(accepted bool) bool {
	var text []byte
	for i := range 20_000 {
		text = fmt.Appendf(text, "const c%d = %d // a line of code\n", i, i*i%1000)
	}
	frame, pool := wire.AppendFramePacket(nil, &wire.PacketFields{RepoID: "r", Content: text}), codec.NewPool()
	frames := codec.NewFrameSender(s, pool)
	return func(accepted bool) bool {
		buf := pool.Get(len(frame))
		copy(*buf, frame)
		return frames.Send(buf, accepted) == nil && s.sent < len(frame)
	}
}

func TestFramesArePackedOnlyForAnotherMachineThatAcceptsIt(t *testing.T) {
	for _, to := range []net.Addr{tcpAddr("127.0.0.1:2"), tcpAddr("[::1]:2"), tcpAddr("192.0.2.1:2"), &net.UnixAddr{Name: "/run/relay"}} {
		testkit.Equal(t, "packed for "+to.String(), (&pretendedStream{to: to}).sender()(true), false)
	}
	send := (&pretendedStream{to: tcpAddr("192.0.2.2:2")}).sender()
	testkit.Equal(t, "packed for an earlier version", send(false), false)
	testkit.Equal(t, "packed", send(true), true)
}

func TestPackingStepsBackUntilTheNetworkHoldsTheSenderUp(t *testing.T) {
	s := &pretendedStream{to: tcpAddr("192.0.2.2:2")}
	send := s.sender()
	untilUnpacked := func() {
		for began := time.Now(); send(true); {
			if time.Since(began) > time.Minute {
				t.Fatal("a sender that never waits for its network packs every frame")
			}
		}
	}
	untilUnpacked()
	s.delay = 100 * time.Millisecond
	began := time.Now()
	send(true)
	s.delay = 0
	untilUnpacked()
	testkit.Equal(t, "packs for half as long as it has waited", time.Since(began) >= 150*time.Millisecond, true)
}
