package client

import (
	"context"
	"fmt"
	"time"

	"github.com/waystation/waystation/internal/excerpt"
	"github.com/waystation/waystation/internal/protocol/wire"
)

type settlementOutcome uint8

// The values match the protobuf enum Outcome.
const (
	outcomeDone    settlementOutcome = 1
	outcomeRetry   settlementOutcome = 2
	outcomeDead    settlementOutcome = 3
	outcomeRelease settlementOutcome = 4
)

type settlement struct {
	sequence, token uint64
	outcome         settlementOutcome
	message         string
	reply
	newState      []byte // with outcomeDone: the state to store; nil keeps it
	withFollowing bool   // with outcomeDone: it takes effect only together with the lease's next settlement

	retryAfter time.Duration // with outcomeRetry: the minimum delay
	uncharged  bool          // with outcomeRetry: the attempt does not count
	holdGroup  bool          // the whole group must be held; used only with outcomeRetry
	holdTenant bool          // likewise for the packet's tenant
	paid       bool          // with outcomeRetry: the attempt may have cost money
	started    bool          // the handler had started and was interrupted; used only with outcomeRelease
	unstarted  bool          // no work has begun on the packet; used only with outcomeRetry
	sent       bool
	sentAt     time.Duration
	event      *WorkEvent // reported when the answer arrives; may be nil
}

// settleCall appends the settlements of a finished handler call to dst. If the worker's shutdown interrupted a packet,
// the packet is given back without counting an attempt. The packet still counts against the group's limits.
func (w *worker) settleCall(ctx context.Context, dst []settlement, c *handlerCall, err error) []settlement {
	started := false
	if w.interrupted(ctx, err) {
		e := w.newWorkEvent(c, c.batch[c.done], w.now()-c.startedAt)
		e.Outcome, e.Err = WorkInterrupted, err
		w.report(e)
		started, err = !isUnstarted(err), nil
	}
	dst = appendBatchSettlements(dst, c.batch, c.done, err)
	if last := len(dst) - 1; c.holdTenantFor > 0 && last >= 0 && dst[last].outcome == outcomeRetry {
		dst[last].holdTenant, dst[last].retryAfter = true, min(max(dst[last].retryAfter, c.holdTenantFor), maxRetryAfter)
	}
	w.attachEvents(c, dst, err)
	if started && (len(dst) == 0 || dst[len(dst)-1].outcome == outcomeDone) {
		dst = append(dst, settlement{outcome: outcomeRelease, started: true, reply: reply{cost: c.batch[c.done].cost}})
	}
	return dst
}

// appendBatchSettlements appends the settlements of the first done packets and, if err is not nil,
// of the packet that failed.
func appendBatchSettlements(dst []settlement, batch []*Delivery, done int, err error) []settlement {
	for i, d := range batch[:done] {
		var refused error
		if i == done-1 || !d.Stateful() { // the last packet carries a shared state
			refused = d.checkState()
		}
		s := newSettlement(d, refused)
		if dst = append(dst, s); s.outcome != outcomeDone {
			return dst
		}
	}
	if err != nil {
		dst = append(dst, newSettlement(batch[done], err))
	}
	return dst
}

// newSettlement converts a handler's error to a settlement.
func newSettlement(d *Delivery, err error) settlement {
	if err == nil {
		err = checkResult(d)
	}
	switch {
	case err == nil:
		return settlement{outcome: outcomeDone, reply: d.reply}
	case IsDead(err):
		return settlement{outcome: outcomeDead, message: errorText(err), reply: reply{cost: d.cost}}
	}
	return settlement{
		outcome: outcomeRetry, message: errorText(err), reply: reply{cost: d.cost},
		retryAfter: retryDelayOf(err), uncharged: isUncharged(err), holdGroup: holdsGroup(err), holdTenant: holdsTenant(err), unstarted: isUnstarted(err),
		paid: isCostly(err),
	}
}

// continues reports whether s is unsent, and can be in one range with the preceding settlement.
func (s *settlement) continues(before *settlement) bool {
	return !s.sent && s.sequence == before.sequence+1 && s.token == before.token && s.isPlainDone() && before.isPlainDone()
}

func (s *settlement) isPlainDone() bool {
	return s.outcome == outcomeDone && len(s.result) == 0 && s.cost == nil && !s.hasEffects() && !s.withFollowing
}

func (s *settlement) hasEffects() bool {
	return len(s.next)+len(s.cancelledTimers) > 0 || s.newState != nil
}

// appendTo encodes s as an element of WorkRequest.settlements. A count above 1 makes it a range.
func (s *settlement) appendTo(b []byte, repo string, count int) []byte {
	f := wire.SettlementFields{
		RepoID: repo, Sequence: s.sequence, LeaseToken: s.token, Outcome: uint8(s.outcome), Error: s.message,
		Result: s.result, RetryAfterMs: uint32(s.retryAfter.Milliseconds()), Uncharged: s.uncharged, HoldGroup: s.holdGroup, Next: s.next,
		HasStarted: s.started || s.unstarted, Started: s.started, HoldTenant: s.holdTenant, Paid: s.paid,
		State: s.newState, CancelTimers: s.cancelledTimers, WithFollowing: s.withFollowing,
	}
	if count > 1 {
		f.Count = uint32(count)
	}
	if s.cost != nil {
		f.HasCost, f.Cost = true, *s.cost
	}
	return wire.AppendSettlement(b, &f)
}

// failIfNextRefused turns s into a failure if the node has permanently refused its effects, such as the packets from
// Delivery.Then. It reports whether it changed s. The failure lets a later dead letter show the cause.
func (s *settlement) failIfNextRefused(refusal *Error) bool {
	if !s.hasEffects() && !s.withFollowing || refusal == nil || refusal.Code != CodeInvalidArgument && refusal.Code != CodePermissionDenied {
		return false
	}
	err := fmt.Errorf("publish next packets: %w", refusal)
	s.reply, s.newState, s.withFollowing = reply{cost: s.cost}, nil, false
	s.outcome, s.message = outcomeRetry, errorText(err)
	if s.event != nil {
		s.event.Outcome, s.event.Err = WorkRetry, err
	}
	return true
}

// checkResult turns a packet into a dead letter if its result is too large, or its chain of follow-up packets is too
// long. A retry would fail in the same way. The node checks the chain too, but too late: its refusal would arrive
// after the lease's next packet has started.
func checkResult(d *Delivery) error {
	if d.deepens && d.maxDepth != 0 && d.Depth >= d.maxDepth {
		return Dead(fmt.Errorf("a packet of depth %d cannot have next packets: check that the chain does not feed itself, "+
			"or raise the limit with `group set --max-depth`", d.Depth))
	}
	if len(d.result) <= maxResult {
		return nil
	}
	return Dead(fmt.Errorf("%w: %d bytes, at most %d: store it elsewhere, and set a reference as the result", ErrResultTooLarge, len(d.result), maxResult))
}

// errorText returns err's text as valid UTF-8 of at most maxError bytes.
func errorText(err error) string {
	return excerpt.Of(err.Error(), maxError)
}
