package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// AcrossHandler processes packets of different repositories together. It returns a slice with one
// error per packet, or nil if all packets are done. A nil error settles its packet as done, and any
// other error fails that packet. If the second result, err, is not nil, then every packet is
// settled with err instead. The handler may keep or change the batch.
//
// ctx ends once the contexts of all packets have ended. After a panic or a slice of the wrong length, the handler is called again
// with each half of the batch, and so on. A packet is charged an attempt only if that happens in a batch that contains no other packet.
type AcrossHandler func(ctx context.Context, batch []*Delivery) (each []error, err error)

// WorkAcross runs a worker whose handler gets packets of several repositories in each call. `size` limits the packets
// per call. A batch has at most one packet of a repository, so each repository stays in order. See Packet.Unordered
// for requests that need no order. A batch starts when it is full, or when the given wait time has passed since its
// first packet arrived. Leases are renewed meanwhile. When ctx ends, the packets of a batch that has not started
// return to the cluster, and are not charged an attempt.
//
// The limits of [WithConcurrency] and [WithAdaptiveConcurrency] are numbers of batches, and the default is one batch.
// All other options count packets. [WithPacketTimeout] includes the time that a packet waits for its batch to start.
func (c *Client) WorkAcross(ctx context.Context, group string, size int, wait time.Duration, h AcrossHandler, opts ...WorkOption) error {
	switch {
	case h == nil:
		return fmt.Errorf("work %s: the handler is nil", group)
	case size < 1 || size > maxAcross:
		return fmt.Errorf("work %s: batch size: %d is not between 1 and %d", group, size, maxAcross)
	case wait < 0:
		return fmt.Errorf("work %s: batch wait: %v is negative", group, wait)
	}
	b := &batcher{ctx: ctx, handler: h, size: size, wait: wait, filling: make(chan struct{}, 1), arrivals: make(chan *batchMember)}
	inPackets := func(c *workConfig) {
		if c.batchWait = wait; c.concurrency > 0 { // if the concurrency is not positive, Work returns an error later
			b.slots = make(chan struct{}, c.concurrency)
			c.concurrency, c.minConcurrency = c.concurrency*size, c.minConcurrency*size
		}
	}
	return c.Work(ctx, group, b.join, slices.Concat([]WorkOption{WithConcurrency(1)}, opts, []WorkOption{inPackets})...)
}

// maxAcross limits the size of a batch, because each packet in it needs a goroutine.
const maxAcross = 4096

// batcher combines concurrent calls for single packets into one call of the user's batch handler. To the worker, a
// batch looks like several slow calls for single packets, so the worker needs no special code for batches. The first
// packet's goroutine fills and runs the batch, and the other packets' goroutines wait for the result.
type batcher struct {
	ctx      context.Context // the context of Work
	handler  AcrossHandler
	size     int
	wait     time.Duration
	filling  chan struct{} // holds a token while a batch is being filled
	slots    chan struct{} // holds a token for each batch that is being filled or running
	arrivals chan *batchMember
	hold     atomic.Pointer[error] // the latest error from HoldGroup
}

type batchMember struct {
	ctx      context.Context
	delivery *Delivery
	hold     *error // the value of batcher.hold when the packet arrived
	err      error  // the packet's outcome; read it only after the done channel is closed
	done     chan struct{}
}

// join is the handler that the worker calls for each packet. It adds d to a batch, and returns d's outcome.
func (b *batcher) join(ctx context.Context, d *Delivery) error {
	m := &batchMember{ctx: ctx, delivery: d, hold: b.hold.Load(), err: errGoexit, done: make(chan struct{})}
	due := time.Now().Add(b.wait)
	select {
	case b.arrivals <- m:
		<-m.done
		return m.err
	case b.filling <- struct{}{}:
	case <-ctx.Done():
		return b.whyNotStart(m)
	case <-b.ctx.Done():
		return b.whyNotStart(m)
	}
	select {
	case b.slots <- struct{}{}:
	case <-ctx.Done():
		<-b.filling
		return b.whyNotStart(m)
	case <-b.ctx.Done():
		<-b.filling
		return b.whyNotStart(m)
	}
	members := b.fill(m, due)
	<-b.filling
	b.run(members)
	return m.err
}

