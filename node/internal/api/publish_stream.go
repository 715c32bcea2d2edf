package api

import (
	"errors"
	"io"
	"math"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/cpulabel"
	"github.com/waystation/waystation/internal/protocol/apikey"
	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/partition"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
)

const (
	// maxUnansweredPackets limits the packets of one stream whose answers are not yet sent. At the
	// limit, the node stops reading from the stream.
	maxUnansweredPackets = 16_384
	// resultMessageBytes is the approximate size of one message of answers. gRPC clients accept 4
	// MiB by default.
	resultMessageBytes = 64 << 10
	// largeFrameBytes is the default maximum size of the frames that clients and nodes build.
	largeFrameBytes = 1 << 20
)

// publishStream serves one PublishStream call. readLoop offers the frames to the relay, the relay
// passes the answers to Results, and run sends them from the handler's goroutine.
type publishStream struct {
	calls   *Calls
	stream  grpc.ServerStream
	buffers *sync.Pool // of *[]byte, shared by all streams
	ns      namespace.ID
	caller  *access.Caller // nil on a stream from another node

	*Window               // the Window's mutex guards the fields below
	fullMessages [][]byte // ready to be sent
	openMessage  []byte   // being filled
}

func newPublishStream(c *Calls, stream grpc.ServerStream, buffer *sync.Pool) *publishStream {
	return &publishStream{
		calls: c, stream: stream, buffers: buffer, ns: namespace.FromContext(stream.Context()).ID, caller: access.FromContext(stream.Context()),
		Window: c.newWindow(stream.Context(), maxUnansweredPackets),
	}
}

// run serves the stream. wg counts the goroutine of readLoop, which ends soon after run returns,
// because gRPC then cancels the stream.
func (p *publishStream) run(wg *sync.WaitGroup) error {
	cpulabel.Set()
	codec.AnnouncePacked(p.stream.Context())
	wg.Go(func() { p.EndReading(p.readLoop()) })
	defer p.close()
	draining, deleted := p.calls.health.Draining(), p.calls.namespaceDeleted(p.stream.Context())
	keyEnded := p.caller.Ended()
	rerouted, err := p.sendRoutes()
	if err != nil {
		return err
	}
	for {
		chunks, answers, cause, done := p.takeMessages()
		for _, chunk := range chunks {
			if err := p.send(chunk); err != nil {
				return err
			}
		}
		p.Sent(answers)
		if done && len(chunks) == 0 {
			return streamEndStatus(cause)
		}
		if len(chunks) > 0 {
			continue
		}
		select {
		case <-p.Wake:
		case <-rerouted:
			if rerouted, err = p.sendRoutes(); err != nil {
				return err
			}
		case <-draining:
			// Packets already offered are still answered. Later ones must go to another node.
			draining = nil
			p.EndReading(ErrDraining)
		case <-keyEnded:
			keyEnded = nil
			p.EndReading(p.caller.Err())
		case <-deleted:
			deleted = nil
			p.EndReading(refuse.NamespaceDeleted)
		case <-p.stream.Context().Done():
			return p.stream.Context().Err()
		}
	}
}

// sendRoutes sends the partition leaders to the client, and returns a channel that is closed when
// they change. The channel is nil if the relay does not forward.
func (p *publishStream) sendRoutes() (changed <-chan struct{}, err error) {
	message, changed, err := p.calls.routes(p.ns)
	if message == nil {
		return changed, GRPCError(err)
	}
	return changed, p.stream.SendMsg(&codec.Raw{Bytes: message})
}

// routes returns the encoded table that tells a client which node leads each partition, or nil if this port does not route.
func (c *Calls) routes(ns namespace.ID) (message []byte, changed <-chan struct{}, err error) {
	r, ok := c.relay.(RoutedRelay)
	if !ok {
		return nil, nil, nil
	}
	if message, changed = r.Routes(); message == nil || ns == namespace.Default {
		return message, changed, nil
	}
	var resp waystationv1.PublishStreamResponse
	if err := proto.Unmarshal(message, &resp); err != nil {
		return nil, nil, err
	}
	resp.Routes.HashSeed = partition.Seed(resp.GetRoutes().GetHashSeed(), ns)
	message, err = proto.Marshal(&resp)
	return message, changed, err
}

func streamEndStatus(cause error) error {
	if errors.Is(cause, io.EOF) {
		return nil
	}
	return GRPCError(cause)
}

// readLoop offers frames to the relay until the stream ends.
func (p *publishStream) readLoop() error {
	var next uint64
	for {
		f := new(codec.PublishFrame)
		if err := receive(p.stream, f); err != nil {
			return err
		}
		runs, err := p.forwardedRuns(f)
		if err != nil {
			f.Free()
			return err
		}
		n := len(f.Packets)
		if n == 0 || !p.Reserve(n) {
			f.Free()
			if n > 0 {
				return ErrDraining
			}
			continue
		}
		p.unpack(f)
		if runs != nil {
			p.offerRuns(f, runs, next)
		} else {
			p.offer(&actors.Frame{Namespace: p.ns, Packets: f.Packets, First: next, Bytes: f.Bytes(), Release: f.Free})
		}
		if next += uint64(n); p.caller.Err() != nil {
			return p.caller.Err()
		}
	}
}

