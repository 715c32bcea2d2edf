package client

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/waystation/waystation/client/internal/order"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// epochSource holds the newest epoch of a stable producer name. A random name needs
// none from the cluster: nobody else has it, so each lane counts its own on.
type epochSource struct {
	newest atomic.Uint64

	mu       sync.Mutex
	fetching bool
	fetchers sync.WaitGroup
	stopped  bool
}

// epochWaiter is a lane that waits for an epoch, and the step that asked for it.
type epochWaiter struct {
	lane *publishLane
	step order.Step
}

// openProducer asks the cluster for the next epoch of the client's name.
func (c *Client) openProducer(ctx context.Context) error {
	return c.invoke(ctx, func(ctx context.Context, s waystationv1.WaystationClient) error {
		resp, err := s.OpenProducer(ctx, &waystationv1.OpenProducerRequest{Producer: c.producer})
		if err != nil {
			return err
		}
		c.epochs.newest.Store(resp.GetEpoch())
		return nil
	})
}

func fencedError(producer string) error {
	return &Error{
		Code: CodeFenced, Field: "position.producer",
		Message: fmt.Sprintf("another process opened the producer name %q: only one may send under it", producer),
	}
}

// nextEpoch gives a lane an epoch above its own, or sees to it that it gets one,
// and says whether it has it.
func (p *publisher) nextEpoch(l *publishLane, st order.Step) bool {
	if p.c.cfg.producer == "" {
		if st.Failures > 3 {
			// Epochs that change nothing: a server that never accepts the first
			// number must not be asked as fast as it answers.
			l.needsEpoch = true
			p.delay(l, p.c.cfg.retry.delay(st.Failures, millis(st.DelayMs)))
			return false
		}
		l.SetEpoch(l.Epoch() + 1)
		return true
	}
	underway := p.c.epochs.isFetching() // before newest is read: the epoch may arrive in between
	if newest := p.c.epochs.newest.Load(); newest > l.Epoch() {
		l.SetEpoch(newest)
		return true
	}
	// What fences may be an epoch that this very client is asking for.
	if st.Fenced && !underway {
		l.Stop()
		return false
	}
	p.epochWaiters = append(p.epochWaiters, epochWaiter{l, st})
	p.c.fetchEpoch()
	return false
}

// fetchEpoch has the next epoch of a stable name fetched, once at a time.
func (c *Client) fetchEpoch() {
	e := &c.epochs
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.fetching || e.stopped {
		return
	}
	e.fetching = true
	e.fetchers.Go(func() {
		for try := 1; c.openProducer(c.ctx) != nil; try++ {
			if sleep(c.ctx, c.cfg.retry.delay(try, 0)) != nil {
				return
			}
		}
		e.mu.Lock()
		e.fetching = false
		e.mu.Unlock()
		for _, p := range c.publishers {
			p.onEpoch()
		}
	})
}

// isFetching says that an epoch was asked for and is not known yet.
func (e *epochSource) isFetching() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.fetching
}

// stop ends the asking; the client's context has ended before.
func (e *epochSource) stop() {
	e.mu.Lock()
	e.stopped = true
	e.mu.Unlock()
	e.fetchers.Wait()
}

// onEpoch lets the lanes go on that wait for an epoch. A lane may already have used the new epoch, which is visible
// before this call: it then asks for another one.
func (p *publisher) onEpoch() {
	p.mu.Lock()
	waiting := p.epochWaiters
	p.epochWaiters = nil
	var done []completion
	for _, w := range waiting {
		p.nextEpoch(w.lane, w.step)
		done = p.advance(w.lane, done)
	}
	p.requestSendAll()
	p.mu.Unlock()
	p.complete(done)
}
