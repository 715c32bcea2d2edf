package route

import (
	"context"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/inflight"
	"github.com/waystation/waystation/internal/protocol/wire"
	"github.com/waystation/waystation/node/internal/api"
)

// forwardLink forwards packets to one other node, in their order of arrival and over one stream at
// a time. It never sends a packet twice. When the stream breaks, all unanswered packets fail: those
// already sent have an unknown outcome, and the others are refused. link_stream.go has the
// goroutines that run the stream.
type forwardLink struct {
	r    *Router
	node Node
	// Copies of the router's refusals that name this link's node as the leader.
	refusedUnsent, refusedCredit, refusedMoving *refuse.Refusal

	ctx     context.Context // canceled when the link is closed
	cancel  context.CancelFunc
	stopped chan struct{}
	wake    chan struct{} // wakes the sender; capacity 1

	mu                sync.Mutex
	closed            bool
	retryAt           time.Time       // after a failure, packets are refused until then
	frames            []*publishFrame // not yet sent; the last one is being filled
	unanswered        inflight.Table[forwardedPacket]
	sent              uint64          // packets passed to the current stream
	framesSinceAnswer int             // frames sent since the last answer
	loads             []partitionLoad // by partition id; grows on demand
	silentSince       time.Time
}

// forwardedPacket is what a link keeps of a packet until the packet is answered.
type forwardedPacket struct {
	sink      actors.Sink
	index     uint64 // in the sender's stream
	bytes     int
	partition repository.PartitionID
}

// resultGatherer collects results under a lock, to be flushed to their sinks after the unlock.
type resultGatherer = inflight.Gatherer[actors.Sink, actors.PublishResult]

// partitionLoad counts a link's unanswered packets for one partition.
type partitionLoad struct{ packets, bytes int }

// publishFrame is an encoded PublishStreamRequest that is not yet sent.
type publishFrame struct {
	buf     *[]byte
	packets int
	saved   int          // how many bytes longer buf would be if its packets were unpacked
	origin  packetOrigin // of the last packet
}

func (r *Router) newLink(n Node) *forwardLink {
	l := &forwardLink{
		refusedUnsent: withLeader(refusedUnsent, n.GRPCAddr), refusedCredit: withLeader(refusedCredit, n.GRPCAddr), refusedMoving: withLeader(refusedMoving, n.GRPCAddr),
		r: r, node: n, stopped: make(chan struct{}), wake: make(chan struct{}, 1),
	}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	go l.run()
	return l
}

// packetOverhead is added to each packet's size when it is counted against Config.CreditBytes.
const packetOverhead = 64

// enqueue copies packets into the link's frames. It appends a result to refused for each packet
// that the link does not accept, and returns that list.
func (l *forwardLink) enqueue(list []routedPacket, sink actors.Sink, refused []actors.PublishResult) []actors.PublishResult {
	l.mu.Lock()
	defer l.mu.Unlock()
	linkRefusal := (*refuse.Refusal)(nil)
	if l.closed || !l.retryAt.IsZero() && time.Now().Before(l.retryAt) {
		linkRefusal = l.refusedUnsent
	} else if l.unanswered.Len() == 0 {
		l.silentSince = time.Now()
	}
	for i := range list {
		p := &list[i]
		n := wire.UnpackedSize(p.raw) + packetOverhead
		for int(p.partition) >= len(l.loads) {
			l.loads = append(l.loads, partitionLoad{})
		}
		f := &l.loads[p.partition]
		refusal := linkRefusal
		if refusal == nil && (l.unanswered.Len() >= l.r.cfg.LinkPackets ||
			f.packets > 0 && (f.packets >= l.r.cfg.CreditPackets || f.bytes+n > l.r.cfg.CreditBytes)) {
			refusal = l.refusedCredit
		}
		if refusal != nil {
			refused = append(refused, actors.PublishResult{Index: p.index, Repo: p.repo, ID: p.id, Refusal: refusal})
			continue
		}
		f.packets++
		f.bytes += n
		l.unanswered.Put(forwardedPacket{sink: sink, index: p.index, bytes: n, partition: p.partition})
		l.appendToFrame(p.origin, p.raw)
	}
	l.wakeSender()
	return refused
}

// wakeSender wakes the sender if there are frames to send. The caller holds l.mu.
func (l *forwardLink) wakeSender() {
	if len(l.frames) == 0 {
		return
	}
	cadence.Wake(l.wake)
}

// packetsFieldTag is the protobuf tag of PublishStreamRequest.packets.
const packetsFieldTag = 1<<3 | byte(protowire.BytesType)

