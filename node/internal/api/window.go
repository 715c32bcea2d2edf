package api

import (
	"context"
	"sync"

	"github.com/waystation/waystation/internal/cadence"
)

// Window is the flow control of a stream that answers its client's requests. The reading goroutine calls Reserve for each message, which
// blocks while too many requests are open. Any goroutine may queue an answer, and then calls AnsweredAndUnlock. The sending goroutine sends
// the queued answers. It then calls Sent, which makes room for more requests.
type Window struct {
	// Mutex also guards the stream's queued answers.
	sync.Mutex
	// The channel Wake wakes the sender. Its capacity is 1.
	Wake chan struct{}

	ctx       context.Context // the stream's context
	limit     int             // the upper limit for the sum of the fields unanswered and unsent
	unread    *unreadAnswers  // shared by all clients' streams; nil if the node's limit does not apply
	roomFreed chan struct{}   // wakes Reserve; capacity 1

	unanswered int   // requests that are reserved and not yet answered
	unsent     int   // answers not yet sent
	readerDone bool  // true once the stream accepts no more requests
	readErr    error // why reading ended; io.EOF if the client closed its side
	closed     bool  // true once the sender has returned; answers are then dropped
}

// NewWindow returns a window that limits a stream to the given number of open requests.
func NewWindow(ctx context.Context, limit int) *Window {
	return &Window{ctx: ctx, limit: limit, Wake: make(chan struct{}, 1), roomFreed: make(chan struct{}, 1)}
}

// newWindow returns a Window whose unsent answers also count against the limit for the whole node.
func (c *Calls) newWindow(ctx context.Context, limit int) *Window {
	w := NewWindow(ctx, limit)
	w.unread = &c.unread
	return w
}

// Reserve blocks until n more requests fit. It returns false if the stream is ending.
func (w *Window) Reserve(n int) bool {
	for {
		w.Lock()
		stopped, open := w.readerDone || w.closed, w.unanswered+w.unsent
		fits := open == 0 || open+n <= w.unread.streamLimit(w.unsent, w.limit)
		if !stopped && fits {
			w.unanswered += n
		}
		w.Unlock()
		if stopped || fits {
			return !stopped
		}
		if !cadence.Receive(w.ctx, w.roomFreed) {
			return false
		}
	}
}

// AnsweredAndUnlock records that the caller has queued n answers while it held the lock. It then unlocks w and wakes the sender.
func (w *Window) AnsweredAndUnlock(n int) {
	w.unanswered -= n
	if !w.closed {
		w.unsent += n
		w.unread.add(n)
	}
	w.Unlock()
	cadence.Wake(w.Wake)
}

// Sent records that n answers were sent, which makes room for n more requests.
func (w *Window) Sent(n int) {
	if n == 0 {
		return
	}
	w.Lock()
	w.unsent -= n
	w.unread.add(-n)
	w.Unlock()
	cadence.Wake(w.roomFreed)
}

// EndReading stops accepting requests. Only the first call's cause is kept.
func (w *Window) EndReading(cause error) {
	w.Lock()
	if !w.readerDone {
		w.readerDone, w.readErr = true, cause
	}
	w.Unlock()
	cadence.Wake(w.Wake)
}

// State reports whether all answers are sent and whether reading has ended. The error says why reading has ended. The caller must hold the lock.
func (w *Window) State() (idle, readerDone bool, cause error) {
	return w.unanswered+w.unsent == 0, w.readerDone, w.readErr
}

// close subtracts the stream's unsent answers from the node-wide count. It is called after the sender has returned.
func (w *Window) close() {
	w.Lock()
	w.closed = true
	w.unread.add(-w.unsent)
	w.Unlock()
	cadence.Wake(w.roomFreed)
}
