package client

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"strings"
	"time"
	"unicode/utf8"
)

// runQueue is a list of lanes, linked through themselves.
type runQueue struct {
	head, tail *leasedLane
	n          int
}

func (q *runQueue) push(l *leasedLane) {
	l.next, l.runnable = nil, true
	if q.tail == nil {
		q.head = l
	} else {
		q.tail.next = l
	}
	q.tail = l
	q.n++
}

func (q *runQueue) pop() *leasedLane {
	l := q.head
	q.head, l.next, l.runnable = l.next, nil, false
	if q.head == nil {
		q.tail = nil
	}
	q.n--
	return l
}

// schedule has a handler run for a lane that has something and runs nothing.
func (w *worker) schedule(l *leasedLane) {
	if l.runnable || l.available() == 0 || !w.mayStart() {
		return
	}
	w.runnable.push(l)
	if w.goroutines-w.running < w.runnable.n && w.goroutines < w.cfg.concurrency {
		w.startHandlerLoop()
		return
	}
	w.handlerCond.Signal()
}

// scheduleOthers does so for lanes that came when enough had begun for WithMaxPackets, and
// now has not.
func (w *worker) scheduleOthers(l *leasedLane) {
	if w.cfg.maxPackets == 0 {
		return
	}
	for _, other := range w.ledger.lanes {
		if other != l {
			w.schedule(other)
		}
	}
}

func (w *worker) startHandlerLoop() {
	w.goroutines++
	w.handlers.Go(w.handlerLoop)
}

// handlerLoop runs handlers, of one lane at a time.
func (w *worker) handlerLoop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer func() {
		w.goroutines--
		if w.runnable.n > 0 && !w.stopped { // the handler ended the goroutine
			w.startHandlerLoop()
		}
	}()
	for {
		for (w.runnable.n == 0 || w.handlersBlocked) && !w.stopped {
			w.handlerCond.Wait()
		}
		if w.stopped {
			return
		}
		l := w.runnable.pop()
		l.waitingSince = 0
		w.runLane(l)
		w.schedule(l)
		w.ledger.dropIfUnused(l)
	}
}

// maxCallsPerTurn is how many packets of one lane run before another lane has its turn.
const maxCallsPerTurn = 32

// runLane runs the handlers of one runLane's packets, under mu but for the handlers.
func (w *worker) runLane(l *leasedLane) {
	for range maxCallsPerTurn {
		n := l.available()
		if n == 0 || !w.mayStart() || !w.passesIsolation(l) {
			return
		}
		if !w.cfg.batches {
			n = 1
		} else if w.cfg.maxPackets > 0 {
			n = min(n, w.cfg.maxPackets-w.packetsStarted)
		}
		var c handlerCall
		if n = w.admit(&c, n); n == 0 {
			return
		}
		c.batch = l.take(n)
		if c.suspect = c.batch[0].Suspect; c.suspect {
			w.readAhead.runningSuspects++
		}
		if l.ctx == nil {
			l.ctx, l.cancel = context.WithCancelCause(w.handlerCtx)
		}
		w.packetsStarted += n
		w.running++
		if w.readAhead.creditLimited {
			w.wakeSender() // the credit is more by what is behind the packet
		}
		if (w.hasAdmissionLimits() || w.readAhead.holdsSuspect) && w.runnable.n > 0 {
			w.handlerCond.Signal() // unbar wakes one; so does this one the next
		}
		w.runHandler(l.ctx, l, &c)
	}
}

// mayStart asks ctx itself: the drain that its end sets off comes a moment later.
func (w *worker) mayStart() bool {
	return !w.draining && w.ctx.Err() == nil && (w.cfg.maxPackets == 0 || w.packetsStarted < w.cfg.maxPackets)
}

