package lease

import (
	"cmp"

	"github.com/waystation/waystation/actors/repository"
)

// maxStepBytes limits the total size of the results and next packets in one step. Without the limit, one settle command
// could produce a raft entry of 32 MiB. A single result may exceed the limit.
const maxStepBytes = 512 << 10

// Step is one settle command to propose. Its slices belong to the batch, and are valid until
// StepApplied or StepFailed.
type Step struct {
	// ID identifies the step within its batch, for IsCurrentStep.
	ID uint32
	// Settle is the command to propose. The caller must set its fields Group, Repo and Token.
	repository.Settle
}

// NextStep returns the next step to propose. ok is false if there is none, or if a step is in flight.
func (b *Batch[T]) NextStep() (s Step, ok bool) {
	if b.stepInFlight || b.ended {
		return Step{}, false
	}
	to, size := b.donePrefix()
	if to > b.durableEnd {
		s.Through = b.items[to-1].Seq
	}
	b.results = b.results[:0]
	for i := b.durableEnd; i < to; i++ {
		b.addDone(&s, &b.items[i])
	}
	ends := b.addAhead(&s, to, size) && to == b.stopIndex && b.stopIndex < len(b.items)
	if seq := b.failureAhead(); seq != b.returnedFrom {
		s.Failed = seq
	}
	if to == b.durableEnd && !ends && len(s.Ahead) == 0 && s.Failed == 0 {
		return Step{}, false
	}
	s.Results, b.stepAhead, b.stepReturnsFrom = b.results, s.Ahead, s.Failed
	b.stepID++
	s.ID = b.stepID
	b.stepEnd, b.stepInFlight, b.stepReportsFailure = to, true, ends && b.failIndex >= 0
	if b.stepReportsFailure {
		s.addExtras(b.items[b.failIndex].extras)
	}
	if ends {
		s.Unstarted = b.Unstarted()
	}
	switch {
	case !ends:
		s.Kind = repository.SettleDone
	case b.failIndex < 0, b.failOutcome == Release:
		s.Kind = repository.SettleRelease
	default:
		s.Kind, s.Failed, s.Error, s.RetryAfterMs = repository.SettleRetry, b.items[b.failIndex].Seq, b.failDetail.Text, b.failDetail.AfterMs
		s.Uncharged = b.failDetail.Uncharged
		if b.failOutcome == Dead {
			s.Kind, s.RetryAfterMs, s.Uncharged = repository.SettleDead, 0, false
		}
	}
	return s, true
}

// addDone adds the result and the extras of a packet that is done.
func (b *Batch[T]) addDone(s *Step, it *LeasedPacket) {
	if it.stepBytes() > 0 || it.extras != nil && it.extras.Effects.State != nil {
		b.results = append(b.results, it.settleResult())
	}
	s.addExtras(it.extras)
}

// addExtras copies a settlement's cost and hold into the command. One cost is enough: with a budget, a lease has only one packet.
func (s *Step) addExtras(x *Extras) {
	if x != nil {
		s.Cost, s.HoldGroup, s.HoldTenant, s.Paid = x.Cost, x.HoldGroup, x.HoldTenant, x.Paid
	}
}

func (it *LeasedPacket) settleResult() (x repository.SettleResult) {
	if it.extras != nil {
		x = it.extras.Effects
	}
	x.Seq, x.Result = it.Seq, it.result
	return x
}

func (it *LeasedPacket) stepBytes() int {
	if it.extras == nil {
		return len(it.result)
	}
	return len(it.result) + it.extras.Effects.Size()
}

func (it *LeasedPacket) needsFollowing() bool {
	return it.done && it.extras != nil && it.extras.WithFollowing
}

// Overtake stops waiting for the settle command in flight if all later packets are done too. NextStep then returns a command that completes
// the lease. The new command repeats the packets of the command in flight, so it does not matter when or whether the older command is
// applied. Overtake does nothing if a settlement has a result, a cost, a hold or other effects, because these would be written twice.
func (b *Batch[T]) Overtake() {
	if !b.stepInFlight || b.stepEnd == len(b.items) || b.stopIndex < len(b.items) {
		return
	}
	for i := len(b.items) - 1; i >= b.durableEnd; i-- {
		if !b.items[i].done || len(b.items[i].result) > 0 || b.items[i].extras != nil {
			return
		}
	}
	b.stepInFlight = false
}

