package api

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
)

// TurnLimit is how long what arrives keeps others from it. Who is slower is not ended, and its bytes
// come as slowly.
const TurnLimit = time.Second

// Turns bounds how much arrives at the same time. A message counts in the intake only once it is whole, and
// may have 8 MiB: some hundred at a time would be more than a small node has. Until it is its turn, a request waits
// where it is, in the connection, which takes no more than its window. Streams take no turns; their connections do.
type Turns struct{ taken chan struct{} }

// NewTurns returns n turns; nil, which bounds nothing, for none.
func NewTurns(n int) *Turns {
	if n <= 0 {
		return nil
	}
	return &Turns{taken: make(chan struct{}, n)}
}

// Turn is one that was taken.
type Turn struct {
	turns   *Turns
	ended   atomic.Bool
	timeout *time.Timer
}

// Take blocks until there is a turn, or ctx ends. The turn ends with Give, and by itself after TurnLimit.
func (t *Turns) Take(ctx context.Context) (*Turn, error) {
	select {
	case t.taken <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	turn := &Turn{turns: t}
	turn.timeout = time.AfterFunc(TurnLimit, turn.end)
	return turn, nil
}

// Lasts says whether the turn is not over; that of nobody is.
func (t *Turn) Lasts() bool { return t != nil && !t.ended.Load() }

// Give ends the turn. A second call does nothing.
func (t *Turn) Give() {
	t.timeout.Stop()
	t.end()
}

func (t *Turn) end() {
	if !t.ended.Swap(true) {
		<-t.turns.taken
	}
}

// limitHandler has a handler of one request read it in turn.
func (t *Turns) limitHandler(h grpc.StreamHandler) grpc.StreamHandler {
	if t == nil {
		return h
	}
	return func(srv any, stream grpc.ServerStream) error { return h(srv, turnLimitedStream{stream, t}) }
}

type turnLimitedStream struct {
	grpc.ServerStream
	turns *Turns
}

// RecvMsg implements grpc.ServerStream.
func (s turnLimitedStream) RecvMsg(m any) error {
	turn, err := s.turns.Take(s.Context())
	if err != nil {
		return status.FromContextError(err).Err()
	}
	defer turn.Give()
	return s.ServerStream.RecvMsg(m)
}
