package load

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/synadia-io/orbit.go/jetstreamext"
	"golang.org/x/sync/errgroup"
)

// publish sends until the end of the measured time, and waits for all receipts.
func (r *testRun) publish(ctx context.Context) (*meter, error) {
	send := map[Method]func(context.Context, jetstream.JetStream, *packetSource, *meter) error{
		Async: r.publishAsync, Atomic: r.publishAtomic, Fast: r.publishFast,
	}[r.Method]
	group, ctx := errgroup.WithContext(ctx)
	if r.dealer != nil {
		dealing, stop := context.WithDeadline(ctx, r.clock.start.Add(r.clock.end))
		defer stop()
		group.Go(func() error { return r.dealer.deal(dealing) })
	}
	meters := make([]*meter, r.Connections)
	for i := range meters {
		meters[i] = newMeter(&r.clock)
		group.Go(func() error {
			js, err := jetstream.New(r.conns[i], jetstream.WithDefaultTimeout(waitTimeout))
			if err != nil {
				return fmt.Errorf("use JetStream: %w", err)
			}
			return send(ctx, js, r.newPacketSource(i), meters[i])
		})
	}
	err := group.Wait()
	for _, m := range meters[1:] {
		meters[0].add(m)
	}
	return meters[0], err
}

// maxUnsettledWindows limits the packets that wait for workers. Without it their number would keep
// growing.
const maxUnsettledWindows = 4

// waitForRoom waits while the workers are too far behind, and reports whether the load continues.
func (r *testRun) waitForRoom(ctx context.Context) bool {
	for r.Workers && r.acked.Load()-r.settled.Load() >= int64(maxUnsettledWindows*r.Window) && r.clock.now() < r.clock.end {
		r.clock.wait(ctx, r.clock.now()+time.Millisecond)
	}
	return r.clock.now() < r.clock.end && ctx.Err() == nil
}

// publishAsync publishes each message separately. The library's callbacks deliver the receipts.
func (r *testRun) publishAsync(ctx context.Context, js jetstream.JetStream, p *packetSource, m *meter) error {
	window := r.Window / r.Connections
	free := make(chan *nats.Msg, window)
	failed := make(chan error, 1)
	for _, msg := range r.newMessages(window) {
		free <- msg
	}
	js, err := jetstream.New(js.Conn(), jetstream.WithPublishAsyncMaxPending(window+1),
		jetstream.WithPublishAsyncAckHandler(func(_ jetstream.JetStream, msg *nats.Msg, ack *jetstream.PubAck) {
			if sent, err := r.readMark(msg.Header, msg.Data); err == nil && !ack.Duplicate {
				m.record(sent.sent)
				r.acked.Add(1)
			}
			free <- msg
		}),
		jetstream.WithPublishAsyncErrHandler(func(_ jetstream.JetStream, _ *nats.Msg, err error) {
			select {
			case failed <- err:
			default:
			}
		}))
	if err != nil {
		return fmt.Errorf("use JetStream: %w", err)
	}
	take := func() (*nats.Msg, error) {
		select {
		case msg := <-free:
			return msg, nil
		case err := <-failed:
			return nil, fmt.Errorf("publish: %w", err)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	for more := true; more; more = r.waitForRoom(ctx) {
		msg, err := take()
		if err != nil {
			return err
		}
		if !p.fill(msg) {
			free <- msg
			break
		}
		if _, err := js.PublishMsgAsync(msg); err != nil {
			return fmt.Errorf("publish: %w", err)
		}
	}
	for range window {
		if _, err := take(); err != nil {
			return err
		}
	}
	return nil
}

// publishAtomic publishes one batch at a time. Several smaller concurrent batches per connection
// are slower, because each batch has a fixed cost.
func (r *testRun) publishAtomic(ctx context.Context, js jetstream.JetStream, p *packetSource, m *meter) error {
	const serverLimit = 1000 // messages in an atomic batch
	batch := r.newMessages(min(r.Window/r.Connections, serverLimit))
	for more := true; more; more = r.waitForRoom(ctx) {
		for _, msg := range batch {
			if !p.fill(msg) {
				return nil
			}
		}
		// Ask for no receipt for the first message: the server accepts this many concurrent
		// batches.
		if _, err := jetstreamext.PublishMsgBatch(ctx, js, batch, jetstreamext.BatchFlowControl{}); err != nil {
			return fmt.Errorf("publish batch: %w", err)
		}
		r.acked.Add(int64(len(batch)))
		for _, msg := range batch {
			sent, err := r.readMark(msg.Header, msg.Data)
			if err != nil {
				return err
			}
			m.record(sent.sent)
		}
	}
	return nil
}

// fastAcks is how many receipts of a connection may be outstanding.
const fastAcks = 4

// publishFast streams messages. Each receipt covers all earlier messages.
func (r *testRun) publishFast(ctx context.Context, js jetstream.JetStream, p *packetSource, m *meter) error {
	window := r.Window / r.Connections
	failed := make(chan error, 1)
	publisher, err := jetstreamext.NewFastPublisher(js,
		jetstreamext.FastPublishFlowControl{Flow: uint16(window / fastAcks), MaxOutstandingAcks: fastAcks},
		jetstreamext.WithFastPublisherErrorHandler(func(err error) {
			select {
			case failed <- err:
			default:
			}
		}))
	if err != nil {
		return fmt.Errorf("begin batch: %w", err)
	}
	ring := r.newMessages(2 * window)
	var sent, acked uint64
	ack := func(upTo uint64) {
		for ; acked < upTo; acked++ {
			msg := ring[acked%uint64(len(ring))]
			if was, err := r.readMark(msg.Header, msg.Data); err == nil {
				m.record(was.sent)
				r.acked.Add(1)
			}
		}
	}
	for more := true; more; more = r.waitForRoom(ctx) {
		if sent-acked == uint64(len(ring)) {
			return errors.New("publish: the server acknowledges less often than it was asked to")
		}
		msg := ring[sent%uint64(len(ring))]
		if !p.fill(msg) {
			break
		}
		got, err := publisher.AddMsg(msg)
		if err != nil {
			return errors.Join(fmt.Errorf("publish: %w", err), pollError(failed))
		}
		sent++
		ack(got.AckSequence)
	}
	if sent == 0 {
		return nil
	}
	if _, err := publisher.Close(ctx); err != nil {
		return errors.Join(fmt.Errorf("end batch: %w", err), pollError(failed))
	}
	ack(sent)
	return pollError(failed)
}

// pollError returns an error from c without blocking, or nil.
func pollError(c <-chan error) error {
	select {
	case err := <-c:
		return err
	default:
		return nil
	}
}
