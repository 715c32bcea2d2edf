package delivery

import (
	"errors"

	"github.com/waystation/waystation/actors/internal/metric"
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
