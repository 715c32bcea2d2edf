package client

import (
	"context"
	"errors"
	"time"
)

// WorkOutcome is how one attempt at a packet ended.
type WorkOutcome string

// The outcomes of an attempt.
const (
	// WorkDone: the relay stored that the packet is done.
	WorkDone WorkOutcome = "done"
	// WorkRetry: the attempt failed, and the packet is delivered again after a back-off.
	WorkRetry WorkOutcome = "retry"
	// WorkDead: the packet is now a dead letter, because the handler returned Dead or the last attempt failed.
	// Older nodes do not report the second case, which is then WorkRetry.
	WorkDead WorkOutcome = "dead"
	// WorkInterrupted: the handler was interrupted because Work is ending. The packet goes back to the relay.
	WorkInterrupted WorkOutcome = "interrupted"
	// WorkUnsettled: the lease was lost, or the relay refused the settlement or did not answer before Work ended.
	// The packet may be delivered again.
	WorkUnsettled WorkOutcome = "unsettled"
)

// WorkEvent describes one attempt at a packet, for Observer.OnWorked.
type WorkEvent struct {
	// Group and Worker are the names that Workers lists.
	Group, Worker string
	// Delivery has the packet's names, its attempt and its Traceparent. Hooks must not change it.
	Delivery *Delivery
	Outcome  WorkOutcome
	// Err is the handler's error, panic or timeout (ErrPacketTimeout). With WorkDone it is nil, unless the fallback
	// did the packet.
	Err error
	// SettleErr is the cause of WorkUnsettled.
	SettleErr error
	// Start and Duration are those of the handler's call, including the fallback. The packets of a batch share them.
	Start    time.Time
	Duration time.Duration
}

var errUnanswered = errors.New("the relay did not answer the settlement before Work ended")

// attachEvents logs the failures of a call, and attaches an event to each settlement that failed or is observed.
func (w *worker) attachEvents(c *handlerCall, list []settlement, err error) {
	observed := w.c.cfg.observer.OnWorked != nil
	last := len(list) - 1
	if last < 0 || !observed && list[last].outcome == outcomeDone && c.primaryErr == nil {
		return
	}
	took := w.now() - c.startedAt
	for i := range list {
		s, d := &list[i], c.batch[i]
		s.event = w.newWorkEvent(c, d, took)
		switch {
		case s.outcome == outcomeDone && i == last && err == nil:
			s.event.Err = c.primaryErr
		case s.outcome == outcomeDone:
		case i < c.done:
			s.event.Outcome, s.event.Err = WorkDead, checkResult(d)
		case s.outcome == outcomeDead:
			s.event.Outcome, s.event.Err = WorkDead, err
		default:
			s.event.Outcome, s.event.Err = WorkRetry, err
		}
		if e := s.event; e.Err != nil && !errors.Is(e.Err, errPanic) { // a panic is already logged
			w.c.cfg.logger.Warn("handler failed", append(e.logAttrs(), "fallback_used", e.Outcome == WorkDone)...)
		}
	}
}

func (w *worker) newWorkEvent(c *handlerCall, d *Delivery, took time.Duration) *WorkEvent {
	return &WorkEvent{Group: w.cfg.group, Worker: w.cfg.listedName(), Delivery: d, Outcome: WorkDone, Start: w.startedAt.Add(c.startedAt), Duration: took}
}

func (e *WorkEvent) logAttrs() []any {
	d := e.Delivery
	return []any{
		"group", e.Group, "worker", e.Worker, "repo", d.RepoID, "sequence", d.Sequence, "packet_id", d.PacketID,
		"attempt", d.Attempt, "traceparent", d.Traceparent, "duration", e.Duration, "error", e.Err,
	}
}

// withAnswer completes an event with the relay's answer to its settlement.
func (e *WorkEvent) withAnswer(dead bool, err error) *WorkEvent {
	switch {
	case err != nil:
		e.Outcome, e.SettleErr = WorkUnsettled, err
	case dead:
		e.Outcome = WorkDead
	}
	return e
}

// report passes a complete event to the log and the observer. The caller does not hold w.mu.
func (w *worker) report(e *WorkEvent) {
	if e.Outcome == WorkDead {
		w.c.cfg.logger.Error("packet became a dead letter", e.logAttrs()...)
	}
	if f := w.c.cfg.observer.OnWorked; f != nil {
		f(*e)
	}
}

// settleCall appends the settlements of a call that ended with err to dst. An interrupted packet gets none: it is given back.
func (w *worker) settleCall(ctx context.Context, dst []settlement, c *handlerCall, err error) []settlement {
	if w.interrupted(ctx, err) {
		e := w.newWorkEvent(c, c.batch[c.done], w.now()-c.startedAt)
		e.Outcome, e.Err = WorkInterrupted, err
		w.report(e)
		err = nil
	}
	dst = appendBatchSettlements(dst, c.batch, c.done, err)
	w.attachEvents(c, dst, err)
	return dst
}

// reportUnanswered reports the settlements that are still open. The stream and all handlers have ended.
func (w *worker) reportUnanswered() {
	var events []*WorkEvent
	w.mu.Lock()
	for _, l := range w.ledger.lanes {
		for i := range l.settlements {
			if e := l.settlements[i].event; e != nil {
				events = append(events, e)
			}
		}
	}
	w.mu.Unlock()
	for _, e := range events {
		w.report(e.withAnswer(false, errUnanswered))
	}
}
