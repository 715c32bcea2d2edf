package api

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/node/internal/access"
)

// ReadPermitLimit is how long a permit lasts at most. A slower request is not canceled, but
// continues without its permit: its bytes arrive slowly anyway.
const ReadPermitLimit = time.Second

// ReadPermits is a semaphore that limits how many requests are read at the same time. A message may
// have 8 MiB, and counts against the intake budget only once it is complete, so a few hundred at
// once would exhaust a small node's memory. A request without a permit waits in its connection,
// which buffers at most its flow-control window. Streaming calls need no permit; package server
// limits the reads of their connections instead.
type ReadPermits struct {
	taken  chan struct{}
	ofTeam sync.Map // maps a namespace.ID to the *ReadPermits for that namespace's share (see TeamShare)
}

// NewReadPermits returns a semaphore with n permits. If n is not positive, it returns nil, which
// means no limit.
func NewReadPermits(n int) *ReadPermits {
	if n <= 0 {
		return nil
	}
	return &ReadPermits{taken: make(chan struct{}, n)}
}

// ReadPermit is one acquired permit.
type ReadPermit struct {
	permits *ReadPermits
	ended   atomic.Bool
	timeout *time.Timer
}

// Acquire blocks until a permit is free or ctx ends. The permit is held until Release is called, or
// for ReadPermitLimit at most.
func (t *ReadPermits) Acquire(ctx context.Context) (*ReadPermit, error) {
	select {
	case t.taken <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	permit := &ReadPermit{permits: t}
	permit.timeout = time.AfterFunc(ReadPermitLimit, permit.end)
	return permit, nil
}

// Held reports whether the permit is still held. It is false for a nil permit.
func (t *ReadPermit) Held() bool { return t != nil && !t.ended.Load() }

// Release returns the permit. A second call does nothing.
func (t *ReadPermit) Release() {
	t.timeout.Stop()
	t.end()
}

func (t *ReadPermit) end() {
	if !t.ended.Swap(true) {
		<-t.permits.taken
	}
}

// shareOf returns the permits that a namespace with limits needs before it gets one of t's.
func (t *ReadPermits) shareOf(team namespace.ID) *ReadPermits {
	share, ok := t.ofTeam.Load(team)
	if !ok {
		share, _ = t.ofTeam.LoadOrStore(team, NewReadPermits(max(cap(t.taken)/TeamShare, 1)))
	}
	permits, _ := share.(*ReadPermits)
	return permits
}

// limitHandler wraps a unary handler, so that it holds a permit while it reads its request.
func (t *ReadPermits) limitHandler(h grpc.StreamHandler) grpc.StreamHandler {
	if t == nil {
		return h
	}
	return func(srv any, stream grpc.ServerStream) error { return h(srv, permitLimitedStream{stream, t}) }
}

type permitLimitedStream struct {
	grpc.ServerStream
	permits *ReadPermits
}

// RecvMsg implements grpc.ServerStream.
func (s permitLimitedStream) RecvMsg(m any) error {
	if team, limited := access.FromContext(s.Context()).LimitedNamespace(); limited {
		share, err := s.permits.shareOf(team).Acquire(s.Context())
		if err != nil {
			return status.FromContextError(err).Err()
		}
		defer share.Release()
	}
	permit, err := s.permits.Acquire(s.Context())
	if err != nil {
		return status.FromContextError(err).Err()
	}
	defer permit.Release()
	return s.ServerStream.RecvMsg(m)
}
