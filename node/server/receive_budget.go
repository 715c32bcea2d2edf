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
	// uncountedBytes is how much a connection may bring of messages without being counted.
	uncountedBytes = 64 * kib
	// controlFrameBytes is what HTTP/2 sends by itself. Less than that is no message: it would add up on a connection that says nothing.
	controlFrameBytes = 64
	// framingBytes is more than what comes with a message beside its bytes.
	framingBytes = kib
	// partialStallLimit is how long a connection may stop in the midst of a large message.
	partialStallLimit = time.Minute
	// maxReadDelay is how long one waits for its turn before some more of it is read. Clients take a node for dead that
	// reads nothing for longer than their keepalive's timeout, which is 3 s with our own.
	maxReadDelay = time.Second
)

// receiveBudget bounds what connections have brought of gRPC messages that are not whole yet. Nothing else knows of it: a
// message counts in the intake once it is there, gRPC makes room for all of it as soon as it begins, and a stream's may
// begin at any time. Beyond the limit, connections that are in the midst of a large one go on a few at a time.
//
// Turns are short, and who waits is read from a little all the same, so that they help against a crowd, and not against
// messages that stop in their midst. So there is a most, for one connection, which may have a thousand streams, and for all:
// whoever would go beyond it is ended, before the node is and all others with it.
type receiveBudget struct {
	softLimit    int64
	hardLimit    int64
	maxMessage   int64 // the largest message
	used         atomic.Int64
	turns        *api.Turns
	logger       *slog.Logger
	countRefusal func(reason, message string, n int) // nil: not counted
}

var errReceiveBudget = errors.New("the connection stalled in a message, or its incomplete messages exceed the node's memory budget")

func newReceiveBudget(s resourcePlan, logger *slog.Logger) *receiveBudget {
	return &receiveBudget{softLimit: s.partialMessageBytes(), hardLimit: s.share(2, 64*mib, 1<<40), maxMessage: int64(s.maxMessageBytes()), turns: api.NewTurns(s.concurrentReads()), logger: logger}
}

// connBudget is one connection's part of that. The zero value counts nothing.
type connBudget struct {
	budget *receiveBudget
	turn   atomic.Pointer[api.Turn] // others wait for this one
	calls  atomic.Int64

	mu           sync.Mutex
	partialBytes int64     // bytes of messages that are not whole, about
	lastRead     time.Time // when some of it came
	closed       bool      // it is ended
}

// mustWait says whether the connection is in the midst of a large message, and has to wait for its turn.
func (c *connBudget) mustWait() bool {
	if c.budget == nil || c.budget.used.Load() <= c.budget.softLimit || c.turn.Load().Lasts() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.partialBytes >= uncountedBytes && !c.closed
}

// awaitTurn blocks until it is the connection's turn, or some of it has to be read all the same.
func (c *connBudget) awaitTurn() {
	limited, cancel := context.WithTimeout(context.Background(), maxReadDelay)
	defer cancel()
	if turn, err := c.budget.turns.Take(limited); err == nil {
		c.turn.Store(turn)
	}
}

func (c *connBudget) releaseTurn() {
	if turn := c.turn.Load(); turn != nil {
		turn.Give()
	}
}

// countRead counts n bytes. It answers false when the connection is to end.
func (c *connBudget) countRead(n int) bool {
	if c.budget == nil {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return true
	}
	now := time.Now()
	if n >= controlFrameBytes {
		c.setPartial(c.partialBytes + int64(n))
		c.lastRead = now
	}
	var why string
	switch {
	case c.partialBytes < uncountedBytes:
		return true
	case now.Sub(c.lastRead) > partialStallLimit:
		why = "the client stalled in the middle of a large message"
	case c.partialBytes > c.budget.hardLimit || c.budget.used.Load() > c.budget.hardLimit && !c.turn.Load().Lasts():
		why = "incomplete large messages take half of this node's memory; send fewer at a time, or raise --memory-limit"
		if c.budget.countRefusal != nil {
			c.budget.countRefusal(refuse.ReasonGRPCMemory, why, 1)
		}
	default:
		return true
	}
	c.budget.logger.Warn("closed a client's connection", "why", why, "bytes", c.partialBytes, "bytes_of_all", c.budget.used.Load())
	return false
}

// setPartial changes what the connection has brought. The caller holds a.mu.
func (c *connBudget) setPartial(part int64) {
	c.budget.used.Add(max(part, uncountedBytes) - max(c.partialBytes, uncountedBytes))
	c.partialBytes = part
}

// messageComplete says that a message of so many bytes is there. What came with it, or of messages that were given up, cannot be
// told from others' bytes: so twice as much counts no more.
func (c *connBudget) messageComplete(bytes int) {
	c.mu.Lock()
	c.setPartial(max(c.partialBytes-2*int64(bytes)-framingBytes, 0))
	c.mu.Unlock()
	if bytes >= uncountedBytes {
		c.releaseTurn()
	}
}

// messageAborted says that a call has ended in the midst of a message, of which nobody knows how much had come.
func (c *connBudget) messageAborted() {
	c.mu.Lock()
	c.setPartial(max(c.partialBytes-c.budget.maxMessage, 0))
	c.mu.Unlock()
	c.releaseTurn()
}

// reset says that no call is left, or that the connection is ended.
func (c *connBudget) reset(done bool) {
	if c.budget == nil {
		return
	}
	c.mu.Lock()
	c.closed = c.closed || done
	c.setPartial(0)
	c.mu.Unlock()
	c.releaseTurn()
}

// budgetAddr is the address of a connection's other end, by which gRPC's reports find the connection.
type budgetAddr struct {
	net.Addr
	conn *connBudget
}

// budgetStats implements stats.Handler: gRPC tells it when a message is whole.
type budgetStats struct{}

type connBudgetKey struct{}

// TagConn implements stats.Handler.
func (budgetStats) TagConn(ctx context.Context, conn *stats.ConnTagInfo) context.Context {
	if a, ok := conn.RemoteAddr.(budgetAddr); ok {
		return context.WithValue(ctx, connBudgetKey{}, a.conn)
	}
	return ctx
}

// budgetedCall is a call of such a connection.
type budgetedCall struct {
	*connBudget
	gotMessage atomic.Bool // a message of it is there
}

// TagRPC implements stats.Handler.
func (budgetStats) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context {
	if a, ok := ctx.Value(connBudgetKey{}).(*connBudget); ok {
		return context.WithValue(ctx, budgetedCall{}, &budgetedCall{connBudget: a})
	}
	return ctx
}

// HandleConn implements stats.Handler.
func (budgetStats) HandleConn(context.Context, stats.ConnStats) {}

// HandleRPC implements stats.Handler.
func (budgetStats) HandleRPC(ctx context.Context, s stats.RPCStats) {
	a, ok := ctx.Value(budgetedCall{}).(*budgetedCall)
	if !ok {
		return
	}
	switch x := s.(type) {
	case *stats.Begin:
		a.calls.Add(1)
	case *stats.InPayload:
		a.gotMessage.Store(true)
		a.messageComplete(x.WireLength)
	case *stats.End:
		switch left := a.calls.Add(-1); {
		case left == 0:
			a.reset(false)
		case !a.gotMessage.Load() || abandonedByClient(x.Error):
			a.messageAborted()
		}
	}
}

// abandonedByClient says that a call ended because its client did not want it any more.
func abandonedByClient(err error) bool {
	code := status.Code(err)
	return code == codes.Canceled || code == codes.DeadlineExceeded
}
