package delivery

import (
	"unicode/utf8"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/internal/resultcodec"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

const (
	maxSettleError  = 4 << 10
	MaxBytes        = 1 << 20
	maxRetryAfterMs = 24 * 60 * 60 * 1000
	maxRepoName     = 512
)

// The refusals of settlements and renewals.
var (
	refusedStale = &refuse.Refusal{
		Code: refuse.CodeStaleLease, Field: "lease_token",
		Message: "the lease is over: the packet goes to whoever holds the repository next",
	}
	refusedAfterLeaseEnd = &refuse.Refusal{
		Code: refuse.CodeStaleLease, Field: "sequence",
		Message: "the lease ended before this packet, with a failure or a release: it is delivered again",
	}
	refusedNotInLease = &refuse.Refusal{
		Code: refuse.CodeInvalidArgument, Field: "sequence",
		Message: "the lease holds no such packet",
	}
	refusedConflict = &refuse.Refusal{
		Code: refuse.CodeInvalidArgument, Field: "outcome",
		Message: "the packet was settled with another outcome before",
	}
	refusedSettleUnknown = &refuse.Refusal{
		Code: refuse.CodeUnknown, RetryAfter: refuse.RetrySoon,
		Message: "the outcome is unknown; settle again under the same token",
	}
)

// settleCall is one call of Settle; ticket is one of its settlements.
type settleCall struct{ done func([]SettleReply) }

type settleTicket struct {
	call  *settleCall
	index int32
}

type queuedReply struct {
	call *settleCall
	out  SettleReply
}

// settle takes settlements of the group from whoever shows the right tokens: s,
// or nobody's session in particular. Those that end leases and the grants that
// the freed credit allows are enqueued together.
func (g *consumerGroup) settle(s *session, list []Settlement, done func([]SettleReply)) {
	call := &settleCall{done: done}
	cb := g.d.newBatch()
	if s != nil {
		s.markAlive()
	}
	for i := range list {
		x := &list[i]
		t := settleTicket{call, int32(i)}
		if refusal := x.check(); refusal != nil {
			cb.addReply(t, x.Repo, x.Seq, refusal)
			continue
		}
		g.settleOne(cb, s, x, t)
	}
	var filled *session
	for i, l := range cb.touched {
		if i > 0 && l == cb.touched[i-1] {
			continue
		}
		l.mu.Lock()
		l.advance(cb)
		again := l.laneHasMore && l.batch.Ends()
		l.mu.Unlock()
		if again {
			cb.continued = append(cb.continued, l)
		}
		if l.s != filled {
			filled = l.s
			filled.requestGrants(cb)
		}
	}
	for _, l := range cb.continued {
		l.s.continueLane(cb, l)
	}
	cb.submit()
}

func (x *Settlement) check() *refuse.Refusal {
	switch {
	case x.Repo == "" || len(x.Repo) > maxRepoName || !utf8.ValidString(x.Repo):
		return refuse.Invalid("repo_id", "must be 1 to 512 bytes of UTF-8")
	case x.Seq == 0:
		return refuse.Invalid("sequence", "must be at least 1")
	case x.Token == 0:
		return refuse.Invalid("lease_token", "must be the delivery's")
	case x.Outcome < OutcomeDone || x.Outcome > OutcomeRelease:
		return refuse.Invalid("outcome", "must be done, retry, dead or release")
	case len(x.Error) > maxSettleError || !utf8.ValidString(x.Error):
		return refuse.Invalid("error", "must be at most 4 KiB of UTF-8")
	case len(x.Result) > resultcodec.MaxBytes:
		return refuse.Invalid("result", "must be at most 1 MiB")
	case len(x.Result) > 0 && x.Outcome != OutcomeDone:
		return refuse.Invalid("result", "goes with the outcome done only")
	case x.RetryAfterMs > 0 && x.Outcome != OutcomeRetry:
		return refuse.Invalid("retry_after_ms", "goes with the outcome retry only")
	case x.Uncharged && x.Outcome != OutcomeRetry:
		return refuse.Invalid("uncharged", "goes with the outcome retry only")
	case x.RetryAfterMs > maxRetryAfterMs:
		return refuse.Invalid("retry_after_ms", "must be at most a day")
	}
	return nil
}

// settleOne gives one settlement to its lease's batch.
func (g *consumerGroup) settleOne(cb *commandBatch, s *session, x *Settlement, t settleTicket) {
	pl := g.d.leaderOf(x.Repo)
	var l *openLease
	if n := len(cb.touched); n > 0 && cb.touched[n-1].repo == x.Repo && cb.touched[n-1].token == x.Token {
		l = cb.touched[n-1] // the packets of a lease come together
	} else {
		var serving bool
		if l, serving = pl.findLease(g.id, x.Repo); !serving {
			cb.addReply(t, x.Repo, x.Seq, pl.notServingRefusal())
			return
		}
	}
	if l == nil || l.token != x.Token {
		g.settleLate(cb, s, pl, x, t)
		return
	}
	result := x.Result
	if len(result) > 0 {
		l.mu.Lock()
		ref, held := l.batch.Ref(x.Seq)
		l.mu.Unlock()
		if held {
			result = pl.encodeResult(ref, result)
		}
	}
	why := lease.Why{Text: []byte(x.Error), AfterMs: uint64(x.RetryAfterMs), Uncharged: x.Uncharged && pl.supportsUncharged()}
	l.mu.Lock()
	unseen := 0 // packets that a failure keeps from being handed out
	if x.Outcome != OutcomeDone {
		unseen = l.batch.Pending()
	}
	verdict, freed := l.batch.Settle(x.Seq, lease.Outcome(x.Outcome), why, result, t)
	if unseen > 0 {
		unseen -= l.batch.Pending()
	}
	l.mu.Unlock()
	if freed > 0 {
		if s == nil { // a call of its own, by whoever shows the token
			l.s.markHeard()
		}
		l.s.mu.Lock()
		l.s.credit.Alive()
		l.s.credit.Release(freed)
		l.s.refundAsk(l.requester, unseen)
		l.s.mu.Unlock()
	}
	switch verdict {
	case lease.Taken:
		cb.touched = append(cb.touched, l)
	case lease.Repeated:
		cb.addReply(t, x.Repo, x.Seq, nil)
	case lease.Conflict:
		cb.addReply(t, x.Repo, x.Seq, refusedConflict)
	case lease.Foreign:
		cb.addReply(t, x.Repo, x.Seq, refusedNotInLease)
	case lease.Over:
		cb.addReply(t, x.Repo, x.Seq, refusedAfterLeaseEnd)
	}
}

// supportsUncharged says whether the partition knows uncharged settlements.
func (pl *partitionLeader) supportsUncharged() (yes bool) {
	err := pl.p.View(func(m *repository.Machine) error {
		yes = m.KnowsUncharged()
		return nil
	})
	return err == nil && yes
}

// notServingRefusal is why the partition takes no settlement at the moment.
func (pl *partitionLeader) notServingRefusal() *refuse.Refusal {
	if pl.isLeading() {
		return refuse.Loading
	}
	return refuse.NotLeader
}

// settleLate is for a token that is no open lease's: only Apply knows whether it
// says again what ended the lease, which is fine, or is stale.
func (g *consumerGroup) settleLate(cb *commandBatch, s *session, pl *partitionLeader, x *Settlement, t settleTicket) {
	live, buried := false, false
	err := pl.p.View(func(m *repository.Machine) error {
		info, err := m.Lane(g.id, nocopy.Bytes(x.Repo))
		live = info.Token == x.Token
		if err == nil && (x.Outcome == OutcomeRetry || x.Outcome == OutcomeDead) {
			_, buried, err = m.Dead(g.id, nocopy.Bytes(x.Repo), x.Seq)
		}
		return err
	})
	switch {
	case err != nil:
		pl.d.log.Error("look up lease", "partition", pl.p.ID(), "repository", x.Repo, "error", err)
		cb.addReply(t, x.Repo, x.Seq, refuse.StateUnreadable)
		return
	case live: // granted, and not known here yet: its packets may not be settled out of their order
		cb.addReply(t, x.Repo, x.Seq, refuse.Loading)
		return
	}
	op := g.d.newSettleOp()
	op.s, op.k, op.lateTicket, op.repo, op.seq, op.alreadyDead = s, pl, t, x.Repo, x.Seq, buried
	op.cmd = repository.Settle{Group: g.id, Repo: nocopy.Bytes(x.Repo), Token: x.Token}
	switch x.Outcome {
	case OutcomeDone:
		op.cmd.Through = x.Seq
	case OutcomeRetry:
		op.cmd.Kind, op.cmd.Failed = repository.SettleRetry, x.Seq
	case OutcomeDead:
		op.cmd.Kind, op.cmd.Failed = repository.SettleDead, x.Seq
	case OutcomeRelease:
		op.cmd.Kind = repository.SettleRelease
	}
	if s != nil {
		s.refs.Add(1)
	}
	cb.settles = append(cb.settles, op)
}

// continueLane asks for the next grant of a lane whose lease ends with the settlement in
// ws, unless other lanes wait for the session: then it gets its turn after them.
func (s *session) continueLane(cb *commandBatch, l *openLease) {
	if s.readyLanes() > 0 || s.laneChangedVariant(l) {
		return
	}
	pl := l.k
	s.mu.Lock()
	n, leaseMs, requester := 0, s.leaseMs, s.conn
	if s.conn != nil && !s.draining {
		n = s.reserve(int(s.batchSize()))
	}
	s.reserved += n
	s.mu.Unlock()
	if n == 0 {
		return
	}
	allowed := s.takeTokens(n)
	if allowed < n {
		s.unreserve(requester, n-allowed)
	}
	if n = allowed; n == 0 {
		s.returnOpenAsk()
		return
	}
	pl.mu.Lock()
	w, term := pl.windows[s.g.id], pl.term
	var lane *lease.Lane
	ok := false
	if w != nil && pl.serving {
		if lane, ok = w.Claim(l.repo, repository.RankNormal); ok {
			w.updateCounts()
		}
	}
	pl.mu.Unlock()
	if !ok {
		s.unreserve(requester, n)
		s.refundTokens(n)
		s.wake() // it may have seemed to have no credit
		return
	}
	s.addGrant(cb, &pickedLane{pl, w, lane, term}, requester, n, leaseMs, l.hasOtherRanks)
}
