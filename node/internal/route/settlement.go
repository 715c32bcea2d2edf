package route

import (
	"maps"
	"slices"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
)

// pendingSettlement is a settlement that is not yet answered. It is sent to its partition's leader,
// and again if the leader changes. That is safe, because settlements are idempotent.
type pendingSettlement struct {
	id             uint64
	settlement     delivery.Settlement
	index          int
	call           *settleCall
	sentTo         *subSession // nil while it waits to be resent
	start          time.Time
	madeDeadLetter bool // the settlement created a dead letter
	// keepsCredit is true while the packet's credit is not lent again. The repository's next packet is ready only after the answer.
	// Before that the credit would go to another tenant, even if this tenant has the turn.
	keepsCredit bool
}

// settleAnswer is a leader's answer to the pendingSettlement with that id.
type settleAnswer struct {
	id             uint64
	refusal        *refuse.Refusal
	madeDeadLetter bool
}

// settleCall identifies one call of Settle, so that its settlements can be answered together.
type settleCall struct {
	done func([]delivery.SettleReply)
}

// An undecided settlement is resent every settleResendInterval. After settleTimeout it is refused,
// and the worker must resend it.
const (
	settleTimeout        = 10 * time.Second
	settleResendInterval = 50 * time.Millisecond
)

func (x *pendingSettlement) key() deliveryKey {
	return deliveryKey{leaseKey{x.settlement.Repo, x.settlement.Token}, x.settlement.Seq}
}

// Settle implements api.Session.
func (s *routedSession) Settle(list []delivery.Settlement, done func([]delivery.SettleReply)) {
	var pending []*pendingSettlement
	now := time.Now()
	t := s.r.table.Load()
	s.mu.Lock()
	if s.ended {
		s.mu.Unlock()
		out := make([]delivery.SettleReply, len(list))
		for i := range list {
			out[i] = delivery.SettleReply{Index: i, Repo: list[i].Repo, Seq: list[i].Seq, Refusal: refusedNoAnswer}
		}
		done(out)
		return
	}
	s.ledger.endExpired(now)
	call, all := &settleCall{done}, make([]pendingSettlement, len(list)) // one allocation: they are answered together
	for i := range list {
		s.lastRequestID++
		x := &all[i]
		*x = pendingSettlement{id: s.lastRequestID, settlement: list[i], index: i, call: call, start: now}
		s.settlements[x.id] = x
		s.ledger.beginSettlement(x.key(), now)
		s.routeSettlement(t, x, &pending)
		s.keepCredit(x, s.ledger.endsSlowLease(x.key().leaseKey, now))
	}
	s.lendCredit()
	s.mu.Unlock()
	s.settleLocally(pending)
}

// noticeTime is how long credit is still kept after the answer. Meanwhile the other nodes learn that the repository is ready again.
const noticeTime = 3 * time.Millisecond

// keepCredit sets x.keepsCredit. The caller holds s.mu.
func (s *routedSession) keepCredit(x *pendingSettlement, keep bool) {
	if x.keepsCredit {
		s.keptCredit--
	}
	x.keepsCredit = keep
	if keep {
		s.keptCredit++
	}
}

// routeSettlement queues a settlement for its partition's leader, or schedules a resend if that leader cannot be
// reached. A settlement for the local session is appended to *local instead. The caller holds s.mu.
func (s *routedSession) routeSettlement(t *leaderTable, x *pendingSettlement, local *[]*pendingSettlement) {
	to := t.targetOf(s.ns, x.settlement.Repo)
	x.sentTo = nil
	if to.hasLeader && to.local {
		x.sentTo = s.subSessions[0]
		*local = append(*local, x)
		return
	}
	if y := s.remotes[to.node]; to.hasLeader && y != nil && y.streamOpen {
		x.sentTo = y
		y.queueSettlement(x)
		return
	}
	s.scheduleResend()
}

// scheduleResend starts the timer for resendSettlements, unless it is running. The caller holds
// s.mu.
func (s *routedSession) scheduleResend() {
	if s.resendTimer == nil && !s.ended {
		s.resendTimer = time.AfterFunc(settleResendInterval, s.resendSettlements)
	}
}

func (s *routedSession) resendSettlements() {
	t := s.r.table.Load()
	s.mu.Lock()
	s.resendTimer = nil
	if s.ended {
		s.mu.Unlock()
		return
	}
	pending := s.rerouteSettlements(t)
	var timedOut []*pendingSettlement
	now := time.Now()
	for _, x := range s.settlements {
		s.keepCredit(x, false) // a partition without a leader must not stop the worker
		if now.Sub(x.start) > settleTimeout {
			timedOut = append(timedOut, x)
			s.finishSettlement(x, refusedNoAnswer)
		}
	}
	s.lendCredit()
	s.mu.Unlock()
	answerAll(timedOut, refusedNoAnswer)
	s.settleLocally(pending)
}

