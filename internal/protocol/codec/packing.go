package codec

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/waystation/waystation/internal/protocol/wire"
)

// A receiver sends this gRPC metadata to announce that it accepts packed (compressed) packets. A worker sends it in the request
// headers, and a node in the response headers of PublishStream. Earlier versions and generated clients neither send nor read this key.
const acceptKey, acceptValue = "waystation-accept-packed", "s2"

// AcceptPacked returns a context for opening a stream. The context tells the server that the client accepts compressed deliveries.
func AcceptPacked(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, acceptKey, acceptValue)
}

// CallerAcceptsPacked reports, on the server, whether the client has announced that it accepts compressed deliveries.
func CallerAcceptsPacked(ctx context.Context) bool {
	return slices.Contains(metadata.ValueFromIncomingContext(ctx, acceptKey), acceptValue)
}

// AnnouncePacked tells a stream's client that the server accepts compressed packets. The announcement is sent with the first response.
func AnnouncePacked(ctx context.Context) {
	_ = grpc.SetHeader(ctx, metadata.Pairs(acceptKey, acceptValue)) // if this fails, the client just sends its packets unpacked
}

// ServerAcceptsPacked reports whether the server has announced that it accepts compressed packets. It blocks until the first response.
func ServerAcceptsPacked(stream grpc.ClientStream) bool {
	header, err := stream.Header()
	return err == nil && slices.Contains(header.Get(acceptKey), acceptValue)
}

// A sender has an allowance: the time that it may spend to compress (pack) frames. The allowance grows steadily, and grows faster while
// gRPC waits for the network. Compression uses it up, and so does each byte sent. As a result, a moderate load is always compressed. A
// high load is compressed on a slow network, in nearly all cases, but not on a fast network. The sender uses this indirect rule because it
// cannot measure the network's speed or the CPU load.
const (
	// The time allowed for compressing grows by the elapsed time divided by allowanceDivisor.
	allowanceDivisor = 4
	// allowancePerWait is how much the allowance grows for each unit of time that the sender waits for the network.
	allowancePerWait = 2
	// Each byte sent reduces the allowance by allowancePerByte. At 250 MB/s, this offsets the steady growth, so compression stops.
	allowancePerByte = time.Nanosecond
	// maxAllowance limits the allowance, both above and below zero. It is enough to pack a burst of some tens of MB.
	maxAllowance = 100 * time.Millisecond
)

// FrameSender sends the frames of one PublishStream call, and compresses their packets when that is worth the
// CPU time. It is not safe for concurrent use.
type FrameSender struct {
	stream    grpc.ClientStream
	pool      *Pool
	remote    bool
	allowance time.Duration
	updated   time.Time
}

// NewFrameSender returns the sender for an open stream.
func NewFrameSender(stream grpc.ClientStream, pool *Pool) *FrameSender {
	return &FrameSender{stream: stream, pool: pool, remote: isRemote(stream), allowance: maxAllowance, updated: time.Now()}
}

// isRemote reports whether a stream's peer has an IP address of another machine.
func isRemote(stream grpc.ClientStream) bool {
	p, ok := peer.FromContext(stream.Context())
	if !ok || p.Addr == nil || p.LocalAddr == nil {
		return false
	}
	to, err := netip.ParseAddrPort(p.Addr.String())
	from, _ := netip.ParseAddrPort(p.LocalAddr.String()) // if parsing fails, the two addresses compare as different
	return err == nil && !to.Addr().IsLoopback() && to.Addr() != from.Addr()
}

// Remote reports whether the receiver is on another machine. Send never compresses for a local receiver, because bandwidth is plentiful.
func (s *FrameSender) Remote() bool { return s.remote }

// Send sends an encoded PublishStreamRequest, and blocks like SendMsg. It takes ownership of the buffer, which must be
// from the sender's pool. It packs packets only if acceptsPacked is true.
func (s *FrameSender) Send(frame *[]byte, acceptsPacked bool) error {
	if !s.remote || !acceptsPacked {
		return s.send(frame)
	}
	if s.account(0); s.allowance > 0 {
		frame = s.pack(frame)
		s.account(-1)
	}
	s.allowance -= time.Duration(len(*frame)) * allowancePerByte
	defer s.account(allowancePerWait)
	return s.send(frame)
}

// account updates the time allowed for compressing. The time since the last call is multiplied by the weight and added:
// pass a negative weight if that time was spent compressing, and a positive weight if it was spent waiting for the network.
func (s *FrameSender) account(weight int) {
	now := time.Now()
	passed := now.Sub(s.updated)
	s.allowance = min(max(s.allowance+passed/allowanceDivisor+time.Duration(weight)*passed, -maxAllowance), maxAllowance)
	s.updated = now
}

// packingSlack is the room that packing needs beyond the size of the frame.
const packingSlack = 64

// pack returns the packed frame, or the original frame if no packet shrinks enough. It returns the unused buffer to the pool.
func (s *FrameSender) pack(frame *[]byte) *[]byte {
	buf := s.pool.Get(len(*frame) + packingSlack)
	packed, ok := wire.PackFrame((*buf)[:0], *frame)
	if !ok {
		s.pool.Put(buf)
		return frame
	}
	s.pool.Put(frame)
	*buf = packed
	return buf
}

func (s *FrameSender) send(frame *[]byte) error {
	pool := s.pool
	return s.stream.SendMsg(&Raw{Bytes: *frame, Release: func() { pool.Put(frame) }})
}
