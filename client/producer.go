package client

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/waystation/waystation/client/internal/order"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// epochSource holds the newest epoch of a stable producer name, and fetches new ones from the
// cluster. A random name does not use it: no other process has that name, so each lane increments
// its own epoch.
type epochSource struct {
	newest atomic.Uint64
	// last ends the range from newest in which each lane increments its own epoch. It is 0 if the cluster reserves none.
	// It is stored after newest and loaded before it, so that it is never paired with an older range.
	last atomic.Uint64

	mu       sync.Mutex
	fetching bool
	fetchers sync.WaitGroup
	stopped  bool
}

// epochWaiter is a lane that waits for a new epoch, and the step that requested it.
type epochWaiter struct {
	lane *publishLane
	step order.Step
}

// openProducer gets the next epoch of the client's producer name from the cluster.
func (c *Client) openProducer(ctx context.Context) error {
	request := &waystationv1.OpenProducerRequest{Producer: c.producer}
	resp, err := unary(ctx, c, waystationv1.WaystationClient.OpenProducer, request)
	if resp.GetLastEpoch() == 1 { // an older process may have this epoch from an earlier cluster or namespace
		resp, err = unary(ctx, c, waystationv1.WaystationClient.OpenProducer, request)
	}
	if err == nil {
		c.epochs.newest.Store(resp.GetEpoch())
		c.epochs.last.Store(resp.GetLastEpoch())
	}
	return err
}

func fencedError(producer string) error {
	return &Error{
		Code: CodeFenced, Field: "position.producer",
		Message: fmt.Sprintf("another process opened the producer name %q: give each process its own name", producer),
	}
}

// nextEpoch moves l to a higher epoch, and reports whether it could do so at once. Otherwise l
// waits for a delay or for the cluster, or is stopped because it was fenced.
func (p *publisher) nextEpoch(l *publishLane, st order.Step) bool {
	if p.c.cfg.producer == "" || !st.Fenced && p.c.epochs.isReserved(l.Epoch()+1) {
		if st.Failures > 3 {
			// New epochs are not helping. Back off, so that a node that always refuses the first
			// position is not retried in a tight loop.
			l.needsEpoch = true
			p.delay(l, p.c.cfg.retry.delay(st.Failures, millis(st.DelayMs)))
			return false
		}
		l.SetEpoch(l.Epoch() + 1)
		return true
	}
	underway := p.c.epochs.isFetching() // read before newest, because the epoch may arrive in between
	if newest := p.c.epochs.newest.Load(); newest > l.Epoch() {
		l.SetEpoch(newest)
		return true
	}
	// If a fetch is underway, the fencing epoch may be this client's own.
	if st.Fenced && !underway {
		l.Stop()
		return false
	}
	p.epochWaiters = append(p.epochWaiters, epochWaiter{l, st})
	p.c.fetchEpoch()
	return false
}

// isReserved reports whether the cluster has reserved an epoch for this client.
func (e *epochSource) isReserved(epoch uint64) bool {
	return epoch <= e.last.Load() && epoch >= e.newest.Load()
}

// fetchEpoch starts fetching the next epoch, unless a fetch is already running.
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

// isFetching reports whether an epoch was requested and has not arrived yet.
func (e *epochSource) isFetching() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.fetching
}

// stop prevents new fetches and waits for the running one. The client's context must have ended.
func (e *epochSource) stop() {
	e.mu.Lock()
	e.stopped = true
	e.mu.Unlock()
	e.fetchers.Wait()
}

// onEpoch resumes the lanes that wait for an epoch. The new epoch is visible before this call, so a
// lane may have used it already. That lane requests another one.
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
