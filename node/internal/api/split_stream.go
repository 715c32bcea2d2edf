package api

import (
	"context"
	"crypto/rand"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
)

// A split stream implements the API call Work over HTTP/1.1, where a client cannot write a request while it reads the response.
//
//  1. The worker's first request opens the stream. ServeWork gives the stream an id, and lists it in Streams. It then runs the same
//     workStream as for gRPC. All messages to the worker are written to the response body of this first request.
//  2. The worker sends each further message as a separate request, with the stream's id. The id begins with the node's id, so any node
//     can forward the message. Streams.Send blocks until the stream's read loop has received the message. There is no queue. So if the
//     worker leaves too many answers unread, its requests block, as they would with flow control. If several messages are waiting, only one
//     is decoded, because a decoded message can be a hundred times as large as the encoded one.

const (
	// splitKeepAlive is how often a worker's HTTP or proxied stream sends an empty response. Clients expect a response at least every 5 s.
	splitKeepAlive = 3 * time.Second
	// maxSendWait limits how long a message waits for its stream, because a waiting message holds memory that all requests
	// share. It is shorter than the timeout of a forwarded call.
	maxSendWait = 8 * time.Second
)

var errStreamBlocked = Unavailable("the stream has too many requests whose answers are open or unread, and did not take this one: open a new stream with the same worker, and resend the unanswered settlements", 100*time.Millisecond)

// ErrStreamEnded refuses a message for a stream that does not exist, or that a different caller has opened.
var ErrStreamEnded = &refuse.Refusal{
	Code: refuse.CodeNotFound, Field: "stream",
	Message: "has ended, or was opened with another key or namespace: open a new stream with the same worker, and resend the unanswered settlements",
}

// ResponseSender sends the responses of a worker's HTTP stream. One goroutine calls it.
type ResponseSender interface {
	// Begin sends the stream's id, and the interval for the worker's pulses unless that is 0. Afterwards the HTTP status cannot change.
	Begin(id string, pulseInterval time.Duration) error
	// Send sends a *codec.Raw or a proto.Message. It blocks while the worker does not read.
	Send(message any) error
}

// StreamForwarder passes a worker's message to the node that has the worker's HTTP stream.
type StreamForwarder func(ctx context.Context, node string, q *peerv1.SendToStreamRequest) error

// Streams lists the workers' open HTTP streams on a node. It is safe for concurrent use.
type Streams struct {
	node    string
	forward StreamForwarder

	mu   sync.Mutex
	open map[string]*splitStream
}

// NewStreams returns an empty stream list for the node with the given id. The forwarder is nil if there are no other nodes.
func NewStreams(node string, forward StreamForwarder) *Streams {
	return &Streams{node: node, forward: forward, open: map[string]*splitStream{}}
}

// SetStreams sets the stream list, so that the client port and the peer port can share one list. It must be called before the first API call.
func (c *Calls) SetStreams(s *Streams) { c.streams = s }

// Streams returns the list of the workers' open HTTP streams.
func (c *Calls) Streams() *Streams { return c.streams }

// ServeWork serves a worker's HTTP stream until the stream ends, and returns nil after a normal end. The first request must set Open.
func (c *Calls) ServeWork(ctx context.Context, first *waystationv1.WorkRequest, out ResponseSender) error {
	var reader sync.WaitGroup
	defer reader.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &splitStream{ctx: ctx, out: out, owner: ownerOf(ctx), turn: make(chan struct{}, 1), requests: make(chan *waystationv1.WorkRequest)}
	s.reading, s.stopReading = context.WithCancel(ctx)
	id := c.streams.add(s) // register before the drain check, so that a concurrent drain cannot miss the stream
	defer c.streams.remove(id)
	if err := c.checkNotDraining(); err != nil {
		return err
	}
	keepAlive := time.NewTicker(splitKeepAlive)
	defer keepAlive.Stop()
	w := newWorkStream(c, s)
	w.keepAlive = keepAlive.C
	return w.run(first, &reader, func() error { return out.Begin(id, w.guard.pulseInterval()) })
}

func (t *Streams) add(s *splitStream) (id string) {
	id = t.node + "." + rand.Text()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open[id] = s
	return id
}

func (t *Streams) remove(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.open, id)
}

// Len returns the number of open streams. t may be nil.
func (t *Streams) Len() int {
	if t == nil {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.open)
}

// Send passes a worker's message to its stream, which may be on another node. It blocks until the stream has received the
// message, for at most maxSendWait.
func (t *Streams) Send(ctx context.Context, q *peerv1.SendToStreamRequest) error {
	if node, _, ok := strings.Cut(q.GetStream(), "."); ok && node != t.node && t.forward != nil {
		return t.forward(ctx, node, q)
	}
	return t.SendLocal(ctx, q)
}

// SendLocal passes a worker's message to its stream on this node. It does not keep q. A refused message leaves the stream open.
func (t *Streams) SendLocal(ctx context.Context, q *peerv1.SendToStreamRequest) error {
	t.mu.Lock()
	s := t.open[q.GetStream()]
	t.mu.Unlock()
	if s == nil || s.owner != ownerOf(ctx) {
		return ErrStreamEnded
	}
	ctx, cancel := context.WithTimeoutCause(ctx, maxSendWait, errStreamBlocked)
	defer cancel()
	if err := sendWhileReading(ctx, s, s.turn, struct{}{}); err != nil {
		return err
	}
	defer func() { <-s.turn }()
	var req *waystationv1.WorkRequest
	if !q.GetClose() {
		req = new(waystationv1.WorkRequest)
		if err := codec.Decode(q.GetRequest(), req); err != nil {
			return err
		}
		if req.GetOpen() != nil {
			return errOpenTwice
		}
	}
	return sendWhileReading(ctx, s, s.requests, req)
}

func sendWhileReading[T any](ctx context.Context, s *splitStream, to chan<- T, v T) error {
	select {
	case to <- v:
		return nil
	case <-s.reading.Done():
		return ErrStreamEnded
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// streamOwner identifies the caller that opened a stream. Only the same key, in the same namespace, may send messages to the stream.
type streamOwner struct {
	key       access.KeyID
	namespace namespace.ID
}

func ownerOf(ctx context.Context) streamOwner {
	return streamOwner{access.FromContext(ctx).KeyID(), namespace.FromContext(ctx).ID}
}

// splitStream implements workTransport.
type splitStream struct {
	ctx         context.Context
	out         ResponseSender
	owner       streamOwner
	turn        chan struct{}                  // a lock, held by the goroutine that sends the next request
	requests    chan *waystationv1.WorkRequest // a nil request means that the worker has closed its side
	reading     context.Context                // canceled when the stream stops accepting requests
	stopReading context.CancelFunc
}

// Context implements workTransport.
func (s *splitStream) Context() context.Context { return s.ctx }

// SendMsg implements workTransport.
func (s *splitStream) SendMsg(m any) error { return s.out.Send(m) }

func (s *splitStream) receive() (*waystationv1.WorkRequest, error) {
	select {
	case req := <-s.requests:
		if req == nil {
			s.stopReading()
			return nil, io.EOF
		}
		return req, access.FromContext(s.ctx).Err()
	case <-s.ctx.Done():
		return nil, s.ctx.Err()
	}
}
