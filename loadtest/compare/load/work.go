package load

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats.go/jetstream"
)

// maxCredit limits a worker's unacknowledged messages. It is above the default of 1,000 to keep the
// worker busy. maxCreditBytes keeps them below the 64 MiB at which server and client treat a
// consumer as too slow.
const (
	maxCredit      = 4096
	maxCreditBytes = 48 << 20
)

// worker consumes one stream sequentially. A second worker would break the order within a
// repository, because JetStream has no lease per subject.
type worker struct {
	run      *testRun
	consumer jetstream.Consumer
	consume  jetstream.ConsumeContext
	meter    *meter
	// lastNumber is the latest number seen in each repository.
	lastNumber []uint32
	// ackEvery is the number of messages per acknowledgement. handled is the number of messages processed so far.
	ackEvery, handled int
	// unpacked is the buffer for decompressing a packet.
	unpacked []byte
	firstErr atomic.Pointer[error]
}

// startWorkers starts one worker per stream. The returned function stops them and returns their
// errors.
func (r *testRun) startWorkers(ctx context.Context) (stop func() error, err error) {
	stop = func() error {
		var errs []error
		for _, w := range r.workers {
			errs = append(errs, w.stop())
		}
		return errors.Join(errs...)
	}
	if !r.Workers {
		return stop, nil
	}
	for i := range r.Streams {
		w := &worker{run: r, meter: newMeter(&r.clock), lastNumber: make([]uint32, r.Repos)}
		r.workers = append(r.workers, w)
		if err := w.start(ctx, i); err != nil {
			return stop, errors.Join(err, stop())
		}
	}
	return stop, nil
}

func (w *worker) start(ctx context.Context, stream int) (err error) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	credit := min(maxCredit, max(1, maxCreditBytes/w.run.Size))
	cfg := jetstream.ConsumerConfig{Durable: "workers", AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: credit}
	w.ackEvery = max(1, min(w.run.AckEvery, credit/4))
	if w.ackEvery > 1 {
		cfg.AckPolicy = jetstream.AckAllPolicy
	}
	w.consumer, err = w.run.streams[stream].CreateConsumer(ctx, cfg)
	if err != nil {
		return fmt.Errorf("create consumer: %w", err)
	}
	w.consume, err = w.consumer.Consume(w.handle, jetstream.PullMaxMessages(credit))
	if err != nil {
		return fmt.Errorf("consume: %w", err)
	}
	return nil
}

// handle checks a message's order and acknowledges it.
func (w *worker) handle(msg jetstream.Msg) {
	m, err := w.run.readMark(msg.Headers(), msg.Data())
	if err == nil && (m.repo >= len(w.lastNumber) || m.number != w.lastNumber[m.repo]+1) {
		err = fmt.Errorf("repository %d: number %d came out of order", m.repo, m.number)
	}
	if err == nil && w.run.Compress {
		w.unpacked, err = s2.Decode(w.unpacked[:cap(w.unpacked)], msg.Data())
	}
	if err == nil {
		w.lastNumber[m.repo] = m.number
		w.meter.record(m.sent)
		if w.handled++; w.handled%w.ackEvery == 0 {
			err = msg.Ack()
		}
	}
	if err != nil {
		w.firstErr.CompareAndSwap(nil, &err)
		return
	}
	w.run.settled.Add(1)
}

// finish waits until all packets are handled, and the server has the acknowledgements.
func (w *worker) finish(ctx context.Context) error {
	for w.firstErr.Load() == nil {
		info, err := w.consumer.Info(ctx)
		if err != nil {
			return fmt.Errorf("wait for workers: %w", err)
		}
		if info.NumPending == 0 && info.NumAckPending < w.ackEvery && w.run.settled.Load() >= w.run.acked.Load() {
			return nil
		}
		w.run.clock.wait(ctx, w.run.clock.now()+20*time.Millisecond)
	}
	return nil // stop returns the error
}

// stop ends the worker, and waits for it.
func (w *worker) stop() error {
	if w.consume == nil {
		return nil
	}
	w.consume.Stop()
	<-w.consume.Closed()
	if err := w.firstErr.Load(); err != nil {
		return fmt.Errorf("work: %w", *err)
	}
	return nil
}

func (r *testRun) deliveries() *meter {
	all := newMeter(&r.clock)
	for _, w := range r.workers {
		all.add(w.meter)
	}
	return all
}
