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

// heldList is a list of lanes, linked through themselves.
type heldList struct {
	head, tail *heldLane
	n          int
}

func (q *heldList) push(l *heldLane) {
	l.next, l.runnable = nil, true
	if q.tail == nil {
		q.head = l
	} else {
		q.tail.next = l
	}
	q.tail = l
	q.n++
}

func (q *heldList) pop() *heldLane {
	l := q.head
	q.head, l.next, l.runnable = l.next, nil, false
	if q.head == nil {
		q.tail = nil
	}
	q.n--
	return l
}

// enable has a handler run for a lane that has something and runs nothing.
func (w *worker) enable(l *heldLane) {
	if l.runnable || l.waiting() == 0 || !w.mayBegin() {
		return
	}
	w.runnable.push(l)
	if w.threads-w.running < w.runnable.n && w.threads < w.cfg.concurrency {
		w.spawn()
		return
	}
	w.wanted.Signal()
}

// enableOthers does so for lanes that came when enough had begun for WithMaxPackets, and
// now has not.
func (w *worker) enableOthers(l *heldLane) {
	if w.cfg.maxPackets == 0 {
		return
	}
	for _, other := range w.book.lanes {
		if other != l {
			w.enable(other)
		}
	}
}

func (w *worker) spawn() {
	w.threads++
	w.handlers.Go(w.thread)
}

// thread runs handlers, of one lane at a time.
func (w *worker) thread() {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer func() {
		w.threads--
		if w.runnable.n > 0 && !w.stopped { // the handler ended the goroutine
			w.spawn()
		}
	}()
	for {
		for (w.runnable.n == 0 || w.barred) && !w.stopped {
			w.wanted.Wait()
		}
		if w.stopped {
			return
		}
		l := w.runnable.pop()
		l.waits = 0
		w.lane(l)
		w.enable(l)
		w.book.drop(l)
	}
}

// laneTurn is how many packets of one lane run before another lane has its turn.
const laneTurn = 32

// lane runs the handlers of one lane's packets, under mu but for the handlers.
func (w *worker) lane(l *heldLane) {
	for range laneTurn {
		n := l.waiting()
		if n == 0 || !w.mayBegin() || !w.cleared(l) {
			return
		}
		if !w.cfg.batches {
			n = 1
		} else if w.cfg.maxPackets > 0 {
			n = min(n, w.cfg.maxPackets-w.begun)
		}
		var c call
		if n = w.admit(&c, n); n == 0 {
			return
		}
		c.batch = l.take(n)
		if c.suspect = c.batch[0].Suspect; c.suspect {
			w.ahead.suspects++
		}
		if l.ctx == nil {
			l.ctx, l.cancel = context.WithCancelCause(w.base)
		}
		w.begun += n
		w.running++
		if w.ahead.lean {
			w.wake() // the credit is more by what is behind the packet
		}
		if (w.gated() || w.ahead.suspect) && w.runnable.n > 0 {
			w.wanted.Signal() // unbar wakes one; so does this one the next
		}
		w.handle(l.ctx, l, &c)
	}
}

// mayBegin asks ctx itself: the drain that its end sets off comes a moment later.
func (w *worker) mayBegin() bool {
	return !w.draining && w.ctx.Err() == nil && (w.cfg.maxPackets == 0 || w.begun < w.cfg.maxPackets)
}

// handle calls the handler without mu, and records what came of it. It does so
// too when the handler ends its goroutine, as runtime.Goexit does.
func (w *worker) handle(ctx context.Context, l *heldLane, c *call) {
	w.mu.Unlock()
	err := errGoexit
	defer func() {
		w.judge(ctx, c, err) // if nobody did: the handler ended its goroutine
		var one [1]settlement
		list := w.conclude(ctx, one[:0], c, err)
		n, good := len(list), err == nil && list[len(list)-1].outcome == outcomeDone
		w.mu.Lock()
		if n > 0 && list[n-1].outcome != outcomeDone && l.stale(c.batch[n-1]) { // it will not be sent
			e := list[n-1].event
			list[n-1].event = nil
			w.mu.Unlock()
			w.report(e.answered(false, ErrLeaseLost))
			w.mu.Lock()
		}
		w.running--
		w.ended += n
		w.pending += w.book.finish(l, list...)
		if left := len(c.batch) - n; left > 0 {
			w.begun -= left
			w.enableOthers(l)
		}
		if w.adaptive != nil && c.barred == nil && w.adaptive.ended(c.begin, w.now(), !good && !IsDead(err) && ctx.Err() == nil) {
			w.wake() // with another credit
		}
		w.unbar()
		if w.cfg.maxPackets > 0 && w.ended >= w.cfg.maxPackets {
			w.startDrain()
		}
		w.active = w.now()
		w.ahead.took(w.active-c.begin, n, c.suspect)
		grown := good && w.ramp.success(w.cfg.credit)
		if grown || w.frames < maxAhead || w.pending >= minFrame || w.draining {
			w.wake()
		}
	}()
	c.done, err = w.call(ctx, c)
}

var errGoexit = errors.New("handler ended its goroutine")

// call runs the handler, up to the first packet whose content is damaged. Its results
// are a BatchHandler's.
func (w *worker) call(ctx context.Context, c *call) (done int, err error) {
	batch := c.batch
	for i, d := range batch {
		if d.hasCRC && crc32.Checksum(d.Content, castagnoli) != d.crc {
			if i == 0 {
				w.judge(ctx, c, errUntried)
				return 0, fmt.Errorf("packet %d of %s: %w", d.Sequence, d.RepoID, ErrContentCorrupt)
			}
			batch = batch[:i]
			break
		}
		if f := w.c.cfg.observer.OnDelivery; f != nil {
			f(d, time.Now())
		}
	}
	return w.guarded(ctx, c, batch)
}

// settlements appends to dst those of a batch of which done packets were done, and of
// the next one if it was not, as err says.
func settlements(dst []settlement, batch []*Delivery, done int, err error) []settlement {
	for _, d := range batch[:done] {
		s := settle(d, nil)
		if dst = append(dst, s); s.outcome != outcomeDone {
			return dst
		}
	}
	if err != nil {
		dst = append(dst, settle(batch[done], err))
	}
	return dst
}

// settle makes a settlement of what a handler returned.
func settle(d *Delivery, err error) settlement {
	if err == nil {
		err = checkResult(d)
	}
	switch {
	case err == nil:
		return settlement{outcome: outcomeDone, result: d.result}
	case IsDead(err):
		return settlement{outcome: outcomeDead, message: message(err)}
	}
	return settlement{outcome: outcomeRetry, message: message(err), after: retryAfter(err), uncharged: isUncharged(err)}
}

// checkResult rejects a packet whose result is too large. Another attempt would repeat the work and fail again.
func checkResult(d *Delivery) error {
	if len(d.result) <= maxResult {
		return nil
	}
	return Dead(fmt.Errorf("%w: %d bytes, at most %d: store it elsewhere, and set a reference as the result", ErrResultTooLarge, len(d.result), maxResult))
}

// message makes an error's text fit for a settlement.
func message(err error) string {
	return cut(strings.ToValidUTF8(err.Error(), "\uFFFD"), maxError)
}

// cut cuts a text to n bytes, between two characters.
func cut(s string, n int) string {
	if len(s) <= n {
		return s
	}
	for n > 0 && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}