// appendToFrame appends a packet to the frame that is being filled. The caller holds l.mu.
func (l *forwardLink) appendToFrame(origin packetOrigin, raw []byte) {
	size := 1 + protowire.SizeBytes(len(raw))
	saved := wire.UnpackedSize(raw) - len(raw)
	var f *publishFrame
	if n := len(l.frames); n > 0 {
		f = l.frames[n-1]
	}
	if origin != (packetOrigin{}) || f != nil && f.origin != origin {
		size += api.MaxNamespaceMarkBytes
	}
	if f == nil || f.packets >= l.r.cfg.Limits.FramePackets || len(*f.buf)+f.saved+size+saved > l.r.cfg.FrameBytes ||
		origin != f.origin && !api.HasNamespaceMarks(*f.buf) {
		f = &publishFrame{buf: l.r.buffers.Get(max(size, initialFrameBytes))}
		*f.buf = (*f.buf)[:0]
		l.frames = append(l.frames, f)
	}
	if have := len(*f.buf); have+size > cap(*f.buf) {
		bigger := l.r.buffers.Get(max(2*have, have+size))
		*bigger = append((*bigger)[:0], *f.buf...)
		l.r.buffers.Put(f.buf)
		f.buf = bigger
	}
	if origin != f.origin {
		*f.buf, f.origin = api.AppendNamespaceMark(*f.buf, origin.ns, origin.key), origin
	}
	*f.buf = protowire.AppendBytes(append(*f.buf, packetsFieldTag), raw)
	f.packets++
	f.saved += saved
}

// initialFrameBytes is the capacity of a new frame's buffer.
const initialFrameBytes = 16 << 10

// While maxFramesAhead frames are unanswered, a frame with fewer than smallFramePackets packets is
// held back for up to maxFrameDelay. The packets of all clients then share one frame to the node.
// Otherwise each client's frame would cause a frame to every node.
const (
	maxFramesAhead    = 2
	smallFramePackets = 64
	maxFrameDelay     = 500 * time.Microsecond
)

// nextFrame removes and returns the next frame to send, or nil. held is true if a small frame
// should wait for more packets or for an answer. The caller sets waited once that wait has lasted
// maxFrameDelay.
func (l *forwardLink) nextFrame(waited bool) (f *publishFrame, held bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.frames) == 0 {
		return nil, false
	}
	f = l.frames[0]
	if !waited && len(l.frames) == 1 && f.packets < smallFramePackets && l.framesSinceAnswer >= maxFramesAhead {
		return nil, true
	}
	l.frames[0] = nil
	if l.frames = l.frames[1:]; len(l.frames) == 0 {
		l.frames = nil
	}
	l.sent += uint64(f.packets)
	l.framesSinceAnswer++
	return f, false
}

// releaseLoad subtracts an answered packet from its partition's load. The caller holds l.mu.
func (l *forwardLink) releaseLoad(s *forwardedPacket) {
	f := &l.loads[s.partition]
	f.packets--
	f.bytes -= s.bytes
}

// packetsInFlight returns the number of unanswered packets of a partition.
func (l *forwardLink) packetsInFlight(p repository.PartitionID) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if int(p) >= len(l.loads) {
		return 0
	}
	return l.loads[p].packets
}

// abandon answers a partition's packets in flight with an unknown outcome, after a former leader
// has timed out. That includes packets whose frame is still queued: the frame is sent later, and
// the node may be the leader again by then.
func (l *forwardLink) abandon(p repository.PartitionID) {
	var out resultGatherer
	l.mu.Lock()
	for ordinal, s := range l.unanswered.All {
		if s.partition == p {
			l.unanswered.Take(ordinal)
			l.failPacket(&out, &s, refusedUnknown)
		}
	}
	l.mu.Unlock()
	out.Flush()
}

// failPacket answers a packet with a refusal, without an answer from the remote node. The caller
// holds l.mu.
func (l *forwardLink) failPacket(out *resultGatherer, s *forwardedPacket, refusal *refuse.Refusal) {
	*out.Next(s.sink) = actors.PublishResult{Index: s.index, Refusal: refusal}
	l.releaseLoad(s)
}

// failAll answers all packets on the link after its stream broke. New packets are refused until
// wait has passed.
func (l *forwardLink) failAll(wait time.Duration) {
	var out resultGatherer
	l.mu.Lock()
	for ordinal, s := range l.unanswered.All {
		refusal := l.refusedUnsent
		if ordinal < l.sent {
			refusal = refusedUnknown
		}
		l.failPacket(&out, &s, refusal)
	}
	l.unanswered.Reset()
	for _, f := range l.frames {
		l.r.buffers.Put(f.buf)
	}
	l.frames, l.sent, l.framesSinceAnswer = nil, 0, 0
	l.retryAt = time.Now().Add(wait)
	l.mu.Unlock()
	out.Flush()
}

// close closes the link and waits for its goroutine.
func (l *forwardLink) close() {
	l.mu.Lock()
	l.closed = true
	l.mu.Unlock()
	l.cancel()
	<-l.stopped
}
