package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/hashtable"
)

// Publish sends p and blocks until its receipt arrives. It retries temporary failures until ctx
// ends. The caller may reuse p, its Content and its Metadata as soon as Publish returns.
//
// If ctx ends first, [ErrorCode] tells the outcome. With [CodeUnavailable] or
// [CodeResourceExhausted] the packet was not accepted. Otherwise it may be accepted, now or later:
// the client keeps a copy and continues to resend it, because the following packets depend on its
// position. The copy occupies the publish window until its outcome is known.
func (c *Client) Publish(ctx context.Context, p *Packet) (Receipt, error) {
	event, p := c.newPublishEvent(ctx, p)
	receipt, err := c.publish(ctx, p)
	c.reportPublished(event, receipt, err)
	if err != nil {
		return Receipt{}, fmt.Errorf("publish to %q: %w", p.RepoID, err)
	}
	return receipt, nil
}

// publishResult holds the arguments of a packet's callback.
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

// PublishAsync queues p for sending and returns without waiting for the receipt. It blocks while too many packets wait
// for receipts (see [WithWindow]). It also blocks for one call to the cluster when the client first uses one of these:
// Packet.Unordered, IDByContent, IDWindow, ForgetIdle, a timer, or a name that needs [Client.ResolveRepository]. Both waits end when ctx ends.
//
// If PublishAsync returns nil, the done callback is called exactly once with the receipt or an error. If PublishAsync
// returns an error, the callback is not called. The callback may be nil.
//
// The callback runs on one of the client's goroutines and must not block. In particular it must never call Flush or
// Close, and it must not call PublishAsync while the window is full.
//
// The caller may reuse p itself at once, but must not change its Content or Metadata until the callback is called.
func (c *Client) PublishAsync(ctx context.Context, p *Packet, done func(Receipt, error)) error {
	pkt := c.packetPool.Get().(*pendingPacket)
	pkt.pooled = true
	event, p := c.newPublishEvent(ctx, p)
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

// enqueue prepares a packet, acquires window space for it, and pushes it to its repository's
// publisher.
func (c *Client) enqueue(ctx context.Context, pkt *pendingPacket, p *Packet, done func(Receipt, error)) error {
	p, err := c.prepare(p)
	if err != nil {
		return err
	}
	if p.needsLevel() {
		if err := c.requireLevel(ctx); err != nil {
			return err
		}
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
	var hash uint64
	if p.Unordered {
		hash = c.routeUnordered(pkt)
	} else {
		hash = hashtable.HashString(p.RepoID)
	}
	if err := c.publishers[hash%uint64(len(c.publishers))].push(pkt, hash); err != nil {
		c.window.release(1, pkt.cost)
		return err
	}
	return nil
}

// Flush blocks until every packet that was published before the call has finished and its callback
// has returned, or until ctx ends. It does not report the packets' errors; their callbacks do. It
// does not wait for packets whose [Client.Publish] or [Client.PublishBatch] has already returned an
// error.
func (c *Client) Flush(ctx context.Context) error {
	for _, p := range c.publishers {
		for _, done := range p.sealFlushGroup() {
			if !cadence.Receive(ctx, done) {
				return fmt.Errorf("flush: %w: packets wait for receipts: %s", context.Cause(ctx), c.delayCause())
			}
		}
	}
	return nil
}

// flushRepo blocks until the packets that were published to a repository before are stored or have failed.
func (c *Client) flushRepo(ctx context.Context, repo string) error {
	repo, err := c.ResolveRepository(ctx, repo)
	if err != nil {
		return err
	}
	hash := hashtable.HashString(repo)
	if c.publishers[hash%uint64(len(c.publishers))].flushLane(ctx, hash, repo) {
		return nil
	}
	return errors.Join(context.Cause(ctx), &Error{Code: CodeUnavailable, Message: "not sent: earlier packets of the repository wait for receipts: " + c.delayCause()})
}
