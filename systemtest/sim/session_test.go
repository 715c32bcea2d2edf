package sim

import (
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/repository"
)

// settleVerdict is the reply to the settlement of one packet.
type settleVerdict uint8

const (
	settleAccepted settleVerdict = iota
	settleRefused
	settleUnknown
)

// settleCallback receives the reply to a settlement. It is called once.
type settleCallback func(v settleVerdict)

// settlePacket handles the settlement of one packet, as a session does. A settlement for an untracked lease goes to Apply.
func (d *partitionLeader) settlePacket(key laneKey, token repository.Token, seq repository.Seq, o lease.SettleOutcome, answer settleCallback) {
	l := d.leases[key]
	if l == nil || l.token != token {
		d.settleUntracked(key, token, seq, o, answer)
		return
	}
	switch v, _ := l.batch.SettleWith(seq, o, lease.FailureDetail{Text: []byte("no")}, nil, nil, true, answer); v {
	case lease.Accepted:
		d.advance(l)
	case lease.Repeated:
		answer(settleAccepted)
	default:
		answer(settleRefused)
	}
}

// settleUntracked lets Apply judge a settlement whose token matches no tracked lease.
func (d *partitionLeader) settleUntracked(key laneKey, token repository.Token, seq repository.Seq, o lease.SettleOutcome, answer settleCallback) {
	info, err := d.g.part.machine.Lane(key.group, []byte(key.repo))
	d.g.w.must(err)
	if info.Token == token {
		answer(settleUnknown) // granted, but not tracked yet
		return
	}
	s := repository.Settle{Group: key.group, Repo: []byte(key.repo), Token: token}
	switch o {
	case lease.Done:
		c, _ := d.g.part.machine.GroupByID(key.group)
		s.Ahead, s.Late = []repository.Seq{seq}, c.LateDone
	case lease.Retry:
		s.Kind, s.Failed = repository.SettleRetry, seq
	case lease.Dead:
		s.Kind, s.Failed = repository.SettleDead, seq
	case lease.Release:
		s.Kind = repository.SettleRelease
	}
	d.settles = append(d.settles, settleCommand{s, func(out *repository.SettleOutcome) {
		switch {
		case out == nil:
			answer(settleUnknown)
		case out.Code == repository.OK:
			answer(settleAccepted)
		default:
			answer(settleRefused)
		}
	}})
}

// advance queues the next settlement of a lease's batch, if there is one.
func (d *partitionLeader) advance(l *openLease) {
	answerAll(l.batch.TakeStranded(nil))
	step, ok := l.batch.NextStep()
	if !ok {
		return
	}
	d.settles = append(d.settles, settleCommand{
		cmd: repository.Settle{
			Group: l.key.group, Repo: []byte(l.key.repo), Token: l.token, Ahead: step.Ahead,
			Through: step.Through, Kind: step.Kind, Failed: step.Failed, Error: step.Error, RetryAfterMs: step.RetryAfterMs, Uncharged: step.Uncharged,
			Unstarted: step.Unstarted,
		},
		done: func(out *repository.SettleOutcome) { d.onStepApplied(l, step.ID, out) },
	})
}

func (d *partitionLeader) onStepApplied(l *openLease, step uint32, out *repository.SettleOutcome) {
	switch {
	case !l.batch.IsCurrentStep(step): // the step was abandoned and already answered
	case out == nil:
		failAll(l.batch.StepFailed(nil))
	case out.Code == repository.OK:
		answers, _ := l.batch.StepApplied(out.Ended, nil)
		answerAll(answers)
		if !out.Ended {
			d.advance(l)
		}
	case out.Code == repository.BadSettlement:
		d.g.w.violate("lane %s of group %d: a step under token %d is not a settlement of its lease", l.key.repo, l.key.group, l.token)
	default:
		l.end()
	}
}

// end answers the waiting settlements of a lease that has ended.
func (l *openLease) end() {
	answers, _, _ := l.batch.End(nil)
	answerAll(answers)
}

// suspend answers the waiting settlements when the leadership ends.
func (l *openLease) suspend() {
	answers, _, _ := l.batch.Suspend(nil)
	failAll(answers)
}

// answerAll answers settlements as accepted, or as refused if their lease ended first.
func answerAll(list []lease.SettleReply[settleCallback]) {
	for _, a := range list {
		if a.LeaseEnded {
			a.Ticket(settleRefused)
		} else {
			a.Ticket(settleAccepted)
		}
	}
}

// failAll answers settlements with an unknown outcome.
func failAll(list []lease.SettleReply[settleCallback]) {
	for _, a := range list {
		a.Ticket(settleUnknown)
	}
}
