package client

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// interrupted reports whether a handler returned err because Work is ending, and not because of its
// packet. Such a packet is not settled. The relay reclaims it, uncharged, when the drained stream
// closes.
func (w *worker) interrupted(ctx context.Context, err error) bool {
	if err == nil {
		return false
	}
	if cause := context.Cause(ctx); errors.Is(cause, ErrDrainTimeout) || errors.Is(cause, ErrClosed) {
		return !IsDead(err) || canceled(err)
	}
	// Handlers often use the context that was passed to Work, which ends before their own.
	return w.ctx.Err() != nil && canceled(err)
}

func canceled(err error) bool {
	return errors.Is(err, context.Canceled) || status.Code(err) == codes.Canceled
}
