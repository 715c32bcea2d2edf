package actors

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/waystation/waystation/internal/fifo"
	"github.com/waystation/waystation/internal/prefetch"
)

var (
	// ErrMailboxFull means that the message would exceed the mailbox's limit.
	ErrMailboxFull = errors.New("mailbox is full")
	// ErrMailboxClosed means that the actor is stopping and the message was not queued.
	ErrMailboxClosed = errors.New("mailbox is closed")
)

// Mailbox is a bounded actor.Mailbox that refuses messages when it is full. Protoactor's bounded
// mailboxes make the sender spin or drop messages silently, and its middleware cannot refuse.
//
// Work enters through TryPost, never through the actor system. A message counts against the limit
// until its handler has returned or panicked. A Mailbox is safe for concurrent use.
type Mailbox struct {
	mu              sync.Mutex
	system          fifo.Queue[any]
	control         fifo.Queue[any] // not limited, and handled before work
	work            fifo.Queue[sizedMessage]
	packets         int // queued or being handled
	bytes           int
	maxPackets      int
	maxBytes        int
	running         bool
	suspended       bool
	closed          bool
	finishedLookups int // registry lookups that ended with a post or skipPost

	invoker    actor.MessageInvoker
	dispatcher actor.Dispatcher
	// ours replaces dispatcher if it is set. It changes when the actor is reused in another partition.
	ours    atomic.Pointer[actorDispatcher]
	runFunc func()
	memory  *actorMemory // the allocation that contains the mailbox, or nil

	// inline backs the queues while they are short, as they are for most actors.
	inline struct {
		control [2]any
		work    [2]sizedMessage
	}
}

// maxIdleCapacity is the maximum capacity that an empty queue in this package keeps allocated.
const maxIdleCapacity = 64

type sizedMessage struct {
	message any
	packets int
	bytes   int
}

func (m *Mailbox) init(maxPackets, maxBytes int) {
	m.maxPackets, m.maxBytes = maxPackets, maxBytes
	m.runFunc = m.run // once, so that scheduling does not allocate
	m.control, m.work = fifo.In(m.inline.control[:]), fifo.In(m.inline.work[:])
}

// TryPost queues a message of the given size, or returns ErrMailboxFull or ErrMailboxClosed. It
// never blocks. An empty mailbox accepts a message of any size.
func (m *Mailbox) TryPost(message any, packets, bytes int) error {
	m.mu.Lock()
	switch {
	case m.closed:
		m.mu.Unlock()
		return ErrMailboxClosed
	case m.packets > 0 && (m.packets+packets > m.maxPackets || m.bytes+bytes > m.maxBytes):
		m.mu.Unlock()
		return ErrMailboxFull
	}
	m.work.Push(sizedMessage{message, packets, bytes})
	m.packets += packets
	m.bytes += bytes
	m.finishedLookups++
	m.wakeLocked()
	return nil
}

// skipPost ends a registry lookup that posts nothing. The caller must not use the actor afterwards.
func (m *Mailbox) skipPost() {
	m.mu.Lock()
	m.finishedLookups++
	m.mu.Unlock()
}

// PostControl queues a message that is not limited and is handled before work. It returns false if
// the mailbox is closed.
func (m *Mailbox) PostControl(message any) bool { return m.PostLazy(message, nil) }

// PostLazy queues a control message, but wakes the actor only if the given counter is nil or positive. Otherwise the message waits for the
// next wake-up. The counter is read under the mailbox's lock, so that the value from the actor's last run is seen.
func (m *Mailbox) PostLazy(message any, urgent *atomic.Int32) bool {
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		return false
	}
	m.control.Push(message)
	if urgent == nil || urgent.Load() > 0 {
		m.wakeLocked()
	} else {
		m.mu.Unlock()
	}
	return true
}

// wakeLocked schedules the actor unless it is running, and releases m.mu.
func (m *Mailbox) wakeLocked() {
	start := !m.running
	m.running = true
	m.mu.Unlock()
	if start {
		m.schedule()
	}
}

func (m *Mailbox) schedule() {
	if d := m.ours.Load(); d != nil {
		d.enqueue(actorTask{run: m.runFunc, memory: m.memory})
		return
	}
	m.dispatcher.Schedule(m.runFunc)
}

// CloseIfIdle closes the mailbox if no work is queued or being handled, so that no admitted message
// is lost. The actor calls it while it handles a control message.
func (m *Mailbox) CloseIfIdle() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.closeIdleLocked()
}

func (m *Mailbox) closeIdleLocked() bool {
	if !m.idleLocked() {
		return false
	}
	m.closed = true
	return true
}

func (m *Mailbox) idleLocked() bool {
	return !m.closed && m.packets == 0 && m.work.Len() == 0 && m.control.Len() == 0
}

