package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// packetBatch holds the packets of one PublishBatch call. It is guarded by publisher.mu.
type packetBatch struct {
	packets []pendingPacket
	failed  bool // a packet was not accepted, so no later one may be
}

// errEarlierPacketFailed is the error of the packets that follow a failed one in a batch.
var errEarlierPacketFailed = errors.New("an earlier packet of the batch was not accepted")

// PublishBatch sends packets of one repository without waiting between them, and then blocks until all packets have
// their receipts. The caller may reuse the packets as soon as PublishBatch returns.
//
// If a packet is refused, PublishBatch returns the receipts of the packets before it, and the error belongs to
// packets[len(receipts)]. No later packet is accepted, so the caller can fix or skip that packet and continue in order.
// There are two exceptions, in which later packets may be accepted: the client uses [WithoutPosition], or
// Packet.Unordered is set in the refused packet or a later packet.
//
// PublishBatch retries temporary failures until ctx ends. If ctx ends, packets without a receipt may or may not have
// been accepted.
func (c *Client) PublishBatch(ctx context.Context, packets []*Packet) ([]Receipt, error) {
	events, packets := make([]*openEvent, len(packets)), slices.Clone(packets)
	for i, p := range packets {
		events[i], packets[i] = c.newPublishEvent(ctx, p)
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

// publishBatch returns each packet's outcome once all have receipts, one has failed, or ctx has
// ended.
func (c *Client) publishBatch(ctx context.Context, packets []*Packet) []publishResult {
	b := &packetBatch{packets: make([]pendingPacket, len(packets))}
	for i, p := range packets {
		if !p.Unordered { // unordered packets use other lanes, which may belong to other publishers
			b.packets[i].batch = b
		}
	}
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
	for i := len(pending) - 1; i >= answered; i-- { // in reverse, so that no packet is sent after its predecessor was withdrawn
		pkt := &b.packets[i]
		if known, ended := pkt.lane.publisher.abandon(pkt); ended {
			out[i] = <-pending[i]
		} else {
			out[i].err = errors.Join(context.Cause(ctx), known)
		}
	}
	return out
}

// enqueueBatch enqueues packets until one fails, and returns the result channels of those enqueued.
func (c *Client) enqueueBatch(ctx context.Context, b *packetBatch, packets []*Packet) ([]chan publishResult, error) {
	pending := make([]chan publishResult, 0, len(packets))
	for i, p := range packets {
		if err := c.checkSameRepository(ctx, p.RepoID, packets[0].RepoID); err != nil {
			return pending, err
		}
		result := make(chan publishResult, 1)
		if err := c.enqueue(ctx, &b.packets[i], p, func(r Receipt, err error) { result <- publishResult{r, err} }); err != nil {
			return pending, err
		}
		pending = append(pending, result)
	}
	return pending, nil
}

// failRestOfBatch fails the packets that follow a failed packet in its batch. A packet that is in
// flight ends when its answer arrives. That answer cannot be a receipt, because its position
// follows one that is never accepted.
func (p *publisher) failRestOfBatch(pkt *pendingPacket, done []completion) []completion {
	b := pkt.batch
	if b == nil {
		return done
	}
	b.failed = true
	for i := range b.packets {
		next := &b.packets[i]
		if next.batch != nil && next.lane != nil && next.key > pkt.key && !next.finished && next.lane.Withdraw(next.key) {
			done = append(done, p.finish(next, Receipt{}, errEarlierPacketFailed))
		}
	}
	return done
}
