package delivery

import (
	"sync/atomic"

	"github.com/waystation/waystation/actors/fair"
)

// readyWindow is the part of a group's ready index that one partition holds in memory, during one term. The
// scheduler's lock guards it, except for the atomic fields.
type readyWindow struct {
	*fair.Window
	g      *consumerGroup
	leader *partitionLeader
	term   uint64

	backfilling   bool  // a backfill command is in flight
	backfilled    bool  // a backfill command has succeeded
	listed        bool  // the window is among the leader's busy windows
	walkWaitEndMs int64 // see waitsForWalk

	borrower  atomic.Pointer[borrower] // nil if the group has never had a limit or a hold
	loaded    atomic.Bool              // see markLoaded
	undecided atomic.Bool              // follows IsUndecided
	outOfRoom atomic.Bool              // see skipExpiredIfNoRoom

	gotEvents bool   // scratch space of addLanes
	arrivals  uint64 // scratch space of the partition loop: one bit for each arrival that the group takes
}

func windowOf(w *fair.Window) *readyWindow {
	owner, _ := w.Owner.(*readyWindow)
	return owner
}

// wantsPage reports whether a page of the index should be read now. It is false during a backfill
// command, whose end requests a page. The caller holds the scheduler's lock.
func (w *readyWindow) wantsPage(nowMs int64) bool { return !w.backfilling && w.WantsPage(nowMs) }

// change runs f under the scheduler's lock, and makes the leader's loop look at the window. f must not change the ready lanes.
func (w *readyWindow) change(f func()) {
	w.g.lock()
	defer w.g.schedulerMu.Unlock()
	f()
	w.markBusy()
}

// markLoaded is called once the window has read the whole index, or the first lanes of a long or
// incomplete one. So no ready lane of a small index is missed, and no pull waits for the end of a
// long one. It wakes all sessions. The counts are already up to date.
func (w *readyWindow) markLoaded() {
	if w.loaded.Load() {
		return
	}
	// addLanes may have counted lanes without having woken a session yet. A pull that then found
	// the window loaded and its session idle would return nothing.
	w.g.wake(int(w.g.readyLanes.Load()))
	w.loaded.Store(true)
	w.g.wake(wakeAll)
}
