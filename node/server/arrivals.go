package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/node/api"
)

const (
	// smallArrival is how much a connection may bring of messages without being counted.
	smallArrival = 64 * kib
	// chatter is what HTTP/2 sends by itself. Less than that is no message: it would add up on a connection that says nothing.
	chatter = 64
	// framing is more than what comes with a message beside its bytes.
	framing = kib
	// arrivalPause is how long a connection may stop in the midst of a large message.
	arrivalPause = time.Minute
	// arrivalWait is how long one waits for its turn before some more of it is read. Clients take a node for dead that
	// reads nothing for longer than their keepalive's timeout, which is 3 s with our own.
	arrivalWait = time.Second
)

// arrivals bounds what connections have brought of gRPC messages that are not whole yet. Nothing else knows of it: a
// message counts in the intake once it is there, gRPC makes room for all of it as soon as it begins, and a stream's may
// begin at any time. Beyond the limit, connections that are in the midst of a large one go on a few at a time.
//
// Turns are short, and who waits is read from a little all the same, so that they help against a crowd, and not against
// messages that stop in their midst. So there is a most, for one connection, which may have a thousand streams, and for all:
// whoever would go beyond it is ended, before the node is and all others with it.
type arrivals struct {
	limit   int64
	most    int64
	large   int64 // the largest message
	held    atomic.Int64
	turns   *api.Turns
	logger  *slog.Logger
	refused func(reason, message string, n int) // nil: not counted
}

var errCrammed = errors.New("the connection has begun more than the node has memory for, or does not go on")

func newArrivals(s sizes, logger *slog.Logger) *arrivals {
	return &arrivals{limit: s.arrivals(), most: s.share(2, 64*mib, 1<<40), large: int64(s.message()), turns: api.NewTurns(s.arriving()), logger: logger}
}

// arrival is one connection's part of that. The zero value counts nothing.
type arrival struct {
	all   *arrivals
	turn  atomic.Pointer[api.Turn] // others wait for this one
	calls atomic.Int64

	mu   sync.Mutex
	part int64     // bytes of messages that are not whole, about
	last time.Time // when some of it came
	done bool      // it is ended
}

// crowded says whether the connection is in the midst of a large message, and has to wait for its turn.
func (a *arrival) crowded() bool {
	if a.all == nil || a.all.held.Load() <= a.all.limit || a.turn.Load().Lasts() {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.part >= smallArrival && !a.done
}

// queue blocks until it is the connection's turn, or some of it has to be read all the same.
func (a *arrival) queue() {
	limited, cancel := context.WithTimeout(context.Background(), arrivalWait)
	defer cancel()
	if turn, err := a.all.turns.Take(limited); err == nil {
		a.turn.Store(turn)
	}
}

func (a *arrival) give() {
	if turn := a.turn.Load(); turn != nil {
		turn.Give()
	}
}

// came counts n bytes. It answers false when the connection is to end.
func (a *arrival) came(n int) bool {
	if a.all == nil {
		return true
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.done {
		return true
	}
	now := time.Now()
	if n >= chatter {
		a.set(a.part + int64(n))
		a.last = now
	}
	var why string
	switch {
	case a.part < smallArrival:
		return true
	case now.Sub(a.last) > arrivalPause:
		why = "it stopped in the midst of a large message"
	case a.part > a.all.most || a.all.held.Load() > a.all.most && !a.turn.Load().Lasts():
		why = "large messages that are not whole take half of this node's memory; send fewer at a time, or raise --memory-limit"
		if a.all.refused != nil {
			a.all.refused(refuse.ReasonGRPCMemory, why, 1)
		}
	default:
		return true
	}
	a.all.logger.Warn("a client's connection was ended", "why", why, "bytes", a.part, "bytes_of_all", a.all.held.Load())
	return false
}

// set changes what the connection has brought. The caller holds a.mu.
func (a *arrival) set(part int64) {
	a.all.held.Add(max(part, smallArrival) - max(a.part, smallArrival))
	a.part = part
}

// whole says that a message of so many bytes is there. What came with it, or of messages that were given up, cannot be
// told from others' bytes: so twice as much counts no more.
func (a *arrival) whole(bytes int) {
	a.mu.Lock()
	a.set(max(a.part-2*int64(bytes)-framing, 0))
	a.mu.Unlock()
	if bytes >= smallArrival {
		a.give()
	}
}

// torn says that a call has ended in the midst of a message, of which nobody knows how much had come.
func (a *arrival) torn() {
	a.mu.Lock()
	a.set(max(a.part-a.all.large, 0))
	a.mu.Unlock()
	a.give()
}

// over says that no call is left, or that the connection is ended.
func (a *arrival) over(done bool) {
	if a.all == nil {
		return
	}
	a.mu.Lock()
	a.done = a.done || done
	a.set(0)
	a.mu.Unlock()
	a.give()
}

// arrivalAddr is the address of a connection's other end, by which gRPC's reports find the connection.
type arrivalAddr struct {
	net.Addr
	of *arrival
}

// arrivalStats implements stats.Handler: gRPC tells it when a message is whole.
type arrivalStats struct{}

type arrivalKey struct{}

// TagConn implements stats.Handler.
func (arrivalStats) TagConn(ctx context.Context, conn *stats.ConnTagInfo) context.Context {
	if a, ok := conn.RemoteAddr.(arrivalAddr); ok {
		return context.WithValue(ctx, arrivalKey{}, a.of)
	}
	return ctx
}

// arrivingCall is a call of such a connection.
type arrivingCall struct {
	*arrival
	begun atomic.Bool // a message of it is there
}

// TagRPC implements stats.Handler.
func (arrivalStats) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context {
	if a, ok := ctx.Value(arrivalKey{}).(*arrival); ok {
		return context.WithValue(ctx, arrivingCall{}, &arrivingCall{arrival: a})
	}
	return ctx
}

// HandleConn implements stats.Handler.
func (arrivalStats) HandleConn(context.Context, stats.ConnStats) {}

// HandleRPC implements stats.Handler.
func (arrivalStats) HandleRPC(ctx context.Context, s stats.RPCStats) {
	a, ok := ctx.Value(arrivingCall{}).(*arrivingCall)
	if !ok {
		return
	}
	switch x := s.(type) {
	case *stats.Begin:
		a.calls.Add(1)
	case *stats.InPayload:
		a.begun.Store(true)
		a.whole(x.WireLength)
	case *stats.End:
		switch left := a.calls.Add(-1); {
		case left == 0:
			a.over(false)
		case !a.begun.Load() || givenUp(x.Error):
			a.torn()
		}
	}
}

// givenUp says that a call ended because its client did not want it any more.
func givenUp(err error) bool {
	code := status.Code(err)
	return code == codes.Canceled || code == codes.DeadlineExceeded
}
