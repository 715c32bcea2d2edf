package delivery

import (
	"context"
	"sync"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

// lender drives a fair.Lender, during one term. Its goroutine runs only while requests arrive.
type lender struct {
	pl     *partitionLeader
	ctx    context.Context // cancelled when the term ends
	runner *runner

	mu    sync.Mutex // may be locked inside Partition.View
	core  *fair.Lender
	calls map[fair.Caller]chan fair.ShareAnswer // the latest call of each
}

// Borrow implements peerv1.PeerServer.
func (d *Service) Borrow(ctx context.Context, q *peerv1.BorrowRequest) (*peerv1.BorrowResponse, error) {
	request, err := decodeRequest(q)
	if err != nil {
		return nil, refusedLoan
	}
	l := d.leaders.Get(request.Pool.HomeIn(d.layout())).lenderFor(request.Pool)
	if l == nil || !d.isLive(q.GetPartition()) {
		return nil, refuse.NotLeader
	}
	caller, answer := fair.Caller{Group: request.Group, Partition: repository.PartitionID(q.GetPartition())}, make(chan fair.ShareAnswer, 1)
	l.mu.Lock()
	newest := l.core.Put(caller, &request, q.GetTerm(), q.GetNumber(), d.now())
	if newest {
		l.calls[caller] = answer
	}
	l.mu.Unlock()
	if !newest {
		return nil, refuse.NotLeader
	}
	l.runner.wake(d, l.run)
	select {
	case x := <-answer:
		return encodeAnswer(&x), nil
	case <-l.ctx.Done():
		return nil, refuse.NotLeader
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (pl *partitionLeader) lenderFor(pool repository.Pool) *lender {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	l := pl.lenders[pool]
	if l == nil && pl.term != 0 {
		l = &lender{pl: pl, ctx: pl.termCtx, runner: newRunner(), core: fair.NewLender(pool), calls: map[fair.Caller]chan fair.ShareAnswer{}}
		pl.lenders[pool] = l
	}
	return l
}

// run carries out the core's steps, until it rests.
func (l *lender) run() {
	d := l.pl.service
	for l.ctx.Err() == nil {
		step, err := l.next()
		for _, x := range step.Notify {
			d.spawn(func() { _ = d.notify(l.ctx, x.Partition, x.Group, repository.Hold{}) }) // after an error, the next audit retries
		}
		switch {
		case step.Rest:
			return
		case len(step.Propose) > 0:
			err = l.pl.await(l.ctx, func(e *repository.EntryBuilder) {
				for i := range step.Propose {
					e.AddLend(&step.Propose[i])
				}
			})
			l.mu.Lock()
			l.core.Proposed(err == nil, d.now())
			l.mu.Unlock()
		default:
			cadence.SleepOrWake(l.ctx, step.Wait, l.runner.wakeup)
		}
		if err != nil {
			d.log.Debug("lend share", "partition", l.pl.partition.ID(), "error", err)
		}
	}
}

// next returns the core's next step, and sends its replies.
func (l *lender) next() (step fair.LendStep, err error) {
	step.Wait = refuse.RetrySoon // for an unreadable state
	err = l.pl.partition.View(func(m *repository.View) (err error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		step, err = l.core.Next(m, l.pl.service.layout(), l.pl.service.now())
		for _, x := range step.Replies {
			l.calls[x.Caller] <- x.ShareAnswer
			delete(l.calls, x.Caller)
		}
		return err
	})
	return step, err
}
