package delivery

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/parallel"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// borrower drives a fair.Borrower, during one term. A group has one only if it has had a limit or a hold. Its goroutine runs only while
// the partition has or wants a share.
type borrower struct {
	pl      *partitionLeader
	group   repository.GroupID
	ctx     context.Context // cancelled when the term ends
	runner  *runner
	inForce atomic.Bool // true if the group had a limit or a hold at the last check

	mu   *sync.Mutex // the scheduler's lock
	core *fair.Borrower
}

// borrowerFor returns the group's borrower, and creates it if necessary. It returns nil if this node does not lead the partition.
func (pl *partitionLeader) borrowerFor(id repository.GroupID) *borrower {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	b, d := pl.borrowers[id], pl.service
	if b != nil || pl.term == 0 {
		return b
	}
	b = &borrower{pl: pl, group: id, ctx: pl.termCtx, runner: newRunner(), mu: d.schedulerLock(id), core: fair.NewBorrower(id, pl, d.now())}
	b.inForce.Store(true)
	pl.borrowers[id] = b
	pl.attachBorrowerLocked(id)
	return b
}

// attachBorrowerLocked joins a group's window and its borrower, if both exist. The caller holds pl.mu.
func (pl *partitionLeader) attachBorrowerLocked(id repository.GroupID) {
	if w, b := pl.windows[id], pl.borrowers[id]; w != nil && b != nil {
		w.change(func() {
			w.Attach(b.core)
			w.borrower.Store(b)
		})
	}
}

// reviewLimits wakes the borrowers and lenders of groups whose settings or leader have changed.
func (pl *partitionLeader) reviewLimits(groups []repository.GroupConfig) {
	now := pl.service.cfg.NowMs()
	for i := range groups {
		id, needed := groups[i].ID, false
		_ = pl.partition.View(func(m *repository.View) error { // ignore the error, because the first grant also starts the borrower
			a, inForce := m.Allowance(id, now)
			needed = inForce || a.Share != repository.Amount{}
			return nil
		})
		pl.mu.Lock()
		b, l := pl.borrowers[id], pl.lenders[groups[i].Pool()]
		pl.mu.Unlock()
		if b == nil && needed {
			b = pl.borrowerFor(id)
		}
		b.wake()
		if l != nil {
			cadence.Wake(l.runner.wakeup)
		}
	}
}

// reviewTurns wakes the borrowers after a worker has left. They may have reserved capacity for a lane that only this worker could take.
func (g *consumerGroup) reviewTurns() {
	if !g.variants.Splits() {
		return
	}
	for _, w := range g.windows.All() {
		w.borrower.Load().wake()
	}
}

// wake makes the borrower check whether it must borrow or return a part of the limits. It does not block, and b may be nil.
func (b *borrower) wake() {
	if b != nil {
		b.runner.wake(b.pl.service, b.run)
	}
}

// run carries out the core's steps, until it rests.
func (b *borrower) run() {
	var answers <-chan *fair.ShareAnswer
	abandon, timer := func() {}, time.NewTimer(0)
	defer timer.Stop()
	defer func() { abandon() }()
	for b.ctx.Err() == nil {
		step := b.next()
		switch {
		case step.Rest:
			return
		case step.Read != nil:
			step.Read()
			continue
		case step.Propose != nil:
			err := b.propose(step.Propose)
			b.mu.Lock()
			b.core.Proposed(err == nil, b.pl.service.now())
			b.mu.Unlock()
			continue
		case step.Send != nil:
			abandon()
			answers, abandon = b.send(step.Send)
		}
		timer.Reset(step.Wait)
		select {
		case x := <-answers:
			b.mu.Lock()
			b.core.Receive(x)
			b.mu.Unlock()
		case <-b.runner.wakeup:
		case <-timer.C:
		case <-b.ctx.Done():
		}
	}
}

func (b *borrower) next() fair.Step {
	d, step := b.pl.service, fair.Step{Wait: refuse.RetrySoon} // for an unreadable state
	g, workers := d.knownGroup(b.group), fair.Workers{}
	if g != nil {
		workers = g.connectedWorkers()
		defer g.flush()
	}
	_ = b.pl.withState(b.group, "", func(st *fair.State, now fair.Time) {
		if b.inForce.Store(st.InForce); g != nil && st.Loan.Hold.UntilMs > now.Ms {
			g.everHeld.Store(true)
		}
		step = b.core.Next(st, workers, now)
	})
	if hold := step.Spread; hold.UntilMs != 0 {
		d.spawn(func() { b.spreadHold(hold) })
	}
	return step
}

func (b *borrower) propose(x *repository.Borrow) error {
	return b.pl.await(b.ctx, func(e *repository.EntryBuilder) { e.AddBorrow(x) })
}

