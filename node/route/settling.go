package route

import (
	"slices"
	"time"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
)

// settling is a worker's settlement that is not answered. It goes to the leader of
// its partition, and to the next one if that changes: the same settlement twice is
// fine.
type settling struct {
	number uint64
	what   delivery.Settlement
	index  int
	call   *settleCall
	at     *sub // that it was sent to; nil: none
	begun  time.Time
	dead   bool // the answer says that it made a dead letter
}

// settleAnswer is a leader's answer to the settlement of that number.
type settleAnswer struct {
	number  uint64
	refusal *refuse.Refusal
	dead    bool
}

// settleCall is one call of Settle.
type settleCall struct {
	answer func([]delivery.SettleReply)
}

// How long a settlement is sent again before its worker is told to, and how often.
const (
	settleLimit = 10 * time.Second
	settleAgain = 50 * time.Millisecond
)

func (x *settling) key() deliveryKey {
	return deliveryKey{leaseKey{x.what.Repo, x.what.Token}, x.what.Seq}
}

// Settle implements api.Session.
func (s *session) Settle(list []delivery.Settlement, done func([]delivery.SettleReply)) {
	var acts actions
	now := time.Now()
	t := s.r.table.Load()
	s.mu.Lock()
	if s.ended {
		s.mu.Unlock()
		out := make([]delivery.SettleReply, len(list))
		for i := range list {
			out[i] = delivery.SettleReply{Index: i, Repo: list[i].Repo, Seq: list[i].Seq, Refusal: refusedRepeat}
		}
		done(out)
		return
	}
	s.book.alive(now)
	call, all := &settleCall{done}, make([]settling, len(list)) // one allocation: they are answered together
	for i := range list {
		s.number++
		x := &all[i]
		*x = settling{number: s.number, what: list[i], index: i, call: call, begun: now}
		s.open[x.number] = x
		s.book.settle(x.key(), now)
		s.direct(t, x, &acts)
	}
	s.lend()
	s.mu.Unlock()
	s.do(acts)
}

// direct sends a settlement to its partition's leader, or again later. The caller
// holds s.mu.
func (s *session) direct(t *table, x *settling, a *actions) {
	to := &t.targets[s.partitionOf(x.what.Repo)]
	x.at = nil
	if to.ok && to.local {
		x.at = s.order[0]
		a.settle = append(a.settle, x)
		return
	}
	if y := s.subs[to.node]; to.ok && y != nil && y.up {
		x.at = y
		y.settle(x)
		return
	}
	s.later()
}

// later sends again what is not on its way, in a while. The caller holds s.mu.
func (s *session) later() {
	if s.resend == nil && !s.ended {
		s.resend = time.AfterFunc(settleAgain, s.again)
	}
}

func (s *session) again() {
	t := s.r.table.Load()
	s.mu.Lock()
	s.resend = nil
	if s.ended {
		s.mu.Unlock()
		return
	}
	acts := s.reroute(t)
	var late []*settling
	now := time.Now()
	for _, x := range s.open {
		if now.Sub(x.begun) > settleLimit {
			late = append(late, x)
			s.close(x, refusedRepeat)
		}
	}
	s.mu.Unlock()
	answerAll(late, refusedRepeat)
	s.do(acts)
}

// reroute sends settlements that are nowhere, or at a node that does not lead their
// partition any more, to the one that does. The caller holds s.mu.
func (s *session) reroute(t *table) (acts actions) {
	for _, x := range s.open {
		to := &t.targets[s.partitionOf(x.what.Repo)]
		if x.at != nil && (!to.ok || to.local && !x.at.remote() || x.at.node.ID == to.node && x.at.up) {
			continue // it is where it belongs, or nobody knows better
		}
		s.direct(t, x, &acts)
	}
	return acts
}

// settleHere gives settlements to this node's own session.
func (s *session) settleHere(list []*settling) {
	what := make([]delivery.Settlement, len(list))
	for i, x := range list {
		what[i] = x.what
	}
	s.local.Settle(what, func(out []delivery.SettleReply) {
		answers := make([]settleAnswer, len(out))
		for i := range out {
			answers[i] = settleAnswer{list[out[i].Index].number, out[i].Refusal, out[i].Dead}
		}
		s.settled(nil, answers)
	})
}

