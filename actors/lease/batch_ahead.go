package lease

import (
	"slices"

	"github.com/waystation/waystation/actors/repository"
)

// The caller may let a settlement "go ahead" of the lease's unsettled earlier packets:
//
//   - Done becomes part of the next step, and a failure of an earlier packet does not undo it.
//   - Retry and Release take effect only after the earlier packets. They are answered once a step has stored that the
//     worker has given up the packet. A new leader knows only that, so it turns a Retry into a Release.
//   - Dead, and a settlement with a cost or a hold, keep waiting, because their answer promises more than that.

// AllowAhead lets a settlement go ahead that SettleWith has held back. It does nothing if there is no such settlement.
func (b *Batch[T]) AllowAhead(seq repository.Seq) {
	if at, ok := b.find(seq); ok && b.recordedOutcome(at) != 0 {
		b.allowAhead(at)
	}
}

func (b *Batch[T]) allowAhead(at int) {
	b.items[at].mayGoAhead, b.aheadEnd = true, max(b.aheadEnd, at+1)
}

// AcceptLate sets whether the group accepts a packet as done after its lease has ended. If so, Done also goes ahead for a
// packet that has left this lease with the failure of an earlier one.
func (b *Batch[T]) AcceptLate(yes bool) { b.acceptsLate = yes }

func (it *LeasedPacket) isDoneAhead() bool { return it.done && it.mayGoAhead }

// MayBeResent reports whether settlements of this lease may have been refused by an earlier leader or a failed step.
// Settlements that a worker has sent in order may then arrive out of order.
func (b *Batch[T]) MayBeResent() bool { return b.inherited || b.stepHasFailed }

// failureAhead returns the failed packet if its settlement is answered before it takes effect. Otherwise it returns 0.
func (b *Batch[T]) failureAhead() repository.Seq {
	if b.failIndex < 0 {
		return 0
	}
	if it := &b.items[b.failIndex]; it.mayGoAhead && b.failOutcome != Dead && it.extras == nil && b.UnsettledBefore(it.Seq) != 0 {
		return it.Seq
	}
	return 0
}

// MarkReturned records the state's GrantResult.ReturnedFrom. It returns the number of packets whose credit is released.
func (b *Batch[T]) MarkReturned(from repository.Seq) (freed int) {
	if from == 0 {
		return 0
	}
	at, _ := b.find(from)
	b.returnedFrom = from
	return b.stopAt(at)
}

// addAhead adds the packets that are done ahead to a step, whose prefix ends at the given index and has the given size.
// It returns false if some of them do not fit.
func (b *Batch[T]) addAhead(s *Step, from, size int) (all bool) {
	for i := from; i < b.aheadEnd; i++ {
		it := &b.items[i]
		if !it.isDoneAhead() || it.durableAhead {
			continue
		}
		if size += it.stepBytes(); size > maxStepBytes && (from > b.durableEnd || len(s.Ahead) > 0) {
			return false
		}
		s.Ahead = append(s.Ahead, it.Seq)
		b.addDone(s, it)
	}
	return true
}

// aheadApplied records that the step's packets that are done ahead are durable. It takes the step's other packets, and
// returns all packets that the step has settled.
func (b *Batch[T]) aheadApplied(prefix []LeasedPacket) (settled []LeasedPacket) {
	settled = slices.Clip(b.withoutDurableAhead(prefix))
	for _, seq := range b.stepAhead {
		at, _ := b.find(seq)
		it := &b.items[at]
		it.durableAhead, it.result, it.extras, b.hasDurableAhead = true, nil, nil, true
		settled = append(settled, *it)
	}
	return settled
}

func (b *Batch[T]) withoutDurableAhead(items []LeasedPacket) []LeasedPacket {
	if !b.hasDurableAhead {
		return items
	}
	return slices.DeleteFunc(slices.Clone(items), func(it LeasedPacket) bool { return it.durableAhead })
}

// CanResume reports whether the batch still describes its lease, whose unsettled packets are given. It returns false if
// another leader has added packets to the lease, or has settled packets ahead. The list must not be empty.
func (b *Batch[T]) CanResume(unsettled []repository.GrantedPacket) bool {
	at, _ := b.find(unsettled[0].Seq)
	return slices.EqualFunc(b.withoutDurableAhead(b.items[at:]), unsettled, func(it LeasedPacket, p repository.GrantedPacket) bool { return it.Seq == p.Seq })
}
