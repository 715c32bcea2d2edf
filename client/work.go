package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Work calls h for the packets of group, which is created if it does not exist (but see WithExistingGroup),
// until ctx ends. It then drains: no handler begins any more, those that run are
// waited for, and their settlements are answered; what was delivered and not
// begun goes back to the relay. After that, and at the end that WithMaxPackets or
// WithExitWhenEmpty ask for, Work returns nil.
//
// Each Work call has one stream, on one of the client's connections; calls are
// spread over them. A lost stream is opened again while handlers run on; Work
// returns an error only if the relay refuses the worker for good, if the client
// is closed (ErrClosed), or if settlements had no answer at the end of a drain. If ctx ends after
// failed tries and no node has ever answered, as with a wrong address, the error wraps both ctx's and the last failure.
func (c *Client) Work(ctx context.Context, group string, h Handler, opts ...WorkOption) error {
	return c.work(ctx, group, asBatchHandler(h), opts)
}

func (c *Client) work(ctx context.Context, group string, h BatchHandler, opts []WorkOption) error {
	cfg := defaultWorkConfig(group)
	for _, o := range opts {
		o(&cfg)
	}
	if err := cfg.validate(); err != nil {
		return fmt.Errorf("work %s: %w", group, err)
	}
	cfg.applyDefaults()
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return ErrClosed
	}
	c.workers.Add(1)
	c.mu.Unlock()
	defer c.workers.Done()
	if h == nil {
		return fmt.Errorf("work %s: the handler is nil", group)
	}
	cfg.warnOfUnits(c.cfg.logger)
	w := newWorker(ctx, c, cfg, h)
	err := w.warmUp(ctx)
	if err == nil {
		err = w.run(ctx)
	}
	if err != nil {
		return fmt.Errorf("work %s: %w", group, err)
	}
	return nil
}

// worker is one Work call. One goroutine sends, one receives while there is a
// stream, and up to concurrency goroutines run handlers; what they share is
// under mu.
type worker struct {
	c              *Client
	cfg            workConfig
	handler        BatchHandler
	conns          *connSet
	ctx            context.Context // Work's own: begin no handler after its end
	handlerCtx     context.Context // of all handlers
	cancelHandlers context.CancelCauseFunc
	startedAt      time.Time // of the book's clock

	mu              sync.Mutex
	ledger          *leaseLedger
	clock           relayClock
	runnable        runQueue
	handlerCond     *sync.Cond // a lane is runnable, or handlers must end
	handlers        sync.WaitGroup
	goroutines      int // goroutines for handlers
	running         int // of them in a handler
	packetsStarted  int // packets given to handlers, over all
	packetsEnded    int
	handlersBlocked bool             // no handler may begin until unbar
	breaker         *breaker         // nil: none
	rateLimiter     *rateLimiter     // nil: none
	adaptive        *adaptiveLimiter // nil: concurrency is what it is
	releasing       bool             // the relay takes back what is held
	draining        bool
	stopped         bool
	drainTimer      *time.Timer   // of the drain
	drainIdleSince  time.Duration // when the drain had only answers to wait for; 0: not yet
	ready           bool
	everServed      bool // a node has answered, on any stream
	slowStart       slowStart
	lastActive      time.Duration // when there was last something to do

	nextScan          time.Duration // when to look at the leases again
	expiryTimer       *time.Timer   // calls expire when a lease may have ended
	expiryTimerAt     time.Duration // when that is; 0: it is not set
	readAhead         readAhead
	unsentSettlements int           // settlements to be sent
	unansweredFrames  int           // messages with settlements since the last answer
	coalescingSince   time.Duration // since when settlements are held back; 0: not
	senderIdle        bool          // the sender sleeps
	lastSent          time.Duration // when something was sent last
	spareDirty        []*leasedLane // memory for the book's list
	wakeup            chan struct{}
}

func newWorker(ctx context.Context, c *Client, cfg workConfig, h BatchHandler) *worker {
	w := &worker{
		c: c, cfg: cfg, handler: h, ctx: ctx, ledger: newLeaseLedger(), startedAt: time.Now(),
		conns: c.connSets[int(c.nextConnSet.Add(1))%len(c.connSets)], wakeup: make(chan struct{}, 1),
	}
	w.handlerCond = sync.NewCond(&w.mu)
	w.expiryTimer = time.AfterFunc(time.Hour, w.expireLeases)
	w.expiryTimer.Stop()
	if cfg.slowStart {
		w.slowStart.credit = 1
	}
	if cfg.breaker != nil {
		w.breaker = newBreaker(*cfg.breaker, cfg.fallback != nil, w.onBreakerChange)
	}
	if cfg.rateLimit != nil {
		w.rateLimiter = newRateLimiter(cfg.rateLimit, w.onTokensReady)
	}
	if cfg.adaptive {
		w.adaptive = newAdaptiveLimiter(cfg.minConcurrency, cfg.concurrency)
	}
	w.handlerCtx, w.cancelHandlers = context.WithCancelCause(context.WithoutCancel(ctx))
	return w
}