// rerouteSettlements routes the unsent settlements again, and those that were sent to a former
// leader. The caller holds s.mu.
func (s *routedSession) rerouteSettlements(t *leaderTable) (pending []*pendingSettlement) {
	for _, x := range s.settlements {
		to := t.targetOf(s.ns, x.settlement.Repo)
		if x.sentTo != nil && (!to.hasLeader || to.local && !x.sentTo.isRemote() || x.sentTo.node.ID == to.node && x.sentTo.streamOpen) {
			continue // it is at the leader, or no other leader is known
		}
		s.routeSettlement(t, x, &pending)
	}
	return pending
}

// settleLocally passes settlements to the local session. The caller has collected them under s.mu, and must have released that lock.
func (s *routedSession) settleLocally(list []*pendingSettlement) {
	if len(list) == 0 {
		return
	}
	batch := make([]delivery.Settlement, len(list))
	for i, x := range list {
		batch[i] = x.settlement
	}
	s.local.Settle(batch, func(out []delivery.SettleReply) {
		answers := make([]settleAnswer, len(out))
		for i := range out {
			answers[i] = settleAnswer{list[out[i].Index].id, out[i].Refusal, out[i].Dead}
		}
		s.onSettleAnswers(nil, answers)
	})
}

// onSettleAnswers handles a sub-session's answers to settlements. from is nil for the local
// session.
func (s *routedSession) onSettleAnswers(from *subSession, answers []settleAnswer) {
	finished, refusal := make([]*pendingSettlement, 0, len(answers)), make([]*refuse.Refusal, 0, len(answers))
	s.mu.Lock()
	for _, a := range answers {
		x := s.settlements[a.id]
		if x == nil {
			continue // another leader has answered it
		}
		if isUndecided(a.refusal) {
			if x.sentTo == from || from == nil && x.sentTo == s.subSessions[0] {
				x.sentTo = nil
				s.scheduleResend()
			}
			continue
		}
		x.madeDeadLetter = a.madeDeadLetter
		s.finishSettlement(x, a.refusal)
		finished = append(finished, x)
		refusal = append(refusal, a.refusal)
	}
	s.lendCredit()
	s.mu.Unlock()
	answerEach(finished, refusal)
}

// isUndecided reports whether a refusal leaves a settlement undecided: the node is not the leader,
// or does not know the outcome. Such a settlement must be sent again.
func isUndecided(r *refuse.Refusal) bool {
	return r != nil && (r.Code == refuse.CodeUnavailable || r.Code == refuse.CodeUnknown)
}

// finishSettlement removes a settlement and records its answer in the ledger. The caller holds
// s.mu.
func (s *routedSession) finishSettlement(x *pendingSettlement, refusal *refuse.Refusal) {
	delete(s.settlements, x.id)
	if x.keepsCredit {
		time.AfterFunc(noticeTime, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.keepCredit(x, false)
			s.lendCredit()
		})
	}
	stale := refusal != nil && refusal.Code == refuse.CodeStaleLease
	effectsRefused := refusal != nil && !stale && x.settlement.HasEffects()
	if isUndecided(refusal) || effectsRefused {
		s.ledger.abortSettlement(x.key())
		return
	}
	if refusal == nil && x.settlement.Outcome != delivery.OutcomeDone {
		s.ledger.endLeaseAt(x.key())
	}
	s.ledger.finishSettlement(x.key(), stale || x.madeDeadLetter)
}

// takeSettlements removes and returns all unanswered settlements. The caller holds s.mu.
func (s *routedSession) takeSettlements() []*pendingSettlement {
	list := slices.Collect(maps.Values(s.settlements))
	clear(s.settlements)
	if s.resendTimer != nil {
		s.resendTimer.Stop()
	}
	return list
}

// answerEach answers list[i] with refusal[i]. Adjacent settlements of the same Settle call are
// answered in one callback.
func answerEach(list []*pendingSettlement, refusal []*refuse.Refusal) {
	out := make([]delivery.SettleReply, 0, len(list))
	for i, x := range list {
		out = append(out, delivery.SettleReply{Index: x.index, Repo: x.settlement.Repo, Seq: x.settlement.Seq, Refusal: refusal[i], Dead: x.madeDeadLetter})
		if i+1 == len(list) || list[i+1].call != x.call {
			x.call.done(slices.Clip(out))
			out = out[len(out):]
		}
	}
}

func answerAll(list []*pendingSettlement, refusal *refuse.Refusal) {
	answerEach(list, slices.Repeat([]*refuse.Refusal{refusal}, len(list)))
}
