package actors

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/waystation/waystation/internal/prefetch"
)

var (
	// ErrMailboxFull says that a mailbox is over its limit: try again later.
	ErrMailboxFull = errors.New("mailbox is full")
	// ErrMailboxClosed says that the actor is stopping: the message was not taken.
	ErrMailboxClosed = errors.New("mailbox is closed")
)

// Mailbox is an actor.Mailbox that refuses. The library's bounded ones spin the
// sender or drop in silence, and its middleware cannot refuse. Work enters through
// TryPost and never through the actor system; what is in hand counts against the
// limit too, until it was handled or panicked. All methods may be called at once.
type Mailbox struct {
	mu              sync.Mutex
	system          queue[any]
	control         queue[any] // beside the limit, and before the work
	work            queue[sizedMessage]
	packets         int // queued and in hand
	bytes           int
	maxPackets      int
	maxBytes        int
	running         bool
	suspended       bool
	closed          bool
	finishedLookups int // of those who found the actor: each posts, or leaves

	invoker    actor.MessageInvoker
	dispatcher actor.Dispatcher
	runFunc    func()
	memory     *actorMemory // what it lies in, nil if in nothing

	// inline is for the first messages of each kind: most mailboxes never have more.
	inline struct {
		control [2]any
		work    [2]sizedMessage
	}
}

type sizedMessage struct {
	message any
	packets int
	bytes   int
}

// NewMailbox returns a mailbox for so many packets and bytes.
func NewMailbox(maxPackets, maxBytes int) *Mailbox {
	m := &Mailbox{}
	m.init(maxPackets, maxBytes)
	return m
}

func (m *Mailbox) init(maxPackets, maxBytes int) {
	m.maxPackets, m.maxBytes = maxPackets, maxBytes
	m.runFunc = m.run // once, so that scheduling does not allocate
	m.control.items, m.work.items = m.inline.control[:0], m.inline.work[:0]
}

// TryPost queues a message of so many packets and bytes, or answers
// ErrMailboxFull or ErrMailboxClosed at once. An empty mailbox takes any size.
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
	m.work.push(sizedMessage{message, packets, bytes})
	m.packets += packets
	m.bytes += bytes
	m.finishedLookups++
	m.wakeLocked()
	return nil
}

// skipPost is for who found the actor and does not post to it, and is through with it.
func (m *Mailbox) skipPost() {
	m.mu.Lock()
	m.finishedLookups++
	m.mu.Unlock()
}

// PostControl queues a message beside the limit, and before the work. It answers
// false if the mailbox is closed.
func (m *Mailbox) PostControl(message any) bool {
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		return false
	}
	m.control.push(message)
	m.wakeLocked()
	return true
}

// PostLazy is PostControl without waking the actor for it, unless urgent is above
// zero: it is seen before the next message. urgent is read under the mailbox's
// lock, so that what the actor stored in its last turn counts.
func (m *Mailbox) PostLazy(message any, urgent *atomic.Int32) bool {
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		return false
	}
	m.control.push(message)
	if urgent.Load() > 0 {
		m.wakeLocked()
	} else {
		m.mu.Unlock()
	}
	return true
}

// wakeLocked schedules the actor if it does not run, and unlocks.
func (m *Mailbox) wakeLocked() {
	start := !m.running
	m.running = true
	m.mu.Unlock()
	if start {
		m.schedule()
	}
}

func (m *Mailbox) schedule() {
	if d, ours := m.dispatcher.(*actorDispatcher); ours {
		d.enqueue(actorTask{run: m.runFunc, memory: m.memory})
		return
	}
	m.dispatcher.Schedule(m.runFunc)
}

// CloseIfIdle closes the mailbox if nothing is queued or in hand; nothing that
// was admitted can be lost then. The actor calls it from a control message.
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
	return !m.closed && m.packets == 0 && m.work.len() == 0 && m.control.len() == 0
}

// closeForReuse is CloseIfIdle if so many found the actor, and all have posted or left: then nobody will meet
// the closed mailbox, and it may be opened again for something else.
func (m *Mailbox) closeForReuse(found int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.finishedLookups == found && m.closeIdleLocked()
}

// reopen begins anew after closeAfter.
func (m *Mailbox) reopen() {
	m.mu.Lock()
	m.closed, m.finishedLookups = false, 0
	m.control.items, m.work.items = m.inline.control[:0], m.inline.work[:0] // they may have grown
	m.mu.Unlock()
}

// Close closes the mailbox and returns the work that is still queued: it must be
// answered by the caller. What is in hand is answered by the actor.
func (m *Mailbox) Close() (left []any) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	m.control.clear()
	for m.work.len() > 0 {
		p := m.work.pop()
		m.packets -= p.packets
		m.bytes -= p.bytes
		left = append(left, p.message)
	}
	return left
}

// Held is what is queued and in hand.
func (m *Mailbox) Held() (packets, bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.packets, m.bytes
}

// PostUserMessage is for the actor system's own messages, such as a poison pill.
func (m *Mailbox) PostUserMessage(message any) { m.PostControl(message) }

// PostSystemMessage queues a message of the actor's life cycle, before all others. The news that it has
// started waits for the first of these: an actor is made for a packet that comes right behind.
func (m *Mailbox) PostSystemMessage(message any) {
	m.mu.Lock()
	m.system.push(message)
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

// UserMessageCount is the number of queued messages that are not the system's.
func (m *Mailbox) UserMessageCount() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.work.len() + m.control.len()
}

// prefetchInvoker has fetched from memory what a turn needs of the library's, and lies elsewhere.
func (m *Mailbox) prefetchInvoker() { prefetch.Held(&m.invoker) }

func (m *Mailbox) run() {
	for m.runUntilPanic() { //nolint:revive // the turn is the body
	}
}

// runUntilPanic handles messages until none is left. It answers true if a message
// panicked: the supervisor was told, and has left system messages behind.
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
			m.schedule() // behind the others; it counts as running until then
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

// nextMessage removes the next message. With none, the actor is marked as not running
// under the same lock, so that who posts next wakes it.
func (m *Mailbox) nextMessage() (messageKind, sizedMessage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.system.len() > 0:
		return systemMessage, sizedMessage{message: m.system.pop()}
	case m.suspended:
	case m.control.len() > 0:
		return controlMessage, sizedMessage{message: m.control.pop()}
	case m.work.len() > 0:
		return workMessage, m.work.pop()
	}
	m.running = false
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

// handleWork gives the slot back in a defer: a message that panics must not keep it.
func (m *Mailbox) handleWork(p sizedMessage) {
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.packets -= p.packets
		m.bytes -= p.bytes
	}()
	m.invoker.InvokeUserMessage(p.message)
}
