package lease

import (
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/invariant"
)

// TakeBack releases the packets after the given one as unstarted, because the worker has never received them. If ahead
// is true, the release is stored without waiting for the earlier packets, so that a new leader knows of it.
//
// finished is false while a step has still to store the release. The caller then repeats the call, because a step can fail.
func (b *Batch[T]) TakeBack(last repository.Seq, ahead bool) (freed int, finished bool) {
	if invariant.Broken(invariant.InheritedStays) && b.inherited {
		return 0, true
	}
	at, _ := b.find(last + 1)
	at = max(at, b.durableEnd)
	for at < len(b.items) && b.items[at].done {
		at++
	}
	if b.ended || at == len(b.items) || b.stopIndex < at || b.returnedFrom != 0 && b.returnedFrom <= b.items[at].Seq {
		return 0, true
	}
	if b.failIndex != at {
		freed = b.failAt(at, Release, FailureDetail{Unstarted: true})
	}
	if ahead {
		b.allowAhead(at)
	}
	return freed, !ahead && b.UnsettledBefore(b.items[at].Seq) != 0
}
