package client

import (
	"context"
	"errors"
	"fmt"
)

// sentBatch is the packets of one PublishBatch, under the publisher's mutex.
type sentBatch struct {
	items  []item
	broken bool // one was not accepted: none behind it may be
}

// errBehind is for packets that stand behind one that was not accepted.
var errBehind = errors.New("a packet before it was not accepted")

// PublishBatch sends packets of one repository, all on their way at once, and blocks
// until they have their receipts. It returns those of the first packets, up to the one
// that the error is of: no packet behind that is accepted, so that whoever mends it, or
// leaves it out, goes on there in order. Without positions (WithoutPosition) that does
// not hold.
//
// It retries until ctx ends. Then some of the packets without a receipt may have been
// accepted, as with Publish. The packets belong to the caller again in any case.
func (c *Client) PublishBatch(ctx context.Context, packets []*Packet) ([]Receipt, error) {
	events := make([]*PublishEvent, len(packets))
	for i, p := range packets {
		events[i] = c.publishing(ctx, p)
	}
	receipts := make([]Receipt, 0, len(packets))
	var err error
	for i, o := range c.publishBatch(ctx, packets) {
		c.published(events[i], o.receipt, o.err)
		switch {
		case err != nil:
		case o.err != nil:
			err = fmt.Errorf("publish to %q: %w", packets[0].RepoID, o.err)
		default:
			receipts = append(receipts, o.receipt)
		}
	}
	return receipts, err
}

// publishBatch returns what is known of each packet once all have receipts, one has failed, or ctx has ended.
func (c *Client) publishBatch(ctx context.Context, packets []*Packet) []publishResult {
	b := &sentBatch{items: make([]item, len(packets))}
	pending, unsent := c.handBatch(ctx, b, packets)
	out := make([]publishResult, len(packets))
	for i := len(pending); i < len(out); i++ {
		out[i].err, unsent = unsent, errBehind
	}
	answered := 0
	for waiting := true; waiting && answered < len(pending); {
		select {
		case out[answered] = <-pending[answered]:
			waiting = out[answered].err == nil
			answered++
		case <-ctx.Done():
			waiting = false
		}
	}
	for i := len(pending) - 1; i >= answered; i-- { // the last first: none may overtake
		it := &b.items[i]
		if known, ended := it.lane.home.abandon(it); ended {
			out[i] = <-pending[i]
		} else {
			out[i].err = errors.Join(context.Cause(ctx), known)
		}
	}
	return out
}

// handBatch hands packets over until one fails, and returns the channels of their results.
func (c *Client) handBatch(ctx context.Context, b *sentBatch, packets []*Packet) ([]chan publishResult, error) {
	pending := make([]chan publishResult, 0, len(packets))
	for i, p := range packets {
		if err := c.sameRepository(ctx, p.RepoID, packets[0].RepoID); err != nil {
			return pending, err
		}
		result := make(chan publishResult, 1)
		b.items[i].batch = b
		if err := c.hand(ctx, &b.items[i], p, func(r Receipt, err error) { result <- publishResult{r, err} }); err != nil {
			return pending, err
		}
		pending = append(pending, result)
	}
	return pending, nil
}

// behind ends what stands behind a packet of a batch that was not accepted. What has
// a try open ends with its answer, which cannot be a receipt: its position is behind
// one that is never taken.
func (p *publisher) behind(it *item, done []completion) []completion {
	b := it.batch
	if b == nil {
		return done
	}
	b.broken = true
	for i := range b.items {
		next := &b.items[i]
		if next.lane != nil && next.key > it.key && !next.over && next.lane.Withdraw(next.key) {
			done = append(done, p.finish(next, Receipt{}, errBehind))
		}
	}
	return done
}
