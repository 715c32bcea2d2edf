package actors

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/messages/wire"
)

// packetOverhead is charged for each packet beside its bytes: what is kept about
// it, so that many tiny packets are bounded as well.
const packetOverhead = 64

// chargedBytes is what a packet counts in every bound of bytes, and about what it takes
// in an entry.
func chargedBytes(p *wire.Packet) int { return len(p.Raw) + len(p.ID) + packetOverhead }

// intakeBudget is the node's intake.Budget with its lock.
type intakeBudget struct {
	mu           sync.Mutex
	budget       intake.Budget
	drainedBytes atomic.Int64 // that were ever drained
}

func (b *intakeBudget) init(limit int) { b.budget = intake.NewBudget(limit) }

func (b *intakeBudget) used() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.budget.Used()
}

// reserve charges a frame's offers, under one lock. An offer that has no room as a
// whole keeps the packets in front that have; the others are refused.
func (b *intakeBudget) reserve(in *inboundFrame) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range in.batches {
		o := &in.batches[i]
		if o.count == 0 || b.budget.ReserveAll(&o.repo.budgetShare, o.bytes) {
			continue
		}
		b.reservePrefix(in, o)
	}
}

func (b *intakeBudget) reservePrefix(in *inboundFrame, o *repoBatch) {
	count, bytes, last, at := 0, 0, int32(endOfChain), o.head
	for at != endOfChain {
		n := chargedBytes(in.packet(at))
		if !b.budget.Reserve(&o.repo.budgetShare, n) {
			break
		}
		count, bytes, last = count+1, bytes+n, at
		at = in.next[at]
	}
	wait := b.budget.RetryAfter(&o.repo.budgetShare, o.bytes-bytes, in.relay.now(), b.drainedBytes.Load())
	in.refuseChain(at, refusedBudget.ForRepository(o.repo.name, wait))
	o.count, o.bytes, o.tail = count, bytes, last
	if last != endOfChain {
		in.next[last] = endOfChain
	}
}

func (b *intakeBudget) release(r *activeRepo, n int) {
	if n == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.budget.Release(&r.budgetShare, n)
}

func (b *intakeBudget) releaseRepos(groups []repoSpan) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range groups {
		b.budget.Release(&groups[i].repo.budgetShare, groups[i].bytes)
	}
}

// move hands what one incarnation holds to the next. The bytes stay charged.
func (b *intakeBudget) move(from, to *activeRepo, n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.budget.Move(&from.budgetShare, &to.budgetShare, n)
}

func (b *intakeBudget) addDrained(n int) { b.drainedBytes.Add(int64(n)) }

// drainRetryDelay is when a resident's queue is likely to be half as long.
func (r *Relay) drainRetryDelay(x *activeRepo) time.Duration {
	r.intake.mu.Lock()
	defer r.intake.mu.Unlock()
	return r.intake.budget.RetryDrained(&x.budgetShare, r.now(), r.intake.drainedBytes.Load())
}
