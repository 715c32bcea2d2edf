package actors

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/waystation/waystation/actors/intake"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/prefetch"
)

// Offer takes a frame in. Each of its packets is answered once through sink, now
// or later; f.Release is called when the frame's bytes are not needed any more.
// Offer validates the packets itself. It does not block but for the microseconds
// in which a passivated actor makes room for its next incarnation.
func (r *Relay) Offer(f *Frame, sink Sink) {
	in := r.newInboundFrame(f, sink)
	defer in.unref(1)
	in.groupByRepo(&r.cfg.Limits, r.cfg.HashSeed)
	defer func() { r.sendResults(sink, in.results) }()
	if r.draining.Load() {
		for i := range in.batches {
			in.refuseChain(in.batches[i].head, refuse.Stopping)
		}
		return
	}
	if len(in.batches) == 0 {
		return
	}
	in.findActors()
	r.intake.reserve(in)
	for i := range in.batches {
		switch o := &in.batches[i]; {
		case o.count > 0:
			in.post(o)
		case o.repo != nil: // it had no room
			o.repo.mailbox.skipPost()
		}
	}
}

// sendResults counts and hands out answers of one frame.
func (r *Relay) sendResults(sink Sink, rs []PublishResult) {
	if len(rs) == 0 {
		return
	}
	refused := refusalCounter{metrics: r.metrics}
	duplicates := 0
	for i := range rs {
		if rs[i].Refusal != nil {
			refused.add(rs[i].Refusal)
		} else {
			duplicates++ // what is answered without an entry was accepted before
		}
	}
	refused.flush()
	if duplicates > 0 {
		r.metrics.deduplicated.Add(float64(duplicates))
	}
	sink.Results(rs)
}

// findActors finds the residents. An offer that has none is refused and emptied.
func (in *inboundFrame) findActors() {
	r := in.relay
	for i := range in.batches {
		o := &in.batches[i]
		p := r.partitions[partitionOfHash(o.hash, len(r.partitions))]
		x, refusal := p.registry.find(o.hash, in.packet(o.head).Repo)
		if refusal != nil {
			in.refuseChain(o.head, refusal)
			o.count, o.bytes = 0, 0
			continue
		}
		o.repo = x
		prefetch.Object(x) // for post
	}
}

// refuseChain answers the packets of a chain from at on.
func (in *inboundFrame) refuseChain(at int32, refusal *refuse.Refusal) {
	for ; at != endOfChain; at = in.next[at] {
		in.results = append(in.results, in.refusedResult(at, refusal))
	}
}

// post hands an offer to its actor. From a successful TryPost on it is the
// actor's.
func (in *inboundFrame) post(o *repoBatch) {
	r, x := in.relay, o.repo
	x.usedAt.Store(int64(in.arrived))
	in.refs.Add(int32(o.count) + 1)
	for {
		err := x.mailbox.TryPost(o, o.count, o.bytes)
		if err == nil {
			return
		}
		var refusal *refuse.Refusal
		if errors.Is(err, ErrMailboxClosed) {
			// Its actor is going. There is no next one before it is gone, or two would answer
			// for one repository.
			<-x.done
			next, why := x.partition.registry.find(o.hash, x.name)
			if why == nil {
				r.intake.move(x, next, o.bytes)
				o.repo, x = next, next
				continue
			}
			refusal = why
		} else {
			refusal = refusedMailboxFull.ForRepository(x.name, r.drainRetryDelay(x))
		}
		in.refuseChain(o.head, refusal)
		r.intake.release(x, o.bytes)
		x.mailbox.skipPost()
		in.refs.Add(int32(-o.count - 1)) // Offer itself holds one
		return
	}
}

// refuse answers the packets of an offer that was admitted and is not handled.
func (o *repoBatch) refuse(refusal *refuse.Refusal) {
	in, x := o.in, o.repo
	rs := make([]PublishResult, 0, o.count)
	for at := o.head; at != endOfChain; at = in.next[at] {
		rs = append(rs, in.refusedResult(at, refusal))
	}
	in.relay.sendResults(in.sink, rs)
	in.relay.intake.release(x, o.bytes)
	in.unref(o.count + 1)
}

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
