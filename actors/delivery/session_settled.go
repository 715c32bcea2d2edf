package delivery

import (
	"errors"

	"github.com/waystation/waystation/actors/internal/metric"
	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// settleOp is a settlement on its way. It is pooled.
type settleOp struct {
	s           *session // may be nil for a late one
	k           *partitionLeader
	l           *openLease // nil for a late one
	step        uint32
	expire      bool
	alreadyDead bool // a late one repeats the failure of a packet that is a dead letter
	lateTicket  settleTicket
	repo        string
	seq         repository.Seq
	cmd         repository.Settle
	out         repository.SettleOutcome
	err         error
	onDone      func(repository.SettleOutcome, error)
}

func (d *Service) newSettleOp() *settleOp {
	op, _ := d.settlePool.Get().(*settleOp)
	if op == nil {
		op = &settleOp{}
		op.onDone = op.done // once, so that a settlement does not allocate it
	}
	return op
}

func (op *settleOp) done(out repository.SettleOutcome, err error) {
	op.out, op.err = out, err
	if op.s != nil {
		op.s.post(op)
		return
	}
	ok := op.k.d.spawn(func() {
		cb := op.k.d.newBatch()
		op.finish(cb)
		cb.submit()
	})
	if !ok {
		op.lateTicket.call.done([]SettleReply{{Index: int(op.lateTicket.index), Repo: op.repo, Seq: op.seq, Refusal: refuse.Stopping}})
	}
}

func (op *settleOp) finish(cb *commandBatch) {
	switch {
	case op.l == nil:
		cb.addReply(op.lateTicket, op.repo, op.seq, op.refusal())
		if op.alreadyDead {
			cb.markDead(len(cb.replies)-1, op.seq)
		}
	case op.expire:
		op.finishExpiry()
	default:
		op.finishStep(cb)
	}
	s, d := op.s, op.k.d
	*op = settleOp{onDone: op.onDone}
	d.settlePool.Put(op)
	if s != nil {
		s.unref()
	}
}

// refusal is why the settlement did not take effect; nil: it did.
func (op *settleOp) refusal() *refuse.Refusal {
	var r *refuse.Refusal
	switch {
	case errors.As(op.err, &r):
		if r.Code == refuse.CodeUnknown {
			return refusedSettleUnknown
		}
		return r
	case op.err != nil:
		return refusedSettleUnknown
	}
	switch op.out.Code {
	case repository.OK:
		return nil
	case repository.Stale, repository.UnknownGroup: // the group was deleted
		return refusedStale
	case repository.Void:
		return refuse.NotLeader
	}
	return refuse.StateUnreadable
}

func (op *settleOp) finishExpiry() {
	l := op.l
	switch {
	case op.err != nil || op.out.Code == repository.Void:
		l.k.retryExpiry(l)
	case op.out.Code == repository.OK:
		l.k.d.metrics.expired.Inc()
		if op.cmd.Kind == repository.SettleExpire {
			l.s.worker.failed.Add(1)
			now := l.k.d.mono()
			l.s.adaptRate(now, now, 0, true)
			l.s.countForVariant(1, repository.SettleExpire, l.attempt, &metric.Tally{})
		}
		l.endExpired()
	default: // it ended otherwise meanwhile, and its session hears of that
		l.k.d.log.Debug("expire lease", "partition", l.k.p.ID(), "code", op.out.Code)
	}
}

// endExpired ends a lease that ran out: what its worker has stays charged to its credit
// until the worker says something.
func (l *openLease) endExpired() {
	cb := l.k.d.newBatch()
	l.k.removeLease(l)
	l.mu.Lock()
	answers, held, unseen := l.batch.End(cb.finished[:0])
	cb.finished = answers
	cb.replyFinished(l, refusedStale)
	l.mu.Unlock()
	s := l.s
	s.mu.Lock()
	linked := s.unlinkLease(l)
	s.credit.Lose(held)
	s.releaseCredit(l, unseen, unseen)
	s.mu.Unlock()
	if held > 0 {
		s.markSilent()
	}
	cb.submit()
	if linked {
		s.unref()
	}
}

func (op *settleOp) finishStep(cb *commandBatch) {
	l, refusal := op.l, op.refusal()
	l.mu.Lock()
	if !l.batch.Current(op.step) {
		l.mu.Unlock()
		return // given up meanwhile, and answered
	}
	if refusal == nil {
		settled, t := op.finishApplied(cb)
		l.s.countForVariant(settled, op.cmd.Kind, l.attempt, &t)
		return
	}
	if op.err != nil || op.out.Code == repository.Void {
		cb.finished = l.batch.Failed(cb.finished[:0])
		cb.refuseFinished(l, refusal)
		l.mu.Unlock()
		return
	}
	l.mu.Unlock()
	if op.out.Code != repository.Stale && op.out.Code != repository.UnknownGroup {
		l.k.d.log.Error("settle lease", "partition", l.k.p.ID(), "repository", l.repo, "group", l.s.g.cfg.Load().Name,
			"token", uint64(l.token), "code", op.out.Code, "error", "not a settlement of its lease")
		l.proposeRelease(cb)
	}
	l.end(refusal)
}

// proposeRelease proposes to release what is left of a lease, so that the lane does not
// stand still until it runs out.
func (l *openLease) proposeRelease(cb *commandBatch) {
	op := l.k.d.newSettleOp()
	op.k, op.repo = l.k, l.repo
	op.lateTicket = settleTicket{call: &settleCall{done: func([]SettleReply) {}}}
	op.cmd = repository.Settle{Group: l.s.g.id, Repo: nocopy.Bytes(l.repo), Token: l.token, Kind: repository.SettleRelease}
	cb.settles = append(cb.settles, op)
}

// finishApplied goes on after a step that took effect. It is called with l.mu held and
// gives it up. It returns how many packets were settled, and how long the worker had them.
func (op *settleOp) finishApplied(cb *commandBatch) (n int, t metric.Tally) {
	l := op.l
	answers, settled := l.batch.Applied(op.out.Ended, cb.finished[:0])
	cb.finished = answers
	from := len(cb.replies)
	cb.replyFinished(l, refusedAfterLeaseEnd)
	if op.out.Dead {
		cb.markDead(from, op.cmd.Failed)
	}
	n = len(settled)
	now := l.k.d.mono()
	for i := range settled {
		if at := settled[i].HandedAt; at > 0 {
			t.Add(now - at)
		}
	}
	l.recordSpeed(now, settled, op.cmd.Kind)
	l.s.g.processTimes.Add(&t)
	l.s.countSettled(n, op.cmd.Kind)
	if !op.out.Ended {
		l.advance(cb)
		l.mu.Unlock()
		l.k.extendLease(l)
		return n, t
	}
	_, held, unseen := l.batch.End(nil)
	l.mu.Unlock()
	l.k.removeLease(l)
	s := l.s
	s.mu.Lock()
	linked := s.unlinkLease(l)
	s.releaseCredit(l, held+unseen, unseen)
	s.mu.Unlock()
	if linked {
		s.unref() // op holds another reference
	}
	return n, t
}

// addReply notes the answer to a settlement; nil: it took effect.
func (cb *commandBatch) addReply(t settleTicket, repo string, seq repository.Seq, why *refuse.Refusal) {
	cb.replies = append(cb.replies, queuedReply{t.call, SettleReply{Index: int(t.index), Repo: repo, Seq: seq, Refusal: why}})
}

// markDead adds to the replies from an index on that a packet became a dead letter.
func (cb *commandBatch) markDead(from int, seq repository.Seq) {
	for i := from; i < len(cb.replies); i++ {
		out := &cb.replies[i].out
		out.Dead = out.Seq == seq && out.Refusal == nil
	}
}

// replyFinished notes ws.answers: those that are over are refused with why, or as
// refusedOver; the others took effect.
func (cb *commandBatch) replyFinished(l *openLease, why *refuse.Refusal) {
	if why == nil {
		why = refusedAfterLeaseEnd
	}
	for _, a := range cb.finished {
		refusal := why
		if !a.Over {
			refusal = nil
		}
		cb.addReply(a.Ticket, l.repo, a.Seq, refusal)
	}
	clear(cb.finished)
}

// refuseFinished refuses all of ws.answers.
func (cb *commandBatch) refuseFinished(l *openLease, why *refuse.Refusal) {
	for _, a := range cb.finished {
		cb.addReply(a.Ticket, l.repo, a.Seq, why)
	}
	clear(cb.finished)
}

// sendReplies gives the answers, those of one call together as far as they stand together.
func (cb *commandBatch) sendReplies() {
	for i := 0; i < len(cb.replies); {
		n := 1
		for i+n < len(cb.replies) && cb.replies[i+n].call == cb.replies[i].call {
			n++
		}
		out := make([]SettleReply, n)
		for j := range out {
			out[j] = cb.replies[i+j].out
		}
		cb.replies[i].call.done(out)
		i += n
	}
	clear(cb.replies)
	cb.replies = cb.replies[:0]
}
