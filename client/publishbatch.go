package client

import (
	"context"
	"errors"
	"fmt"
)

// packetBatch is the packets of one PublishBatch, under the publisher's mutex.
type packetBatch struct {
	packets []pendingPacket
	failed  bool // one was not accepted: none behind it may be
}

// errEarlierPacketFailed is for packets that stand behind one that was not accepted.
var errEarlierPacketFailed = errors.New("a packet before it was not accepted")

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
		events[i] = c.newPublishEvent(ctx, p)
	}
	receipts := make([]Receipt, 0, len(packets))
	var err error
	for i, o := range c.publishBatch(ctx, packets) {
		c.reportPublished(events[i], o.receipt, o.err)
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
	b := &packetBatch{packets: make([]pendingPacket, len(packets))}
	pending, unsent := c.enqueueBatch(ctx, b, packets)
	out := make([]publishResult, len(packets))
	for i := len(pending); i < len(out); i++ {
		out[i].err, unsent = unsent, errEarlierPacketFailed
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
		pkt := &b.packets[i]
		if known, ended := pkt.lane.publisher.abandon(pkt); ended {
			out[i] = <-pending[i]
		} else {
			out[i].err = errors.Join(context.Cause(ctx), known)
		}
	}
	return out
}

// enqueueBatch hands packets over until one fails, and returns the channels of their results.
func (c *Client) enqueueBatch(ctx context.Context, b *packetBatch, packets []*Packet) ([]chan publishResult, error) {
	pending := make([]chan publishResult, 0, len(packets))
	for i, p := range packets {
		if err := c.checkSameRepository(ctx, p.RepoID, packets[0].RepoID); err != nil {
			return pending, err
		}
		result := make(chan publishResult, 1)
		b.packets[i].batch = b
		if err := c.enqueue(ctx, &b.packets[i], p, func(r Receipt, err error) { result <- publishResult{r, err} }); err != nil {
			return pending, err
		}
		pending = append(pending, result)
	}
	return pending, nil
}

// failRestOfBatch ends what stands failRestOfBatch a packet of a batch that was not accepted. What has
// a try open ends with its answer, which cannot be a receipt: its position is failRestOfBatch
// one that is never taken.
func (p *publisher) failRestOfBatch(pkt *pendingPacket, done []completion) []completion {
	b := pkt.batch
	if b == nil {
		return done
	}
	b.failed = true
	for i := range b.packets {
		next := &b.packets[i]
		if next.lane != nil && next.key > pkt.key && !next.finished && next.lane.Withdraw(next.key) {
			done = append(done, p.finish(next, Receipt{}, errEarlierPacketFailed))
		}
	}
	return done
}
