package delivery

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// lender divides a group's cluster-wide limits among the partitions that ask for a part. It runs for one term, on the leader of the one
// partition that manages these limits. Its goroutine runs only while requests arrive. borrower.go has the protocol.
type lender struct {
	pl     *partitionLeader
	group  repository.GroupID
	ctx    context.Context // cancelled when the term ends
	wakeup chan struct{}

	// accounts caches each partition's loan, which takes a read of all loans to compute. Only the method run uses the cache.
	accounts map[repository.PartitionID]repository.Lender

	mu      sync.Mutex // may be locked inside Partition.View
	queue   lease.Lender
	callers map[repository.PartitionID]*caller
	running bool
}

// caller describes the latest Borrow call from one partition.
type caller struct {
	term, number uint64
	at           time.Duration
	last         bool
	answer       chan lease.ShareAnswer // nil once the call is answered
}

const (
	// auditEvery is how often a lender checks the loans of all partitions.
	auditEvery = time.Second
	// If a partition makes no new call within callerExpiry, it loses its place in the queue.
	callerExpiry = callTimeout + time.Second
)

// Borrow implements peerv1.PeerServer.
func (d *Service) Borrow(ctx context.Context, q *peerv1.BorrowRequest) (*peerv1.BorrowResponse, error) {
	request, err := decodeRequest(q)
	if err != nil || int(q.GetPartition()) >= len(d.leaders) {
		return nil, refusedLoan
	}
	l := d.homeOf(q.GetGroup()).lenderFor(repository.GroupID(q.GetGroup()))
	if l == nil {
		return nil, refuse.NotLeader
	}
	answer := make(chan lease.ShareAnswer, 1)
	if !l.put(repository.PartitionID(q.GetPartition()), &request, &caller{q.GetTerm(), q.GetNumber(), d.mono(), request.Last, answer}) {
		return nil, refuse.NotLeader
	}
	select {
	case x := <-answer:
		return &peerv1.BorrowResponse{Loan: x.Loan.Append(nil), Cap: x.Cap[:], Overdrawn: x.Overdrawn, Served: x.Served, ByPriority: x.ByPriority, Queued: x.Queued, Lacks: uint32(x.Lacks)}, nil
	case <-l.ctx.Done():
		return nil, refuse.NotLeader
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (pl *partitionLeader) lenderFor(id repository.GroupID) *lender {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	l := pl.lenders[id]
	if l == nil && pl.term != 0 {
		l = &lender{pl: pl, group: id, ctx: pl.termCtx, wakeup: make(chan struct{}, 1), callers: map[repository.PartitionID]*caller{}}
		pl.lenders[id] = l
	}
	return l
}

// put queues a request. It returns false if a newer request from the same partition has already arrived.
func (l *lender) put(p repository.PartitionID, q *lease.ShareRequest, c *caller) bool {
	l.mu.Lock()
	if old := l.callers[p]; old != nil && (old.term > c.term || old.term == c.term && old.number > c.number) {
		l.mu.Unlock()
		return false
	}
	l.callers[p] = c
	l.queue.Put(p, q)
	start := !l.running
	l.running = true
	l.mu.Unlock()
	if start {
		l.pl.service.spawn(l.run)
	}
	cadence.Wake(l.wakeup)
	return true
}

// run proposes loans and answers requests, until no partition sends requests any more.
func (l *lender) run() {
	var proposed []repository.Lend
	l.accounts = map[repository.PartitionID]repository.Lender{}
	auditedAt := l.pl.service.mono() - auditEvery
	for l.ctx.Err() == nil {
		if now := l.pl.service.mono(); now-auditedAt >= auditEvery {
			auditedAt, proposed = now, nil
			l.audit()
		}
		lends, wait, err := l.plan()
		if err == nil && len(lends) > 0 && !slices.Equal(lends, proposed) { // commands that had no effect are repeated only after the next audit
			err = l.pl.await(l.ctx, func(e *repository.EntryBuilder) {
				for i := range lends {
					e.AddLend(&lends[i])
				}
			})
			for i := range lends {
				delete(l.accounts, lends[i].Partition)
			}
			if err == nil {
				proposed = lends
				continue
			}
		}
		if len(lends) == 0 {
			proposed = nil
		}
		if err != nil {
			l.pl.service.log.Debug("lend share", "partition", l.pl.partition.ID(), "error", err)
			wait = refuse.RetrySoon
		}
		if l.rest() {
			return
		}
		cadence.SleepOrWake(l.ctx, wait, l.wakeup)
	}
}

// plan answers each open call whose answer has changed or that has waited long enough. It returns the commands to propose, and the delay
// until plan must be called again.
func (l *lender) plan() (lends []repository.Lend, wait time.Duration, err error) {
	now, nowMs := l.pl.service.mono(), l.pl.service.cfg.NowMs()
	wait = auditEvery
	err = l.pl.partition.View(func(m *repository.View) error {
		own, err := m.Lender(l.group, l.pl.partition.ID(), nowMs)
		if err != nil {
			return err
		}
		if left := own.Loan.Hold.UntilMs - nowMs; left > 0 {
			wait = min(wait, time.Duration(left)*time.Millisecond)
		}
		home := lease.Home{Group: l.group, Limit: limitsOf(m, l.group), Free: own.Free, Overdrawn: own.Overdrawn}
		for r, share := range own.Loan.Share() { // subtract the home partition's own debt, which own.Free still includes
			home.Free[r] -= min(home.Free[r], max(own.Used[r], share)-share)
		}
		home.Account = func(p repository.PartitionID) (repository.Loan, repository.Amount) {
			x, failed := l.account(m, p, own.Loan.Hold)
			err = cmp.Or(err, failed)
			return x.Loan, x.Used
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		var replies []lease.Reply
		if lends, replies = l.queue.Plan(&home); err == nil {
			l.reply(replies, now)
		}
		return err
	})
	return lends, wait, err
}

// reply answers the open calls whose answer has changed or that are about to time out. The caller holds l.mu.
func (l *lender) reply(replies []lease.Reply, now time.Duration) {
	for i := range replies {
		x := &replies[i]
		if c := l.callers[x.Partition]; c.answer != nil && (x.Due || now-c.at >= pollWait-auditEvery) {
			c.answer <- x.ShareAnswer
			if c.answer = nil; c.last {
				l.queue.Remove(x.Partition)
			}
		}
	}
}

func limitsOf(m *repository.View, id repository.GroupID) repository.Amount {
	c, _ := m.GroupByID(id)
	return configuredLimits(&c)
}

func configuredLimits(c *repository.GroupConfig) repository.Amount {
	return repository.Amount{repository.ResourcePackets: c.RateLimit, repository.ResourceCost: c.Budget, repository.ResourceSlots: c.MaxInFlight}
}

// account returns a partition's loan, from the cache if possible. It reads the loan again if the group's hold has changed. It also
// does so if the partition has reported using more than it borrowed, because such a report expires.
func (l *lender) account(m *repository.View, p repository.PartitionID, hold repository.Hold) (x repository.Lender, err error) {
	x, ok := l.accounts[p]
	if ok && x.Loan.Hold == hold && x.Used == (repository.Amount{}) {
		return x, nil
	}
	if x, err = m.Lender(l.group, p, l.pl.service.cfg.NowMs()); err == nil {
		l.accounts[p] = x
	}
	return x, err
}

// audit notifies the partitions that have borrowed a part of the limits but have stopped calling. This can happen if a partition's leader
// was replaced before it learned of a loan, or before it could report that it had returned a loan.
func (l *lender) audit() {
	d := l.pl.service
	var silent []*partitionLeader
	err := l.pl.partition.View(func(m *repository.View) error {
		a, _ := m.Allowance(l.group, d.cfg.NowMs())
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, pl := range d.leaders {
			if c := l.callers[pl.partition.ID()]; c != nil && (!c.last || c.answer != nil) {
				continue
			}
			x, err := l.account(m, pl.partition.ID(), a.Loan.Hold)
			if err != nil {
				return err
			}
			if x.Loan.Share() != (repository.Amount{}) {
				silent = append(silent, pl)
			}
		}
		return nil
	})
	if err != nil {
		return // ignore the error, because lender.plan gets it too
	}
	for _, pl := range silent {
		d.spawn(func() { _ = d.notify(l.ctx, pl, l.group, repository.Hold{}) }) // after an error, the next audit retries
	}
}

// rest forgets the partitions that have stopped calling. If none is left, it returns true, and the goroutine must end.
func (l *lender) rest() bool {
	now := l.pl.service.mono()
	l.mu.Lock()
	defer l.mu.Unlock()
	for p, c := range l.callers {
		if now-c.at >= callerExpiry {
			delete(l.callers, p)
			l.queue.Remove(p)
		}
	}
	l.running = len(l.callers) > 0
	return !l.running
}
