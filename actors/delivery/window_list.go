package delivery

import "sync"

// busyWindows lists the windows of a partition that the leader's loop must look at: those with ready
// or delayed lanes, and those that lack a page of the index. The loop runs for nearly every entry, so
// it must not visit the windows of groups that get no packets.
//
// A window adds itself whenever it changes, and only the loop or the end of the term removes it.
type busyWindows struct {
	mu    sync.Mutex
	list  []*readyWindow
	spare []*readyWindow // scratch space of visit
}

// markBusy adds w to its leader's list. The caller holds the scheduler's lock.
func (w *readyWindow) markBusy() {
	if b := &w.leader.busy; !w.listed && !w.IsClosed() {
		b.mu.Lock()
		defer b.mu.Unlock()
		w.listed, b.list = true, append(b.list, w)
	}
}

// visit removes the closed and the quiet windows, and calls f for each other, under its scheduler's lock. Only the leader's loop calls it.
func (b *busyWindows) visit(f func(*readyWindow)) {
	b.mu.Lock()
	b.list, b.spare = b.spare[:0], b.list
	b.mu.Unlock()
	for _, w := range b.spare {
		w.g.lock()
		if w.listed = false; !w.IsClosed() && (w.backfilling || !w.IsQuiet()) {
			w.markBusy()
			f(w)
		}
		w.g.schedulerMu.Unlock()
	}
	clear(b.spare)
}
