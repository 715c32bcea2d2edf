package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// BatchHandler works off consecutive packets of one repository, in their order. It
// returns how many of them are done, from the first on, and what was wrong with the
// next one, which is settled as a Handler's error says. What comes after that one goes
// back to the relay, not charged an attempt. Without an error the packets that it did
// not do come again in its next call, but at least one must be done.
//
// An error that comes with all packets done is that of the last one, and the others are done. So
// "return len(batch), tx.Commit()" loses packets when the commit fails: use AllOrNothing for a transaction.
// Panics and hangs are the first packet's. The slice is the handler's.
type BatchHandler func(ctx context.Context, batch []*Delivery) (done int, err error)

// WorkBatch is Work with a handler that takes several packets of a repository at once:
// as many as have come under one lease, which WithMaxBatch bounds. WithPacketTimeout
// is for the whole batch, WithMaxPackets counts packets. WithFallback's handler gets
// the packet that failed; the ones after it then come again in the next call.
func (c *Client) WorkBatch(ctx context.Context, group string, h BatchHandler, opts ...WorkOption) error {
	var own BatchHandler
	if h != nil {
		own = func(ctx context.Context, batch []*Delivery) (int, error) { return h(ctx, slices.Clone(batch)) }
	}
	return c.work(ctx, group, own, append(opts[:len(opts):len(opts)], func(c *workConfig) { c.batches = true }))
}

// AllOrNothing makes a BatchHandler of a function that does either all packets of a batch or none, as a transaction does.
// If h returns nil, all are done. After an error none is: the first packet is charged the attempt and is tried again alone,
// and the others go back to the relay.
//
// Dead does not say which packet is at fault. So h is called again with the first half of the batch, and so on: only a
// packet that h rejects alone becomes a dead letter.
func AllOrNothing(h func(ctx context.Context, batch []*Delivery) error) BatchHandler {
	if h == nil {
		return nil
	}
	return func(ctx context.Context, batch []*Delivery) (int, error) {
		for ; ; batch = batch[:len(batch)/2] {
			err := h(ctx, slices.Clone(batch))
			if err == nil {
				return len(batch), nil
			}
			for _, d := range batch {
				d.result = nil
			}
			if len(batch) <= 1 || !IsDead(err) {
				return 0, err
			}
			if ctx.Err() != nil {
				return 0, context.Cause(ctx)
			}
		}
	}
}

// asBatchHandler makes a BatchHandler of one that gets a packet at a time.
func asBatchHandler(h Handler) BatchHandler {
	if h == nil {
		return nil
	}
	return func(ctx context.Context, batch []*Delivery) (int, error) {
		if err := h(ctx, batch[0]); err != nil {
			return 0, err
		}
		return 1, nil
	}
}

// errNothingDone is the fault of a handler that would be called for ever.
var errNothingDone = errors.New("the batch handler did nothing, and returned no error")

// checkBatchResult makes sense of what a handler of n packets returned.
func checkBatchResult(n, done int, err error) (int, error) {
	switch {
	case done < 0 || done > n:
		return 0, fmt.Errorf("the batch handler returned %d of %d packets: %w", done, n, err)
	case err != nil:
		return min(done, n-1), err
	case done == 0:
		return 0, errNothingDone
	}
	return done, nil
}