// whyNotStart returns an error if the packet must no longer be passed to the handler. Otherwise it returns nil.
func (b *batcher) whyNotStart(m *batchMember) error {
	switch hold := b.hold.Load(); {
	case m.ctx.Err() != nil:
		return unstartedError{Uncharged(context.Cause(m.ctx))}
	case b.ctx.Err() != nil:
		return unstartedError{context.Canceled} // the worker treats this error as an interruption, and charges no attempt
	case hold != m.hold:
		return unstartedError{*hold}
	}
	return nil
}

// unstartedError marks a packet on which no work has begun. Such a packet does not count against its group's limits.
type unstartedError struct{ error }

func (e unstartedError) Unwrap() error { return e.error }

func isUnstarted(err error) bool {
	return errors.As(err, new(unstartedError)) && !errors.As(err, new(*fallbackError)) // the fallback may have begun
}

// fill collects packets until the batch is full or its deadline has passed. Packets that are already waiting join even after the deadline.
func (b *batcher) fill(first *batchMember, due time.Time) []*batchMember {
	timer := time.NewTimer(time.Until(due))
	defer timer.Stop()
	members := []*batchMember{first}
	for len(members) < b.size {
		var m *batchMember
		select {
		case m = <-b.arrivals:
		default:
			select {
			case m = <-b.arrivals:
			case <-timer.C:
				return members
			case <-b.ctx.Done():
				return members
			}
		}
		members = append(members, m)
	}
	return members
}

// run calls the handler for the batch's packets that may still start, and then lets another batch run.
func (b *batcher) run(members []*batchMember) {
	free := sync.OnceFunc(func() { <-b.slots })
	defer free()
	var starting []*batchMember
	for _, m := range members {
		defer close(m.done)
		if err := b.whyNotStart(m); err != nil {
			m.err = err
			continue
		}
		starting = append(starting, m)
	}
	if len(starting) == 0 {
		return
	}
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(starting[0].ctx))
	defer cancel(nil)
	var ended atomic.Int64
	for _, m := range starting {
		defer context.AfterFunc(m.ctx, func() {
			if ended.Add(1) < int64(len(starting)) {
				return
			}
			// If the worker abandons the handler, the next batch needs its slot.
			switch cancel(context.Cause(m.ctx)); {
			case errors.Is(context.Cause(ctx), ErrPacketTimeout):
				free()
			case errors.Is(context.Cause(ctx), ErrLeaseRevoked):
				time.AfterFunc(m.delivery.worker.timeToStop(m.delivery.lease), free)
			}
		})()
	}
	b.call(ctx, starting)
}

// call passes the members' packets to the handler, and stores each packet's error in its batchMember.
func (b *batcher) call(ctx context.Context, members []*batchMember) {
	if members = withValidLeases(members); len(members) == 0 {
		return
	}
	each, panicked, err := b.callWithRecover(ctx, members)
	miscounted := err == nil && each != nil && len(each) != len(members)
	if (panicked || miscounted) && len(members) > 1 && ctx.Err() == nil {
		b.call(ctx, members[:len(members)/2])
		b.call(ctx, members[len(members)/2:])
		return
	}
	if miscounted {
		err = fmt.Errorf("the handler returned %d errors for %d packets: return one for each, or nil", len(each), len(members))
	}
	for i, m := range members {
		if m.err = err; err == nil && each != nil {
			m.err = each[i]
		}
		if holdsGroup(m.err) {
			b.hold.Store(new(m.err))
		}
	}
}

// withValidLeases returns the members that may start, and sets the errors of the others. Their leases may have ended
// while they waited for the batch, or for an earlier part of it.
func withValidLeases(members []*batchMember) []*batchMember {
	isLost := func(m *batchMember) bool {
		err := m.delivery.ConfirmLease(m.ctx)
		if err != nil {
			m.err = unstartedError{Uncharged(err)}
		}
		return err != nil
	}
	// Check twice, because one lease may end while the first pass waits for the renewal of another.
	return slices.DeleteFunc(slices.DeleteFunc(slices.Clone(members), isLost), isLost)
}

func (b *batcher) callWithRecover(ctx context.Context, members []*batchMember) (each []error, panicked bool, err error) {
	batch := make([]*Delivery, len(members))
	for i, m := range members {
		batch[i] = m.delivery
		m.delivery.discard()
	}
	defer func() {
		if v := recover(); v != nil {
			d := members[0].delivery
			panicked, err = true, d.worker.panicError(d, v)
		}
	}()
	each, err = b.handler(ctx, batch)
	return each, false, err
}
