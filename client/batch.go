package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// BatchHandler processes consecutive packets of one repository, in order. It returns the number of
// packets that are done, counted from the start of the batch. The handler may keep or change the
// slice.
//
// With an error, the packet batch[done] has failed and is settled as for a [Handler]. The packets
// after it return to the cluster and are not charged an attempt. A panic or a hang counts as a
// failure of the first packet.
//
// Without an error, done must be at least 1. The remaining packets are passed to the next call.
//
// An error together with done == len(batch) names no packet, as in "return len(batch), tx.Commit()".
// Then none is done: the first packet is charged an attempt, and is retried alone. Only an error from [Dead] then rejects the last packet.
//
// In a stateful group, the packets of a call share the state, and are done together. After an error none is done: unless the first
// packet has failed, it is retried alone, and no attempt is charged.
type BatchHandler func(ctx context.Context, batch []*Delivery) (done int, err error)

// WorkBatch is like [Client.Work], but passes several packets of one repository to each handler
// call. A batch holds the packets that have arrived under one lease, at most [WithMaxBatch].
//
// [WithPacketTimeout] applies to the whole batch, and [WithMaxPackets] counts packets. The handler
// of [WithFallback] gets only the packet that failed. If it succeeds, the packets after that one
// are passed to the next call.
func (c *Client) WorkBatch(ctx context.Context, group string, h BatchHandler, opts ...WorkOption) error {
	var own BatchHandler
	if h != nil {
		own = func(ctx context.Context, batch []*Delivery) (int, error) { return h(ctx, slices.Clone(batch)) }
	}
	return c.work(ctx, group, own, append(opts[:len(opts):len(opts)], func(c *workConfig) { c.batches = true }))
}

// AllOrNothing returns a [BatchHandler] for a function that processes either all packets of a batch
// or none, as a transaction does.
//
// If h returns nil, all packets are done. If it returns an error, none is: the first packet is
// charged an attempt and retried alone, and the others return to the cluster.
//
// An error from [Dead] does not identify the packet at fault, so h is called again with the first
// half of the batch, and so on. A packet becomes a dead letter only if h rejects it alone.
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
				d.discard()
			}
			if len(batch) <= 1 || !IsDead(err) {
				return 0, err
			}
			if err := batch[0].ConfirmLease(ctx); err != nil {
				return 0, err
			}
		}
	}
}

// asBatchHandler adapts h to a BatchHandler that handles the first packet of each batch.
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

// errNothingDone fails a call that made no progress. It would otherwise be repeated forever.
var errNothingDone = errors.New("the batch handler did nothing, and returned no error")

// checkBatchResult validates what a handler returned for n packets. After it, an error always
// refers to the packet at index done.
func checkBatchResult(n, done int, err error) (int, error) {
	switch {
	case done < 0 || done > n:
		return 0, fmt.Errorf("the batch handler returned %d of %d packets: %w", done, n, err)
	case done == n && IsDead(err):
		return n - 1, err
	case done == n && err != nil:
		return 0, err
	case err != nil:
		return done, err
	case done == 0:
		return 0, errNothingDone
	}
	return done, nil
}
