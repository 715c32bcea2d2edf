package transport

import (
	"sync"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/storage"
)

// queuedMessage is a message that waits for its peer.
type queuedMessage struct {
	group storage.GroupID
	size  int // encoded
	m     *pb.Message
}

// messageQueue is a bounded queue.
type messageQueue struct {
	items            []queuedMessage
	head             int
	bytes            int
	maxLen, maxBytes int
}

func (f *messageQueue) len() int { return len(f.items) - f.head }

// push says whether there was room. One item is taken whatever its size.
func (f *messageQueue) push(it queuedMessage) bool {
	if n := f.len(); n >= f.maxLen || n > 0 && f.bytes+it.size > f.maxBytes {
		return false
	}
	if f.head > 0 && f.head >= len(f.items)/2 {
		n := copy(f.items, f.items[f.head:])
		clear(f.items[n:])
		f.items, f.head = f.items[:n], 0
	}
	f.items = append(f.items, it)
	f.bytes += it.size
	return true
}

func (f *messageQueue) pop() queuedMessage {
	it := f.items[f.head]
	f.items[f.head] = queuedMessage{}
	f.head++
	f.bytes -= it.size
	if f.head == len(f.items) {
		f.items, f.head = f.items[:0], 0
	}
	return it
}

// outbox holds what waits for one peer: append messages, and apart from them
// everything else, which is small and goes first.
type outbox struct {
	mu      sync.Mutex
	control messageQueue
	appends messageQueue
	// down says that the peer could not be reached: appends, which may be large,
	// are not kept for it.
	down   bool
	closed bool
	// awaitingFlush says that what waits is there for company, until flush.
	awaitingFlush bool
	wakeup        chan struct{} // wakes the writer
}

func newOutbox(c *Config) *outbox {
	return &outbox{
		control: messageQueue{maxLen: c.ControlMessages, maxBytes: c.ControlBytes},
		appends: messageQueue{maxLen: c.QueuedMessages, maxBytes: c.QueuedBytes},
		wakeup:  make(chan struct{}, 1),
	}
}

// push takes a message, or says false if it is dropped.
func (o *outbox) push(it queuedMessage) bool {
	if !o.enqueue(it) {
		return false
	}
	if !waitsForFlush(it.m) {
		o.wake()
	}
	return true
}

func (o *outbox) wake() {
	select {
	case o.wakeup <- struct{}{}:
	default:
	}
}

// flush wakes the writer for what is kept.
func (o *outbox) flush() {
	o.mu.Lock()
	kept := o.awaitingFlush
	o.awaitingFlush = false
	o.mu.Unlock()
	if kept {
		o.wake()
	}
}

func (o *outbox) enqueue(it queuedMessage) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.closed:
		return false
	case !isAppend(it.m):
		o.awaitingFlush = o.awaitingFlush || waitsForFlush(it.m)
		return o.control.push(it)
	case o.down:
		return false
	default:
		return o.appends.push(it)
	}
}

// take moves what waits to the end of items until these have about limit
// bytes, and says whether more is left.
func (o *outbox) take(items []queuedMessage, limit int) (taken []queuedMessage, more bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	bytes := 0
	o.awaitingFlush = false
	for _, f := range []*messageQueue{&o.control, &o.appends} {
		for f.len() > 0 && bytes < limit && len(items) < maxMessages {
			it := f.pop()
			bytes += it.size
			items = append(items, it)
		}
	}
	return items, o.control.len()+o.appends.len() > 0
}

// setDown says whether the peer can be reached. If not, the appends that wait
// are returned: they are dropped.
func (o *outbox) setDown(down bool) (dropped []queuedMessage) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.down = down
	if down {
		dropped = o.appends.drain()
	}
	return dropped
}

// close returns everything that waits; nothing is taken from now on.
func (o *outbox) close() (dropped []queuedMessage) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	return append(o.control.drain(), o.appends.drain()...)
}

func (f *messageQueue) drain() []queuedMessage {
	items := f.items[f.head:]
	f.items, f.head, f.bytes = nil, 0, 0
	return items
}

// waiting returns count and bytes of what waits.
func (o *outbox) waiting() (messages, bytes int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.control.len() + o.appends.len(), o.control.bytes + o.appends.bytes
}

func isAppend(m *pb.Message) bool { return m.GetType() == pb.MsgApp }

// waitsForFlush says that a message may wait for others: a heartbeat, or its answer,
// that no reader waits for.
func waitsForFlush(m *pb.Message) bool {
	t := m.GetType()
	return (t == pb.MsgHeartbeat || t == pb.MsgHeartbeatResp) && len(m.Context) == 0
}