// runHandler calls the handler without mu, and records what came of it. It does so
// too when the handler ends its goroutine, as runtime.Goexit does.
func (w *worker) runHandler(ctx context.Context, l *leasedLane, c *handlerCall) {
	w.mu.Unlock()
	err := errGoexit
	defer func() {
		w.recordHandlerResult(ctx, c, err) // if nobody did: the handler ended its goroutine
		var one [1]settlement
		list := w.settleCall(ctx, one[:0], c, err)
		n, good := len(list), err == nil && list[len(list)-1].outcome == outcomeDone
		w.mu.Lock()
		if n > 0 && list[n-1].outcome != outcomeDone && l.isStale(c.batch[n-1]) { // it will not be sent
			e := list[n-1].event
			list[n-1].event = nil
			w.mu.Unlock()
			w.report(e.withAnswer(false, ErrLeaseLost))
			w.mu.Lock()
		}
		w.running--
		w.packetsEnded += n
		w.unsentSettlements += w.ledger.finish(l, list...)
		if left := len(c.batch) - n; left > 0 {
			w.packetsStarted -= left
			w.scheduleOthers(l)
		}
		if w.adaptive != nil && c.breakerErr == nil && w.adaptive.record(c.startedAt, w.now(), !good && !IsDead(err) && ctx.Err() == nil) {
			w.wakeSender() // with another credit
		}
		w.unblockHandlers()
		if w.cfg.maxPackets > 0 && w.packetsEnded >= w.cfg.maxPackets {
			w.startDrain()
		}
		w.lastActive = w.now()
		w.readAhead.record(w.lastActive-c.startedAt, n, c.suspect)
		grown := good && w.slowStart.recordSuccess(w.cfg.credit)
		if grown || w.unansweredFrames < maxUnansweredFrames || w.unsentSettlements >= smallFramePackets || w.draining {
			w.wakeSender()
		}
	}()
	c.done, err = w.verifyAndCall(ctx, c)
}

var errGoexit = errors.New("handler ended its goroutine")

// verifyAndCall runs the handler, up to the first packet whose content is damaged. Its results
// are a BatchHandler's.
func (w *worker) verifyAndCall(ctx context.Context, c *handlerCall) (done int, err error) {
	batch := c.batch
	for i, d := range batch {
		if d.hasCRC && crc32.Checksum(d.Content, castagnoli) != d.crc {
			if i == 0 {
				w.recordHandlerResult(ctx, c, errNotTried)
				return 0, fmt.Errorf("packet %d of %s: %w", d.Sequence, d.RepoID, ErrContentCorrupt)
			}
			batch = batch[:i]
			break
		}
		if f := w.c.cfg.observer.OnDelivery; f != nil {
			f(d, time.Now())
		}
	}
	return w.callWithFallback(ctx, c, batch)
}

// appendBatchSettlements appends to dst those of a batch of which done packets were done, and of
// the next one if it was not, as err says.
func appendBatchSettlements(dst []settlement, batch []*Delivery, done int, err error) []settlement {
	for _, d := range batch[:done] {
		s := newSettlement(d, nil)
		if dst = append(dst, s); s.outcome != outcomeDone {
			return dst
		}
	}
	if err != nil {
		dst = append(dst, newSettlement(batch[done], err))
	}
	return dst
}

// newSettlement makes a settlement of what a handler returned.
func newSettlement(d *Delivery, err error) settlement {
	if err == nil {
		err = checkResult(d)
	}
	switch {
	case err == nil:
		return settlement{outcome: outcomeDone, result: d.result}
	case IsDead(err):
		return settlement{outcome: outcomeDead, message: errorText(err)}
	}
	return settlement{outcome: outcomeRetry, message: errorText(err), retryAfter: retryDelayOf(err), uncharged: isUncharged(err)}
}

// checkResult rejects a packet whose result is too large. Another attempt would repeat the work and fail again.
func checkResult(d *Delivery) error {
	if len(d.result) <= maxResult {
		return nil
	}
	return Dead(fmt.Errorf("%w: %d bytes, at most %d: store it elsewhere, and set a reference as the result", ErrResultTooLarge, len(d.result), maxResult))
}

// errorText makes an error's text fit for a settlement.
func errorText(err error) string {
	return truncateUTF8(strings.ToValidUTF8(err.Error(), "\uFFFD"), maxError)
}

// truncateUTF8 cuts a text to n bytes, between two characters.
func truncateUTF8(s string, n int) string {
	if len(s) <= n {
		return s
	}
	for n > 0 && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}
