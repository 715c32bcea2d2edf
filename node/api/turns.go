package api

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
)

// TurnLimit is the longest duration of a turn. A slower request is not canceled, but continues
// without its turn: its bytes arrive slowly anyway.
const TurnLimit = time.Second

// Turns is a semaphore that limits how many requests are read at the same time. A message may have
// 8 MiB, and counts against the intake budget only once it is complete, so a few hundred at once
// would exhaust a small node's memory. A request without a turn waits in its connection, which
// buffers at most its flow-control window. Streams do not take turns, but their connections do.
type Turns struct{ taken chan struct{} }

// NewTurns returns a semaphore with n turns. If n is not positive, it returns nil, which means no
// limit.
func NewTurns(n int) *Turns {
	if n <= 0 {
		return nil
	}
	return &Turns{taken: make(chan struct{}, n)}
}

// Turn is one acquired turn.
type Turn struct {
	turns   *Turns
	ended   atomic.Bool
	timeout *time.Timer
}

// Take blocks until a turn is free or ctx ends. The turn ends with Give, or automatically after
// TurnLimit.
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

// Lasts reports whether the turn is still held. It is false for a nil Turn.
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

// limitHandler wraps a unary handler, so that it holds a turn while it reads its request.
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