func (w *worker) now() time.Duration { return time.Since(w.startedAt) }

// errDrained ends a session when nothing is left to do.
var errDrained = errors.New("drained")

// run holds sessions one after the other until the work is over.
func (w *worker) run(ctx context.Context) error {
	defer w.cancelHandlers(nil)
	defer context.AfterFunc(ctx, w.drain)()
	defer context.AfterFunc(w.c.ctx, func() { w.cancelHandlers(ErrClosed) })()
	var err, last error
	var outage outageLog
	for failures := 1; ; failures++ {
		if !w.waitWhilePaused() {
			_, err = w.shouldExit(false, nil)
			break
		}
		var ready bool
		ready, err = w.runStream()
		if ready {
			failures = 1
		}
		if done, exitErr := w.shouldExit(ready, err); done {
			if ErrorCode(exitErr) == CodeNotFound {
				w.cancelHandlers(ErrLeaseLost) // the leases went with the group
			}
			err = exitErr
			break
		}
		if errors.Is(err, errBreakerDrained) || errors.Is(err, errDrainCanceled) {
			continue
		}
		last = err
		w.c.cfg.logger.Log(ctx, outage.level(failures), "work stream ended", "group", w.cfg.group, "worker", w.cfg.id, "error", err, "failures", failures)
		w.waitToReconnect(w.c.cfg.retry.reconnectDelay(failures, err))
	}
	w.stop()
	w.reportUnanswered()
	if err == nil {
		return w.neverServedError(last)
	}
	return err
}

// shouldExit says whether a session's end is the end of the work.
func (w *worker) shouldExit(ready bool, err error) (done bool, _ error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.drained():
		return true, nil
	case errors.Is(err, errDrained), w.settleTimedOut():
		return true, fmt.Errorf("drain: %d settlements without an answer", w.ledger.unanswered)
	case w.c.ctx.Err() != nil:
		return true, ErrClosed
	case isFatal(err), ErrorCode(err) == CodeNotFound, // its group was deleted
		!ready && ErrorCode(err) == CodeInvalidArgument:
		return true, err
	}
	return false, nil
}

// settleTimeout bounds how long a drain waits for the answers to settlements
// once the last handler has ended.
const settleTimeout = 5 * time.Second

// settleTimedOut says whether it has.
func (w *worker) settleTimedOut() bool {
	if !w.draining || w.running > 0 {
		return false
	}
	if w.drainIdleSince == 0 {
		w.drainIdleSince = w.now()
	}
	return w.now()-w.drainIdleSince > settleTimeout
}

// drained: drained, and nothing is left to be told to the relay.
func (w *worker) drained() bool { return w.draining && w.running == 0 && w.ledger.unanswered == 0 }

// waitToReconnect waits between two sessions, for less long when there is nothing to come
// back for.
func (w *worker) waitToReconnect(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	for {
		w.mu.Lock()
		drained := w.drained() || w.settleTimedOut()
		w.ledger.expire(w.now())
		w.senderIdle = true
		w.mu.Unlock()
		if drained {
			return
		}
		select {
		case <-w.wakeup:
		case <-timer.C:
			return
		case <-w.c.ctx.Done():
			return
		}
	}
}

// armExpiryTimer has expire called when the first lease may have ended. The session also looks at the leases, but a stream
// or a dial may block it for longer than a lease. The caller holds w.mu.
func (w *worker) armExpiryTimer(now time.Duration) {
	if ends := w.ledger.earliestExpiry; ends != 0 && (w.expiryTimerAt == 0 || ends < w.expiryTimerAt) {
		w.expiryTimerAt = ends
		w.expiryTimer.Reset(ends - now)
	}
}

// expireLeases ends the leases whose time is over, and their handlers' contexts.
func (w *worker) expireLeases() {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.now()
	w.expiryTimerAt = 0
	w.ledger.expire(now)
	w.armExpiryTimer(now)
}

// drain ends the beginning of handlers. It may be called more than once.
func (w *worker) drain() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.startDrain()
}

func (w *worker) startDrain() {
	if w.draining {
		return
	}
	w.draining = true
	w.drainTimer = time.AfterFunc(w.cfg.drainTimeout, func() { w.cancelHandlers(ErrDrainTimeout) })
	w.wakeSender()
}

// stop waits for all handlers.
func (w *worker) stop() {
	w.mu.Lock()
	w.draining, w.stopped = true, true
	if w.drainTimer != nil {
		defer w.drainTimer.Stop() // not before the handlers ended
	}
	if w.rateLimiter != nil {
		w.rateLimiter.timer.Stop()
	}
	w.handlerCond.Broadcast()
	w.mu.Unlock()
	defer w.expiryTimer.Stop()
	w.handlers.Wait()
}

func (w *worker) wakeSender() {
	if w.senderIdle {
		w.senderIdle = false
		select {
		case w.wakeup <- struct{}{}:
		default:
		}
	}
}