// donePrefix returns the end of the done items that the next step can settle within maxStepBytes. Items that WithFollowing
// joins are never split between steps. The size counts all examined items, so it exceeds the limit if the limit has ended the prefix.
func (b *Batch[T]) donePrefix() (to, size int) {
	to = b.durableEnd
	for i := to; i < b.stopIndex && b.items[i].done; i++ {
		size += b.items[i].stepBytes()
		if size > maxStepBytes && to > b.durableEnd {
			break
		}
		if !b.items[i].needsFollowing() {
			to = i + 1
		}
	}
	return to, size
}

// JoinedBytes returns the size of the effects that would have to share a step with a packet's settlement, because of WithFollowing.
func (b *Batch[T]) JoinedBytes(seq repository.Seq) (size int) {
	at, _ := b.find(seq)
	for i := at - 1; i >= b.durableEnd && b.items[i].needsFollowing(); i-- {
		size += b.items[i].stepBytes()
	}
	return size
}

// StepInFlight reports whether a step is in flight.
func (b *Batch[T]) StepInFlight() bool { return b.stepInFlight }

// IsCurrentStep reports whether the step with this ID is still in flight. If End or Suspend has cancelled
// it, its tickets are already answered. After Overtake, the next step answers them.
func (b *Batch[T]) IsCurrentStep(id uint32) bool { return b.stepInFlight && b.stepID == id }

// StepCompletesLease reports whether the step in flight ends the lease with every packet done.
func (b *Batch[T]) StepCompletesLease() bool { return b.stepInFlight && b.stepEnd == len(b.items) }

// StepApplied records that the step in flight took effect; ended says whether it ended the lease. It
// appends the answers that are now decided to dst, and returns the newly settled items, including a
// failed one.
func (b *Batch[T]) StepApplied(ended bool, dst []SettleReply[T]) (answers []SettleReply[T], settled []LeasedPacket) {
	from, last := b.durableEnd, b.stepEnd
	settledTo := last
	if b.stepReportsFailure {
		last++
	}
	if b.failOutcome != Release {
		settledTo = last
	}
	b.durableEnd, b.stepInFlight, b.ended = b.stepEnd, false, ended
	b.returnedFrom = cmp.Or(b.stepReturnsFrom, b.returnedFrom)
	settled = b.aheadApplied(b.items[from:settledTo])
	kept := b.tickets[:0]
	for _, w := range b.tickets {
		switch {
		case w.at < last || b.items[w.at].durableAhead:
			dst = append(dst, b.ticketAnswer(w, false))
		case b.ended:
			dst = append(dst, b.ticketAnswer(w, true))
		default:
			kept = append(kept, w)
		}
	}
	b.tickets = kept
	return dst, settled
}

// StepFailed records that the step in flight did not take effect, or that its outcome is unknown. It
// forgets all settlements that are not durable and appends their tickets to dst, so that the worker
// can send them again.
func (b *Batch[T]) StepFailed(dst []SettleReply[T]) []SettleReply[T] {
	b.stepInFlight, b.stepReportsFailure, b.stepHasFailed = false, false, true
	for i := b.durableEnd; i < len(b.items); i++ {
		if it := &b.items[i]; !it.durableAhead {
			it.done, it.mayGoAhead, it.result, it.extras = false, false, nil, nil
		}
	}
	// Delivered packets may be settled again. Undelivered packets after stopIndex stay excluded,
	// because their credit was released.
	b.failIndex, b.failDetail, b.stopIndex = -1, FailureDetail{}, max(b.stopIndex, b.delivered)
	b.MarkReturned(b.returnedFrom)
	for _, w := range b.tickets {
		dst = append(dst, b.ticketAnswer(w, false))
	}
	b.tickets = b.tickets[:0]
	return dst
}