// await proposes commands, and blocks until they finish or ctx ends.
func (pl *partitionLeader) await(ctx context.Context, add func(*repository.EntryBuilder)) error {
	return cadence.Await(ctx, func(done func(error)) {
		pl.partition.Command(add, func(_ *repository.Results, err error) { done(err) })
	})
}

// send begins a call to the group's home. The channel gets the answer, or nil after an error.
func (b *borrower) send(q *fair.ShareRequest) (answer <-chan *fair.ShareAnswer, abandon func()) {
	pl, d := b.pl, b.pl.service
	request := encodeRequest(q)
	pl.mu.Lock()
	pl.requests++
	request.Group, request.Partition, request.Term, request.Number = uint32(b.group), uint32(pl.id), pl.term, pl.requests
	pl.mu.Unlock()
	ctx, cancel := context.WithCancel(b.ctx)
	result := make(chan *fair.ShareAnswer, 1)
	var call sync.WaitGroup
	call.Go(func() {
		x, err := decodeAnswer(callLeader(ctx, d, q.Pool.HomeIn(d.layout()), peerv1.Peer_Borrow_FullMethodName, request, d.Borrow))
		if result <- x; err != nil && ctx.Err() == nil {
			d.log.Debug("borrow share", "partition", pl.partition.ID(), "error", err)
		}
	})
	return result, func() { cancel(); call.Wait() }
}

// limitsChanged is called when a new limit or hold takes effect. From then on, each grant in this partition is checked against it.
func (pl *partitionLeader) limitsChanged(id repository.GroupID) {
	if b := pl.borrowerFor(id); b != nil {
		b.inForce.Store(true)
		b.wake()
	}
}

// holdStarted is called when a settlement in this partition has started a group hold.
func (pl *partitionLeader) holdStarted(id repository.GroupID) {
	pl.limitsChanged(id)
	if g := pl.service.knownGroup(id); g != nil {
		pl.service.metrics.holds.With(g.cfg.Load().Name).Add(1)
	}
	pl.service.spawn(func() { pl.announceSharedHold(id) }) // the caller is the partition's loop, which must not wait for a read
}

// announceSharedHold wakes the borrowers of the groups that share a limit with a held group. Apply may have put them on hold too.
func (pl *partitionLeader) announceSharedHold(id repository.GroupID) {
	var members []repository.Home
	_ = pl.partition.View(func(m *repository.View) (err error) { // after an error, each group's next grant here finds the hold
		members, err = m.Homes(id, 0)
		return err
	})
	for i := range members {
		pl.limitsChanged(members[i].Group)
	}
}

// spreadHold sends a hold to all other partitions. It retries until all have received the hold, or the hold is replaced or expires.
func (b *borrower) spreadHold(h repository.Hold) {
	d := b.pl.service
	rest := slices.DeleteFunc(slices.Collect(d.layout().Live()), func(id repository.PartitionID) bool { return id == b.pl.id })
	for current := d.cfg.NowMs() < h.UntilMs; current; {
		errs, asked := parallel.Each(rest, func(id repository.PartitionID) error { return d.notify(b.ctx, id, b.group, h) }), rest
		rest = nil
		for i, id := range asked {
			if errs[i] != nil {
				rest = append(rest, d.layout().Heirs(id)...)
			}
		}
		if len(rest) == 0 || !cadence.Sleep(b.ctx, refuse.RetrySoon) {
			return
		}
		b.mu.Lock()
		current = b.core.Spreads(h, d.now())
		b.mu.Unlock()
	}
}

// notify calls NotifyBorrower on the leader of a partition.
func (d *Service) notify(ctx context.Context, p repository.PartitionID, group repository.GroupID, h repository.Hold) error {
	loan := repository.Loan{Hold: h}
	q := &peerv1.NotifyBorrowerRequest{Group: uint32(group), Partition: uint32(p), Loan: loan.Append(nil)}
	_, err := callLeader(ctx, d, p, peerv1.Peer_NotifyBorrower_FullMethodName, q, d.NotifyBorrower)
	return err
}

// NotifyBorrower implements peerv1.PeerServer.
func (d *Service) NotifyBorrower(_ context.Context, q *peerv1.NotifyBorrowerRequest) (*peerv1.NotifyBorrowerResponse, error) {
	var sent repository.Loan
	if err := sent.Decode(q.GetLoan()); err != nil {
		return nil, refusedLoan
	}
	if !d.isLive(q.GetPartition()) {
		return nil, refuse.NotLeader
	}
	b := d.leaders.Get(repository.PartitionID(q.GetPartition())).borrowerFor(repository.GroupID(q.GetGroup()))
	if b == nil {
		return nil, refuse.NotLeader
	}
	defer b.wake()
	var news *repository.Borrow
	err := b.pl.withState(b.group, "", func(st *fair.State, _ fair.Time) { news = b.core.Notified(st, sent.Hold) })
	if news != nil {
		err = b.propose(news)
		b.inForce.Store(true)
	}
	return &peerv1.NotifyBorrowerResponse{}, err
}
