package actors

import (
	"fmt"
	"time"
)

// A unary settlement that arrives before those of earlier packets of its lease is kept, and takes effect with them. Its
// call waits while they keep arriving, since a worker may settle from several threads. A worker that settles in the
// wrong order from one thread would wait in vain, so the call is answered once none has arrived for orderWait.
const (
	orderWait  = time.Second
	orderCheck = 100 * time.Millisecond
)

// refusedSlow answers a settlement that is in order and was not committed within SettleWait.
var refusedSlow = &Refusal{
	Code: CodeUnavailable, RetryAfter: time.Second,
	Message: "the settlement was not committed in time, and may still be: settle again under the same token",
}

// orderWatch follows the unanswered settlements of one unary call: those whose refusal in out is still refusedSlow.
type orderWatch struct {
	g    *consumers
	list []Settlement
	out  []SettlementOutcome

	sum   uint64        // of the awaited packets' numbers: it changes when one of them is settled
	since time.Duration // when sum last changed
}

// stalled reports whether all unanswered settlements have waited for the same earlier packets for orderWait.
func (w *orderWatch) stalled(now time.Duration) bool {
	var sum uint64
	for i := range w.list {
		if w.out[i].Refusal != refusedSlow {
			continue
		}
		seq := w.awaited(&w.list[i])
		if seq == 0 { // it is being committed
			return false
		}
		sum += seq
	}
	if sum != w.sum {
		w.sum, w.since = sum, now
	}
	return now-w.since >= orderWait
}

// outcomes returns out, in which each settlement that waits for an earlier packet names that packet.
func (w *orderWatch) outcomes() []SettlementOutcome {
	for i := range w.list {
		if w.out[i].Refusal != refusedSlow {
			continue
		}
		if seq := w.awaited(&w.list[i]); seq != 0 {
			w.out[i].Refusal = &Refusal{
				Code: CodeUnavailable, Field: "sequence", RetryAfter: time.Second, Expected: seq,
				Message: fmt.Sprintf("packet %d of this lease is not settled yet, and %d takes effect only after it: settle %[1]d, then send this settlement again to confirm it",
					seq, w.list[i].Seq),
			}
		}
	}
	return w.out
}

// awaited is the number of the first packet that has to be settled before x takes effect; 0 if there is none.
func (w *orderWatch) awaited(x *Settlement) uint64 {
	l, _ := w.g.d.keeper(x.Repo).find(w.g.id, x.Repo)
	if l == nil || l.token != x.Token {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return uint64(l.batch.UnsettledBefore(x.Seq))
}