// settled takes answers to settlements from a sub-session; nil: this node's own.
func (s *session) settled(from *sub, answers []settleAnswer) {
	over, why := make([]*settling, 0, len(answers)), make([]*refuse.Refusal, 0, len(answers))
	s.mu.Lock()
	for _, a := range answers {
		x := s.open[a.number]
		if x == nil {
			continue // answered by another leader
		}
		if passes(a.refusal) {
			if x.at == from || from == nil && x.at == s.order[0] {
				x.at = nil
				s.later()
			}
			continue
		}
		s.close(x, a.refusal)
		x.dead = a.dead
		over = append(over, x)
		why = append(why, a.refusal)
	}
	s.lend()
	s.mu.Unlock()
	answerEach(over, why)
}

// passes says that a refusal is of a leader that does not lead, or does not know
// yet: another try will tell.
func passes(r *refuse.Refusal) bool {
	return r != nil && (r.Code == refuse.CodeUnavailable || r.Code == refuse.CodeUnknown)
}

// close ends a settlement. The caller holds s.mu.
func (s *session) close(x *settling, why *refuse.Refusal) {
	delete(s.open, x.number)
	if passes(why) {
		s.book.unsettled(x.key())
		return
	}
	stale := why != nil && why.Code == refuse.CodeStaleLease
	s.book.settled(x.key(), stale || why == nil && x.what.Outcome != delivery.OutcomeDone)
}

// unsettled takes all that is open. The caller holds s.mu.
func (s *session) unsettled() (list []*settling) {
	for _, x := range s.open {
		list = append(list, x)
	}
	clear(s.open)
	if s.resend != nil {
		s.resend.Stop()
	}
	return list
}

// answerEach gives settlements their answers, those of one call that stand together at once.
func answerEach(list []*settling, why []*refuse.Refusal) {
	out := make([]delivery.SettleReply, 0, len(list))
	for i, x := range list {
		out = append(out, delivery.SettleReply{Index: x.index, Repo: x.what.Repo, Seq: x.what.Seq, Refusal: why[i], Dead: x.dead})
		if i+1 == len(list) || list[i+1].call != x.call {
			x.call.answer(slices.Clip(out))
			out = out[len(out):]
		}
	}
}

func answerAll(list []*settling, why *refuse.Refusal) {
	answerEach(list, slices.Repeat([]*refuse.Refusal{why}, len(list)))
}

// renewing is a worker's renewal on its way.
type renewing struct {
	what   delivery.LeaseRef
	index  int
	answer func([]delivery.RenewReply)
}

func (x *renewing) say(expires int64, why *refuse.Refusal) {
	x.answer([]delivery.RenewReply{{Index: x.index, Repo: x.what.Repo, Token: x.what.Token, ExpiresMs: expires, Refusal: why}})
}

// Renew implements api.Session. What has no leader is refused: the worker's lease
// does not hang on one renewal.
func (s *session) Renew(list []delivery.LeaseRef, done func([]delivery.RenewReply)) {
	t := s.r.table.Load()
	var here []delivery.LeaseRef
	var places []int
	var lost []*renewing
	s.mu.Lock()
	s.book.alive(time.Now())
	for i := range list {
		to := &t.targets[s.partitionOf(list[i].Repo)]
		x := &renewing{list[i], i, done}
		y := s.subs[to.node]
		switch {
		case to.ok && to.local:
			here, places = append(here, list[i]), append(places, i)
		case to.ok && y != nil && y.up && !s.ended:
			s.number++
			y.renew(s.number, x)
		default:
			lost = append(lost, x)
		}
	}
	s.mu.Unlock()
	for _, x := range lost {
		x.say(0, refusedRepeat)
	}
	if len(here) == 0 {
		return
	}
	s.local.Renew(here, func(out []delivery.RenewReply) {
		s.mu.Lock()
		for i := range out {
			s.renewed(leaseKey{out[i].Repo, out[i].Token}, out[i].Refusal)
		}
		s.mu.Unlock()
		for i := range out {
			out[i].Index = places[out[i].Index]
		}
		done(out)
	})
}

// renewed notes the answer to a renewal. The caller holds s.mu.
func (s *session) renewed(k leaseKey, why *refuse.Refusal) {
	switch {
	case why == nil:
		s.book.renewed(k)
	case why.Code == refuse.CodeStaleLease:
		s.book.end(k)
	}
}