// unpack decompresses a frame's compressed packets. The memory limit covers the expanded bytes only after decompression. So the node
// decompresses at most one large frame per CPU core at a time. Smaller frames do not wait.
func (p *publishStream) unpack(f *codec.PublishFrame) {
	size := wire.StatedSize(f.Packets)
	if size > largeFrameBytes {
		p.calls.unpacking <- struct{}{}
		defer func() { <-p.calls.unpacking }()
	}
	if size > 0 {
		f.Unpack(&p.calls.limits)
	}
}

// offer offers the packets that their key may publish. It blocks while the caller is above its rate.
func (p *publishStream) offer(f *actors.Frame) {
	caller := p.caller
	if p.calls.forPeers {
		var err error
		if _, caller, err = p.calls.gate.Forwarded(p.stream.Context(), p.calls.rules["Publish"], f.Key, f.Namespace); err != nil {
			refuseFrame(f, p, err)
			return
		}
	}
	p.calls.offerFrame(p.stream.Context(), caller, f, p, maxFrameWait, p.keepAlive)
}

// Results implements actors.Sink.
func (p *publishStream) Results(rs []actors.PublishResult) {
	p.Lock()
	if !p.closed {
		for i := range rs {
			p.appendResult(&rs[i])
		}
	}
	p.AnsweredAndUnlock(len(rs))
}

func (p *publishStream) appendResult(r *actors.PublishResult) {
	if p.openMessage == nil {
		p.openMessage = p.newBuffer()
	}
	v := resultView(r)
	p.openMessage = wire.AppendResult(p.openMessage, r.Index, &v)
	if len(p.openMessage) >= resultMessageBytes {
		p.fullMessages = append(p.fullMessages, p.openMessage)
		p.openMessage = nil
	}
}

func resultView(r *actors.PublishResult) wire.ResultView {
	if f := r.Refusal; f != nil {
		return wire.ResultView{
			Code: f.Code, Field: f.Field, Message: apikey.Redact(f.Message), RetryAfterMs: f.RetryAfter.Milliseconds(), Expected: f.Expected,
			Leader: f.Leader,
		}
	}
	return wire.ResultView{
		Repo: r.Repo, ID: r.ID, Sequence: uint64(r.Seq), Duplicate: r.Duplicate, ContentDiffers: r.ContentDiffers,
		DeadGroup: r.DeadGroup, DeadSequence: uint64(r.DeadSeq), Withdrawn: r.Withdrawn,
	}
}

func (p *publishStream) newBuffer() []byte {
	if b, ok := p.buffers.Get().(*[]byte); ok {
		return (*b)[:0]
	}
	return make([]byte, 0, resultMessageBytes+resultMessageBytes/8)
}

// takeMessages removes and returns the messages to send, with the number of answers in them. done
// is true if no more will follow.
func (p *publishStream) takeMessages() (chunks [][]byte, answers int, cause error, done bool) {
	p.Lock()
	defer p.Unlock()
	chunks = p.fullMessages
	if len(p.openMessage) > 0 {
		chunks = append(chunks, p.openMessage)
	}
	p.fullMessages, p.openMessage = nil, nil
	return chunks, p.unsent, p.readErr, p.readerDone && p.unanswered == 0
}

func (p *publishStream) send(chunk []byte) (err error) {
	if chunk, err = appendRateLimit(chunk, p.caller); err != nil {
		return err
	}
	// gRPC may read the bytes after SendMsg returns, so the buffer is reused only after Release.
	return p.stream.SendMsg(&codec.Raw{Bytes: chunk, Release: func() { p.buffers.Put(&chunk) }})
}

// appendRateLimit adds the state of the caller's rate limit to an encoded PublishStreamResponse. It adds nothing if the caller has no limit.
func appendRateLimit(response []byte, caller *access.Caller) ([]byte, error) {
	r, ok := caller.Share().Tightest()
	if !ok {
		return response, nil
	}
	limit := &waystationv1.RateLimit{Resource: r.Resource(), Limit: r.Limit, Remaining: r.Remaining, ResetMs: uint32(min(r.Reset.Milliseconds(), math.MaxUint32))}
	return proto.MarshalOptions{}.MarshalAppend(response, &waystationv1.PublishStreamResponse{RateLimit: limit})
}

func (p *publishStream) close() {
	p.Window.close()
	p.Lock()
	defer p.Unlock()
	p.fullMessages, p.openMessage = nil, nil
}
