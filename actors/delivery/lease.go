package delivery

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// openLease is a lease that this node's leader knows of. batch and what stands
// with it are guarded by mu, under which only those of speed and tempo are taken.
type openLease struct {
	s             *session
	k             *partitionLeader
	repo          string
	token         repository.Token
	attempt       uint32 // of the first packet
	leaseMs       uint32
	laneHasMore   bool // the lane had more than was granted
	hasOtherRanks bool // and packets of other priorities
	suspect       bool // the first packet may have killed its workers

	deadline  lease.Deadline[*openLease] // guarded by k.mu
	expiring  bool                       // guarded by k.mu
	expiresAt atomic.Int64               // nanoseconds on the service's clock: then its time is up

	next, prev *openLease // of the session; guarded by s.mu, as are linked, by and recall
	linked     bool
	requester  *Connection // whose ask it came of, as far as it was not handed out
	hold       *leaseHold  // what its packets wait for; nil: nothing

	mu          sync.Mutex
	batch       lease.Batch[settleTicket]
	redelivered bool
	promisedMs  int64         // wall clock until which the worker may count on it
	settledAt   time.Duration // when it last settled a part
}

func newLease(s *session, pl *partitionLeader, repo string, leaseMs uint32, res *repository.GrantResult) *openLease {
	l := &openLease{
		s: s, k: pl, repo: repo, token: res.Token, attempt: res.Attempt, leaseMs: leaseMs, laneHasMore: res.More, hasOtherRanks: res.Others, suspect: res.Suspect,
	}
	l.deadline.Value = l
	l.batch.Reset(res.Items)
	return l
}

func (l *openLease) key() laneKey { return laneKey{l.s.g.id, l.repo} }

func (l *openLease) length() time.Duration { return time.Duration(l.leaseMs) * time.Millisecond }

// restart has the lease's time begin at now.
func (l *openLease) restart(now time.Duration) (until time.Duration) {
	until = now + l.length()
	l.expiresAt.Store(int64(until))
	return until
}

// isExpired says whether the lease's time is up, be it taken away already or not.
func (l *openLease) isExpired(now time.Duration) bool { return l.expiresAt.Load() <= int64(now) }

// pending is the number of packets that are still to be handed out.
func (l *openLease) pending() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.batch.Pending()
}

// advance answers who cannot take effect any more and adds the next step to ws.
// The caller holds l.mu.
func (l *openLease) advance(cb *commandBatch) {
	cb.finished = l.batch.Stranded(cb.finished[:0])
	cb.replyFinished(l, nil)
	step, ok := l.batch.Next()
	if !ok {
		return
	}
	op := l.k.d.newSettleOp()
	op.l, op.s, op.k, op.step = l, l.s, l.k, step.ID
	op.cmd = repository.Settle{
		Group: l.s.g.id, Repo: nocopy.Bytes(l.repo), Token: l.token,
		Through: step.Through, Kind: step.Kind, Failed: step.Failed, Error: step.Error, Results: step.Results,
		RetryAfterMs: step.AfterMs, Uncharged: step.Uncharged,
	}
	l.s.refs.Add(1)
	cb.settles = append(cb.settles, op)
}

// releasePending lets go of what was not handed out, and returns how many packets that
// is.
func (l *openLease) releasePending(cb *commandBatch) (freed int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	freed = l.batch.Release()
	l.advance(cb)
	return freed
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

// suspend fails what is open of a lease, because this node leads no more.
func (l *openLease) suspend(why *refuse.Refusal) {
	cb := l.k.d.newBatch()
	l.mu.Lock()
	if l.batch.Flying() {
		why = refusedSettleUnknown // its entry may still be committed
	}
	answers, held, unseen := l.batch.Suspend(cb.finished[:0])
	cb.finished = answers
	cb.refuseFinished(l, why)
	l.mu.Unlock()
	s := l.s
	s.mu.Lock()
	l.clearHold()
	s.credit.Lose(held)
	s.releaseCredit(l, unseen, unseen)
	s.mu.Unlock()
	cb.submit()
}

// resume goes on with a lease that this node led before.
func (l *openLease) resume(first repository.Seq, again *leaseHolds) {
	l.s.mu.Lock()
	asking := l.s.onDemand.enabled
	l.s.mu.Unlock()
	l.mu.Lock()
	held := l.batch.Resume(first)
	l.redelivered = l.redelivered || asking // what was asked for was given back
	pending := l.batch.Pending() > 0
	l.mu.Unlock()
	s := l.s
	s.mu.Lock()
	s.credit.Hold(held)
	if pending {
		again.add(l, nil)
	}
	s.mu.Unlock()
}

// expiryKind is how the lease ends now that its time is up. What no worker was ever handed is not charged.
func (l *openLease) expiryKind() repository.SettleKind {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.redelivered && l.batch.Untouched() {
		return repository.SettleRelease
	}
	return repository.SettleExpire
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

// end forgets a lease that the replicated state does not hold any more. Its open
// settlements are answered with why, or as stale.
func (l *openLease) end(why *refuse.Refusal) {
	cb := l.k.d.newBatch()
	l.k.removeLease(l)
	l.mu.Lock()
	answers, held, unseen := l.batch.End(cb.finished[:0])
	cb.finished = answers
	cb.replyFinished(l, why)
	l.mu.Unlock()
	s := l.s
	s.mu.Lock()
	linked := s.unlinkLease(l)
	s.releaseCredit(l, held+unseen, unseen)
	s.mu.Unlock()
	cb.submit()
	if linked {
		s.unref()
	}
}
