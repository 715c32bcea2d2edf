package delivery

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/maintenance"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
)

// laneKey names a lane of a partition.
type laneKey struct {
	group repository.GroupID
	repo  string
}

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

func (l *openLease) length() time.Duration { return time.Duration(l.leaseMs) * time.Millisecond }

// releasePending lets go of what was not handed out, and returns how many packets that
// is.
func (l *openLease) releasePending(cb *commandBatch) (freed int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	freed = l.batch.Release()
	l.advance(cb)
	return freed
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

// partitionLeader looks after one partition while this node leads it: its windows, leases,
// renewals and maintenance. One goroutine runs for each term.
type partitionLeader struct {
	d         *Service
	p         Partition
	index     int // the partition's place in the service
	wakeup    chan struct{}
	itemLimit maintenance.ItemLimit

	pageBuf   []repository.LaneEvent // the goroutine's own, as is wanted
	windowBuf []*readyWindow
	nudgeBuf  []*consumerGroup
	wakeBuf   []groupWakeup // the partition's own goroutine's, as is early
	earlyBuf  []*readyWindow

	mu                sync.Mutex
	term              uint64 // led by this node; 0: not
	serving           bool   // and its leases are known
	stop              chan struct{}
	loopEnded         chan struct{} // closed when the goroutine of the term before is gone
	leases            map[laneKey]*openLease
	deadlines         lease.Deadlines[*openLease]
	windows           map[repository.GroupID]*readyWindow
	queuedRenewals    []renewRequest
	roundRenewals     []renewRequest // waits for the read barrier
	confirmedRenewals []renewRequest // the barrier said that this node still led
	failedRenewals    []renewRequest // it did not

	nextRoundAt time.Duration
	roundNumber uint64 // of the round that waits, or that comes next
}

func newPartitionLeader(d *Service, p Partition, at int) *partitionLeader {
	return &partitionLeader{
		d: d, p: p, index: at, wakeup: make(chan struct{}, 1),
		leases: map[laneKey]*openLease{}, windows: map[repository.GroupID]*readyWindow{},
	}
}

// wake has the goroutine look what is to be done.
func (pl *partitionLeader) wake() {
	select {
	case pl.wakeup <- struct{}{}:
	default:
	}
}

func (pl *partitionLeader) isLeading() bool {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	return pl.term != 0
}

// isServing says whether this node leads and knows the leases.
func (pl *partitionLeader) isServing() bool {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	return pl.serving
}

// beginTerm begins a term.
func (pl *partitionLeader) beginTerm(term uint64) {
	pl.mu.Lock()
	before := pl.loopEnded
	if pl.term == 0 {
		pl.d.ledPartitions.Add(1)
	}
	stop, ended := make(chan struct{}), make(chan struct{})
	pl.term, pl.stop, pl.loopEnded = term, stop, ended
	pl.mu.Unlock()
	ok := pl.d.spawn(func() {
		defer close(ended)
		if before != nil {
			<-before
		}
		pl.run(term, stop)
	})
	if !ok {
		close(ended)
	}
}

// endTerm ends a term.
func (pl *partitionLeader) endTerm(term uint64) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	if pl.term != term || term == 0 {
		return
	}
	pl.term, pl.serving = 0, false
	pl.d.ledPartitions.Add(-1)
	for _, w := range pl.windows {
		pl.closeWindowLocked(w)
	}
	close(pl.stop)
}

// registerLease makes a lease known that was granted in the given term. It answers
// false if the partition was led anew since, which has found the lease itself.
func (pl *partitionLeader) registerLease(l *openLease, term uint64) bool {
	pl.mu.Lock()
	if pl.term != term || !pl.serving {
		pl.mu.Unlock()
		return false
	}
	key := l.key()
	if old := pl.leases[key]; old != nil {
		pl.deadlines.Remove(&old.deadline) // ended: its session has yet to hear of it
	}
	pl.leases[key] = l
	earliest := pl.deadlines.Set(&l.deadline, l.restart(pl.d.mono()))
	pl.mu.Unlock()
	if earliest {
		pl.wake()
	}
	return true
}

// removeLease removes a lease that ended.
func (pl *partitionLeader) removeLease(l *openLease) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	if pl.leases[l.key()] == l {
		delete(pl.leases, l.key())
	}
	pl.deadlines.Remove(&l.deadline)
}

// extendLease counts the lease from now on again, here: a settlement that took effect
// shows that the worker lives. What was promised to it stays.
func (pl *partitionLeader) extendLease(l *openLease) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	if pl.leases[l.key()] == l && !l.expiring {
		pl.deadlines.Set(&l.deadline, l.restart(pl.d.mono()))
	}
}

// findLease returns the lane's lease, if this node leads the partition and knows one.
func (pl *partitionLeader) findLease(g repository.GroupID, repo string) (l *openLease, serving bool) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	return pl.leases[laneKey{g, repo}], pl.serving
}

// expireLeases has the leases taken away whose time is up, and returns when to look
// again, at next at the latest.
func (pl *partitionLeader) expireLeases(next time.Duration) time.Duration {
	cb := pl.d.newBatch()
	defer cb.submit()
	pl.mu.Lock()
	defer pl.mu.Unlock()
	if !pl.serving {
		return next
	}
	now := pl.d.mono()
	for {
		d, ok := pl.deadlines.Due(now)
		if !ok {
			if at, ok := pl.deadlines.Next(); ok {
				next = min(next, at)
			}
			return next
		}
		l := d.Value
		l.expiring = true
		op := pl.d.newSettleOp()
		op.l, op.s, op.k, op.expire = l, l.s, pl, true
		op.cmd = repository.Settle{Group: l.s.g.id, Repo: nocopy.Bytes(l.repo), Token: l.token, Kind: l.expiryKind()}
		l.s.refs.Add(1)
		cb.settles = append(cb.settles, op)
	}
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

// retryExpiry gives a lease another while whose expiry was not decided.
func (pl *partitionLeader) retryExpiry(l *openLease) {
	pl.mu.Lock()
	l.expiring = false
	again := pl.serving && pl.leases[l.key()] == l
	if again {
		pl.deadlines.Set(&l.deadline, pl.d.mono()+refuse.RetrySoon)
	}
	pl.mu.Unlock()
	if again {
		pl.wake()
	}
}