// closeForReuse is like CloseIfIdle, but also requires that all registry lookups have finished;
// lookups is their total. No sender can then post to the closed mailbox, so it may be reopened for
// another repository.
func (m *Mailbox) closeForReuse(lookups int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.finishedLookups == lookups && m.closeIdleLocked()
}

// reopen resets the mailbox after closeForReuse.
func (m *Mailbox) reopen() {
	m.mu.Lock()
	m.closed, m.finishedLookups = false, 0
	m.control, m.work = fifo.In(m.inline.control[:]), fifo.In(m.inline.work[:]) // drops grown slices
	m.mu.Unlock()
}

// Close closes the mailbox and returns the queued work, which the caller must answer. The actor
// answers the message that it is handling.
func (m *Mailbox) Close() (left []any) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	m.control.Clear()
	for m.work.Len() > 0 {
		p := m.work.Pop()
		m.packets -= p.packets
		m.bytes -= p.bytes
		left = append(left, p.message)
	}
	return left
}

// Held returns the size of the work that is queued or being handled.
func (m *Mailbox) Held() (packets, bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.packets, m.bytes
}

// PostUserMessage is for the actor system's own messages, such as a poison pill.
func (m *Mailbox) PostUserMessage(message any) { m.PostControl(message) }

// PostSystemMessage queues a life cycle message, which is handled before all others. Started does
// not wake the actor, because the packet that it was started for follows at once.
func (m *Mailbox) PostSystemMessage(message any) {
	m.mu.Lock()
	m.system.Push(message)
	if _, started := message.(*actor.Started); started {
		m.mu.Unlock()
		return
	}
	m.wakeLocked()
}

// RegisterHandlers is called once, before the first message.
func (m *Mailbox) RegisterHandlers(invoker actor.MessageInvoker, dispatcher actor.Dispatcher) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.invoker, m.dispatcher = invoker, dispatcher
}

// Start does nothing: posting starts the actor.
func (m *Mailbox) Start() {}

// UserMessageCount returns the number of queued work and control messages.
func (m *Mailbox) UserMessageCount() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.work.Len() + m.control.Len()
}

// prefetchInvoker prefetches protoactor's context, which is a separate allocation.
func (m *Mailbox) prefetchInvoker() { prefetch.Interface(&m.invoker) }

func (m *Mailbox) run() {
	for m.runUntilPanic() { //nolint:revive // the turn is the body
	}
}

// runUntilPanic handles messages until none is left or the actor must yield. It returns true if a
// message panicked; the supervisor has then queued system messages that must be handled.
func (m *Mailbox) runUntilPanic() (again bool) {
	var message any
	defer func() {
		if reason := recover(); reason != nil {
			m.invoker.EscalateFailure(reason, message)
			again = true
		}
	}()
	for handled := 0; ; handled++ {
		if handled == m.dispatcher.Throughput() {
			m.schedule() // yields; running stays true
			return false
		}
		kind, p := m.nextMessage()
		message = p.message
		switch kind {
		case noMessage:
			return false
		case systemMessage:
			m.handleSystem(p.message)
		case controlMessage:
			m.invoker.InvokeUserMessage(p.message)
		case workMessage:
			m.handleWork(p)
		}
	}
}

type messageKind uint8

const (
	noMessage messageKind = iota
	systemMessage
	controlMessage
	workMessage
)

// nextMessage removes the next message. If there is none, it clears running under the same lock, so
// that the next post wakes the actor.
func (m *Mailbox) nextMessage() (messageKind, sizedMessage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.system.Len() > 0:
		return systemMessage, sizedMessage{message: m.system.Pop()}
	case m.suspended:
	case m.control.Len() > 0:
		return controlMessage, sizedMessage{message: m.control.Pop()}
	case m.work.Len() > 0:
		return workMessage, m.work.Pop()
	}
	m.running = false
	m.control.Shrink(maxIdleCapacity)
	m.work.Shrink(maxIdleCapacity)
	return noMessage, sizedMessage{}
}

func (m *Mailbox) handleSystem(message any) {
	switch message.(type) {
	case *actor.SuspendMailbox:
		m.setSuspended(true)
	case *actor.ResumeMailbox:
		m.setSuspended(false)
	default:
		m.invoker.InvokeSystemMessage(message)
	}
}

func (m *Mailbox) setSuspended(v bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.suspended = v
}

// handleWork releases the message's share of the limit in a defer, so that a panic does not leak
// it.
func (m *Mailbox) handleWork(p sizedMessage) {
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.packets -= p.packets
		m.bytes -= p.bytes
	}()
	m.invoker.InvokeUserMessage(p.message)
}
