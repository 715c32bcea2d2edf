package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waystation/waystation/internal/hashtable"
)

// Publish sends p and blocks until it has its receipt. It retries until ctx ends.
// Then the outcome is unknown, unless the error says UNAVAILABLE or
// RESOURCE_EXHAUSTED as well: the packet may be accepted, now or later, because
// those behind it need its number. It keeps its room in the window until the
// relay has said whether it is; a packet that is known not to be accepted gives
// it back at once. Content and Metadata belong to the caller again in any case.
func (c *Client) Publish(ctx context.Context, p *Packet) (Receipt, error) {
	event := c.newPublishEvent(ctx, p)
	receipt, err := c.publish(ctx, p)
	c.reportPublished(event, receipt, err)
	if err != nil {
		return Receipt{}, fmt.Errorf("publish to %q: %w", p.RepoID, err)
	}
	return receipt, nil
}

// publishResult is what a packet's callback was given.
type publishResult struct {
	receipt Receipt
	err     error
}

func (c *Client) publish(ctx context.Context, p *Packet) (Receipt, error) {
	result := make(chan publishResult, 1)
	pkt := new(pendingPacket)
	err := c.enqueue(ctx, pkt, p, func(r Receipt, err error) { result <- publishResult{r, err} })
	if err != nil {
		return Receipt{}, err
	}
	var o publishResult
	select {
	case o = <-result:
	case <-ctx.Done():
		known, ended := pkt.lane.publisher.abandon(pkt)
		if ended {
			o = <-result
			break
		}
		o.err = errors.Join(context.Cause(ctx), known)
	}
	return o.receipt, o.err
}

// PublishAsync hands p over and returns; it blocks while the window is full,
// and while it asks which repository a name stands for that is not in composed form (Unicode NFC), once for each,
// until ctx ends. If it returns nil, done is called exactly once, with the
// receipt or an error, from one of the client's goroutines: it must not block,
// and must call neither PublishAsync without room in the window nor Flush nor
// Close. If it returns an error, done is not called. done may be nil.
//
// p itself may be reused at once; its Content and Metadata must not be changed
// until done is called.
func (c *Client) PublishAsync(ctx context.Context, p *Packet, done func(Receipt, error)) error {
	pkt := c.packetPool.Get().(*pendingPacket)
	pkt.pooled = true
	event := c.newPublishEvent(ctx, p)
	if event != nil {
		done = c.withReport(event, done)
	}
	if err := c.enqueue(ctx, pkt, p, done); err != nil {
		pkt.reset()
		c.packetPool.Put(pkt)
		c.reportPublished(event, Receipt{}, err)
		return fmt.Errorf("publish to %q: %w", p.RepoID, err)
	}
	return nil
}

// enqueue gives a packet to the publisher of its repository.
func (c *Client) enqueue(ctx context.Context, pkt *pendingPacket, p *Packet, done func(Receipt, error)) error {
	p, err := c.prepare(p)
	if err != nil {
		return err
	}
	if p, done, err = c.resolveName(ctx, p, done); err != nil {
		return err
	}
	pkt.setPacket(p, c.producer)
	pkt.callback = done
	pkt.cost = c.window.cost(pkt.size)
	if c.cfg.retry.GiveUpAfter > 0 {
		pkt.enqueuedAt = time.Now()
	}
	if err := c.window.acquire(ctx, pkt.cost); err != nil {
		return c.windowError(err)
	}
	hash := hashtable.HashString(p.RepoID)
	if err := c.publishers[hash%uint64(len(c.publishers))].push(pkt, hash); err != nil {
		c.window.release(1, pkt.cost)
		return err
	}
	return nil
}

// Flush blocks until every packet that was handed over before has its receipt or
// error and its callback has returned, or until ctx ends. It does not wait for packets whose Publish or
// PublishBatch has already returned an error.
func (c *Client) Flush(ctx context.Context) error {
	for _, p := range c.publishers {
		for _, done := range p.sealFlushGroup() {
			select {
			case <-done:
			case <-ctx.Done():
				return fmt.Errorf("flush: %w: packets wait for receipts: %s", context.Cause(ctx), c.delayCause())
			}
		}
	}
	return nil
}
