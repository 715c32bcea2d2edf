package actors

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// packetOverhead is charged for each packet's bookkeeping, so that the byte limits also bound the
// number of tiny packets.
const packetOverhead = 64

// chargedBytes is a packet's size for all byte limits, and about its size in an entry.
func chargedBytes(p *wire.Packet) int { return len(p.Raw) + len(p.ID) + packetOverhead }

// intakeBudget is the node's intake.Budget with its lock.
type intakeBudget struct {
	mu           sync.Mutex
	budget       intake.Budget
	drainedBytes atomic.Int64 // total of all answered entries; gives the drain rate
}

// IntakeBytes returns the size of the packets that this node has admitted and not proposed yet.
func (r *Relay) IntakeBytes() int { return r.intake.used() }

func (b *intakeBudget) used() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.budget.Used()
}

// reserve charges all batches of a frame under one lock. A batch that does not fit keeps the
// leading packets that do, and the others are refused.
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

// move transfers n charged bytes from a stopped actor to its successor.
func (b *intakeBudget) move(from, to *activeRepo, n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.budget.Move(&from.budgetShare, &to.budgetShare, n)
}

// drainRetryDelay estimates how long it takes until the repository's queue is half as long.
func (r *Relay) drainRetryDelay(x *activeRepo) time.Duration {
	r.intake.mu.Lock()
	defer r.intake.mu.Unlock()
	return r.intake.budget.RetryDrained(&x.budgetShare, r.now(), r.intake.drainedBytes.Load())
}
