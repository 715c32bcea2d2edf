package client

import (
	"errors"
	"time"
)

// WorkOutcome is the outcome of one attempt at a packet.
type WorkOutcome string

// The values of [WorkOutcome].
const (
	// WorkDone means that the cluster has recorded the packet as done.
	WorkDone WorkOutcome = "done"
	// WorkRetry means that the attempt failed, and the packet is delivered again after a back-off.
	WorkRetry WorkOutcome = "retry"
	// WorkDead means that the packet is now a dead letter, because the handler returned [Dead] or
	// the last attempt failed.
	WorkDead WorkOutcome = "dead"
	// WorkInterrupted means that the handler was interrupted because Work is ending. The packet
	// returns to the cluster.
	WorkInterrupted WorkOutcome = "interrupted"
	// WorkUnsettled means that the lease was lost, or that the cluster refused the settlement or did
	// not answer it before Work ended. The packet may be delivered again.
	WorkUnsettled WorkOutcome = "unsettled"
)

// WorkEvent describes one attempt at a packet, for Observer.OnWorked.
type WorkEvent struct {
	// Group and Worker are the names that [Client.Workers] lists.
	Group, Worker string
	// Delivery is the packet of this attempt. Hooks must not change it.
	Delivery *Delivery
	Outcome  WorkOutcome
	// Err is the handler's error, panic or timeout ([ErrPacketTimeout]). With WorkDone it is nil,
	// unless the fallback handled the packet.
	Err error
	// SettleErr is the cause of WorkUnsettled.
	SettleErr error
	// Start and Duration time the handler call, including the fallback. All packets of a batch have
	// the same values.
	Start    time.Time
	Duration time.Duration
}

var errUnanswered = errors.New("the relay did not answer the settlement before Work ended")

// attachEvents logs the failures of a call and attaches a WorkEvent to its settlements. It does
// nothing if the call succeeded and OnWorked is not set.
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
			attrs := e.logAttrs()
			if e.Outcome == WorkDone {
				attrs = append(attrs, "fallback_used", true)
			}
			w.c.cfg.logger.Warn("handler failed", attrs...)
		}
	}
}

func (w *worker) newWorkEvent(c *handlerCall, d *Delivery, took time.Duration) *WorkEvent {
	return &WorkEvent{Group: w.cfg.group, Worker: w.cfg.listedName(), Delivery: d, Outcome: WorkDone, Start: w.startedAt.Add(c.startedAt), Duration: took}
}

func (e *WorkEvent) logAttrs() []any {
	d := e.Delivery
	attrs := []any{"group", e.Group, "worker", e.Worker, "repo", d.RepoID, "sequence", d.Sequence, "packet_id", d.PacketID, "attempt", d.Attempt}
	if d.Traceparent != "" {
		attrs = append(attrs, "traceparent", d.Traceparent)
	}
	return append(attrs, "duration", e.Duration, "error", e.Err)
}

// withAnswer completes e with the cluster's answer to its settlement, and returns e.
func (e *WorkEvent) withAnswer(dead bool, err error) *WorkEvent {
	switch {
	case err != nil:
		e.Outcome, e.SettleErr = WorkUnsettled, err
	case dead:
		e.Outcome = WorkDead
	}
	return e
}

// report passes a complete event to the log and the observer. The caller must not hold w.mu.
func (w *worker) report(e *WorkEvent) {
	if e.Outcome == WorkDead {
		w.c.cfg.logger.Error("packet became a dead letter", e.logAttrs()...)
	}
	if f := w.c.cfg.observer.OnWorked; f != nil {
		f(*e)
	}
}

// reportUnanswered reports the settlements that were never answered. It is called after the stream
// and all handlers have ended.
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
