package drive

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/client"
	"github.com/waystation/waystation/loadtest/options"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// resendQueue holds the packets that wait to be resent, and counts the unanswered resends. A resend has the same id or
// position as the original packet.
type resendQueue struct {
	queue   chan *sendSlot
	pending atomic.Int64
	// refused counts the resends that failed for good.
	refused failureCount
}

func newResendQueue(slots int) *resendQueue { return &resendQueue{queue: make(chan *sendSlot, slots)} }

// enqueue adds a packet to resend. It never blocks, because the queue has room for every send slot.
func (q *resendQueue) enqueue(s *sendSlot) {
	q.pending.Add(1)
	q.queue <- s
}

// finish completes a resend.
func (q *resendQueue) finish(s *sendSlot, r client.Receipt, err error) {
	if err != nil {
		q.refused.record(err)
	}
	s.recordResendResult(r, err)
	q.pending.Add(-1)
}

// waitIdle waits until every resend is answered or ctx ends.
func (q *resendQueue) waitIdle(ctx context.Context) {
	for q.pending.Load() > 0 && sleep(ctx, 5*time.Millisecond) {
	}
}

// resend sends the queued packets again until ctx ends.
func (r *testRun) resend(ctx context.Context) {
	if r.o.IDs == options.ByID {
		r.resends.resendByID(ctx, r.sender)
		return
	}
	(&positionResender{resendQueue: r.resends, raw: r.raw, producer: r.names.producer(), epoch: r.epoch}).run(ctx)
}

// resendByID resends through the client. The client keeps a repository's packets in order, so a
// resend never overtakes its first copy or earlier packets.
func (q *resendQueue) resendByID(ctx context.Context, sender Sender) {
	for {
		select {
		case s := <-q.queue:
			done := func(r client.Receipt, err error) { q.finish(s, r, err) }
			if err := sender.PublishAsync(ctx, &s.packet, done); err != nil {
				done(client.Receipt{}, err)
			}
		case <-ctx.Done():
			return
		}
	}
}

// positionResender resends with the first copy's position over a separate stream, like a client
// that lost its connection. The two copies may race, and both must get the same sequence.
type positionResender struct {
	*resendQueue
	raw      *rawClient
	producer string
	epoch    uint64
}

const (
	resendFramePackets = 64
	maxResendTries     = 400
	resendRetryDelay   = 50 * time.Millisecond
	maxResendsInFlight = 256
	// resendTimeout is how long a node may stay silent before the resender fails over.
	resendTimeout = time.Second
)

// run resends until ctx ends, and opens a new stream after each failure.
func (b *positionResender) run(ctx context.Context) {
	for ctx.Err() == nil {
		b.runStream(ctx)
		sleep(ctx, resendRetryDelay)
	}
}

// runStream resends over one stream until it breaks. Unanswered packets are then queued again, for the
// next node.
func (b *positionResender) runStream(ctx context.Context) {
	stream, err := b.raw.publishStream(ctx)
	if err != nil {
		return
	}
	defer stream.close()
	defer stream.failOver()
	var next uint64
	inFlight := make(map[uint64]*sendSlot)
	defer func() {
		for _, s := range inFlight {
			b.retryLater(ctx, s, errStreamEnded)
		}
	}()
	lastAnswer, timeoutCheck := time.Now(), time.NewTicker(resendTimeout/2)
	defer timeoutCheck.Stop()
	for {
		var queue chan *sendSlot
		if len(inFlight) < maxResendsInFlight {
			queue = b.queue
		}
		select {
		case <-timeoutCheck.C:
			if len(inFlight) > 0 && time.Since(lastAnswer) > resendTimeout {
				return
			}
		case s := <-queue:
			if len(inFlight) == 0 {
				lastAnswer = time.Now()
			}
			frame := b.collectFrame(s)
			for _, s := range frame {
				inFlight[next] = s
				next++
			}
			if !stream.send(b.encode(frame)) {
				return
			}
		case results, ok := <-stream.results:
			if !ok {
				return
			}
			lastAnswer = time.Now()
			for _, r := range results {
				if s := inFlight[r.GetIndex()]; s != nil {
					delete(inFlight, r.GetIndex())
					b.handleResult(ctx, s, r)
				}
			}
		case <-ctx.Done():
			return
		}
	}
}

// collectFrame adds waiting packets to first, up to a full frame.
func (b *positionResender) collectFrame(first *sendSlot) []*sendSlot {
	frame := []*sendSlot{first}
	for len(frame) < resendFramePackets && len(b.queue) > 0 { // receiving cannot block, because only this goroutine reads the queue
		frame = append(frame, <-b.queue)
	}
	return frame
}

func (b *positionResender) encode(frame []*sendSlot) []*waystationv1.CodePacket {
	packets := make([]*waystationv1.CodePacket, len(frame))
	for i, s := range frame {
		packets[i] = &waystationv1.CodePacket{
			RepoId: s.packet.RepoID, Content: s.packet.Content, Metadata: s.packet.Metadata,
			Position: &waystationv1.Position{
				Producer: b.producer, Epoch: b.epoch, Sequence: uint64(s.index) + 1,
			},
		}
	}
	return packets
}

func (b *positionResender) handleResult(ctx context.Context, s *sendSlot, r *waystationv1.PublishResult) {
	receipt, failure := r.GetReceipt(), r.GetError()
	if failure == nil {
		b.finish(s, client.Receipt{Sequence: receipt.GetSequence(), Duplicate: receipt.GetDuplicate()}, nil)
		return
	}
	err := &client.Error{Code: failure.GetCode(), Field: failure.GetField(), Message: failure.GetMessage()}
	if err.Retriable() {
		b.retryLater(ctx, s, err)
	} else {
		b.finish(s, client.Receipt{}, err)
	}
}

var errStreamEnded = &client.Error{Code: client.CodeUnavailable, Message: "the stream ended"}

// retryLater queues the packet again after a delay, up to maxResendTries times.
func (b *positionResender) retryLater(ctx context.Context, s *sendSlot, err error) {
	s.tries++
	if s.tries >= maxResendTries || ctx.Err() != nil {
		b.finish(s, client.Receipt{}, fmt.Errorf("resend: %w", err))
		return
	}
	// The queue has room for every slot.
	time.AfterFunc(resendRetryDelay, func() { b.queue <- s })
}
