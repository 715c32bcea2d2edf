package api

import (
	"time"

	"github.com/waystation/waystation/actors/delivery"
)

// returnCheckDelay is the time that a return gets to be committed.
const returnCheckDelay = 50 * time.Millisecond

// returnUntilEnded repeats a return until the leases have ended, and then confirms it to the worker. A leader does not answer
// a return. But leaders of all versions refuse to renew a lease that has ended, so a renewal serves as the check.
func (w *workStream) returnUntilEnded(list []delivery.LeaseRef) {
	w.session.Return(list)
	time.AfterFunc(returnCheckDelay, func() {
		w.Lock()
		closed := w.closed
		w.Unlock()
		if !closed {
			w.session.Renew(list, func(replies []delivery.RenewReply) { w.onReturnsChecked(list, replies) })
		}
	})
}

func (w *workStream) onReturnsChecked(list []delivery.LeaseRef, replies []delivery.RenewReply) {
	var open []delivery.LeaseRef
	for _, x := range replies {
		if x.Refusal == nil || x.Refusal.Retriable() {
			open = append(open, list[x.Index])
		}
	}
	if len(open) > 0 {
		time.AfterFunc(returnCheckDelay, func() { w.returnUntilEnded(open) }) // Return must not run in the session's callback
	}
	ended := len(replies) - len(open)
	w.Lock()
	w.returning -= ended
	w.returned += uint32(ended)
	w.AnsweredAndUnlock(ended)
}
