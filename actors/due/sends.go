package due

import (
	"context"
	"sync"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// receiptWait limits how long a silent target delays the partition's other sends. A packet without an answer is sent again.
const receiptWait = time.Second

var refusedUnanswered = &refuse.Refusal{Code: refuse.CodeUnknown, Message: "the leader of the target's partition has not answered"}

// heldCheckMs is how often a partition with sends checks whether a hold has ended.
const heldCheckMs = 10

// HoldSends keeps this node from publishing sends until ctx ends, which must have a deadline. It blocks until the running rounds have
// ended, and returns ctx's error if that ends first. Settlements continue, and their sends wait at the source.
func (r *Runner) HoldSends(ctx context.Context) error {
	r.holds.Add(1)
	context.AfterFunc(ctx, func() { r.holds.Add(-1) })
	for r.sending.Load() > 0 {
		if err := cadence.Wait(ctx, time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

func (r *Runner) publishSends(ctx context.Context, p *actors.Partition) (nextMs int64, err error) {
	r.sending.Add(1) // before the check, so that HoldSends waits for each round that has passed it
	defer r.sending.Add(-1)
	if r.holds.Load() > 0 {
		return r.cfg.NowMs() + heldCheckMs, nil
	}
	var list []repository.DueSends
	err = p.View(func(m *repository.View) (err error) {
		list, nextMs, err = m.DueSends(r.cfg.NowMs(), round)
		return err
	})
	if len(list) == 0 || err != nil {
		return nextMs, err
	}
	refusals, outcomes, accepted := r.offer(ctx, list), make([]repository.Sent, len(list)), 0
	for i := range list {
		n := len(list[i].Packets)
		outcomes[i], refusals = OutcomeOf(&list[i], refusals[:n]), refusals[n:]
		if accepted += outcomes[i].Accepted; outcomes[i].Accepted < n {
			r.refused.Inc()
		}
	}
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	err = cadence.Await(ctx, func(done func(error)) {
		p.Command(func(e *repository.EntryBuilder) {
			for i := range list {
				e.AddSent(&list[i], outcomes[i])
			}
		}, func(_ *repository.Results, err error) { done(err) })
	})
	if err == nil {
		r.sent.Add(float64(accepted))
	}
	return 0, err
}

// OutcomeOf sums up the answers to the packets of one queue. A nil refusal is a receipt. It is a pure function, which the simulator runs too.
func OutcomeOf(q *repository.DueSends, refusals []*refuse.Refusal) (x repository.Sent) {
	for _, why := range refusals {
		if why == nil || wasAccepted(why) {
			x.Accepted++
			continue
		}
		x.Refusal = why.Error()
		x.Forgotten = x.Accepted == 0 && (why.Code == refuse.CodeUnknownProducer || why.Code == refuse.CodeGap && why.Expected < q.First-q.Base)
		break
	}
	return x
}

// wasAccepted reports whether a refusal proves that the target has accepted the packet earlier: it knows a later epoch, or no longer has the
// position's receipt.
func wasAccepted(why *refuse.Refusal) bool {
	return why.Code == refuse.CodeFenced || why.Code == refuse.CodeAcceptedEarlier
}

// offer publishes the packets of all queues, and returns their answers in the same order.
func (r *Runner) offer(ctx context.Context, list []repository.DueSends) []*refuse.Refusal {
	sink := &answers{done: make(chan struct{})}
	frames := map[namespace.ID]*actors.Frame{}
	for i := range list {
		id := namespace.Of(list[i].Source)
		for _, raw := range list[i].Packets {
			if frames[id] == nil {
				frames[id] = &actors.Frame{Namespace: id}
			}
			var packet wire.Packet
			_ = packet.Parse(raw) // an error is also stored in the packet, which the relay then refuses
			f := frames[id]
			f.Packets, f.Indexes, f.Bytes = append(f.Packets, packet), append(f.Indexes, uint64(len(sink.refusals))), f.Bytes+len(raw)
			sink.refusals = append(sink.refusals, refusedUnanswered)
		}
	}
	if sink.missing = len(sink.refusals); sink.missing == 0 {
		return nil
	}
	for _, f := range frames {
		r.cfg.Offer(f, sink)
	}
	ctx, cancel := context.WithTimeout(ctx, receiptWait)
	defer cancel()
	cadence.Receive(ctx, sink.done)
	sink.mu.Lock()
	defer sink.mu.Unlock()
	return append([]*refuse.Refusal(nil), sink.refusals...)
}

// answers collects the answers of one round.
type answers struct {
	mu       sync.Mutex
	refusals []*refuse.Refusal
	missing  int
	done     chan struct{} // closed with the last answer
}

// Results implements actors.Sink.
func (a *answers) Results(rs []actors.PublishResult) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := range rs {
		a.refusals[rs[i].Index] = rs[i].Refusal
	}
	if a.missing -= len(rs); a.missing == 0 && len(rs) > 0 {
		close(a.done)
	}
}
