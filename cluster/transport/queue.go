package transport

import (
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/fifo"
	"github.com/waystation/waystation/storage"
)

type queuedMessage struct {
	group storage.RaftGroupID
	size  int // encoded size in bytes
	m     *pb.Message
}

// messageQueue is a FIFO queue limited by count and by bytes.
type messageQueue struct {
	items            fifo.Queue[queuedMessage]
	bytes            int
	maxLen, maxBytes int
}

func (f *messageQueue) len() int { return f.items.Len() }

// push returns false if the queue is full. An empty queue accepts a message of any size.
func (f *messageQueue) push(it queuedMessage) bool {
	if n := f.len(); n >= f.maxLen || n > 0 && f.bytes+it.size > f.maxBytes {
		return false
	}
	f.items.Push(it)
	f.bytes += it.size
	return true
}

func (f *messageQueue) pop() queuedMessage {
	it := f.items.Pop()
	f.bytes -= it.size
	return it
}

// take moves about limit bytes of messages to items, and returns what is left of the limit.
func (f *messageQueue) take(items []queuedMessage, limit int) (taken []queuedMessage, left int) {
	for f.len() > 0 && limit > 0 && len(items) < maxMessages {
		it := f.pop()
		limit -= it.size
		items = append(items, it)
	}
	return items, limit
}

func (f *messageQueue) drain() []queuedMessage {
	f.bytes = 0
	return f.items.TakeAll()
}

// outbox holds the messages queued for one peer. Appends have their own queue. All other messages
// are small and are sent first. While the peer is far, the partitions' appends go to the far queue.
type outbox struct {
	mu      sync.Mutex
	control messageQueue
	appends messageQueue
	// receivers holds the appends that a near peer receives on other connections than the raft connection.
	receivers []*receiver
	// down is set while the peer is unreachable. Appends, which may be large, are then dropped.
	down   bool
	closed bool
	// awaitingFlush is set if heartbeats were queued without waking the writer.
	awaitingFlush bool
	wakeup        chan struct{} // wakes the connWriter

	far       bool
	farQueue  farQueue
	farWakeup chan struct{} // wakes the appendLoop
	createdAt time.Time
}

func newOutbox(c *Config) *outbox {
	return &outbox{
		control: messageQueue{maxLen: c.ControlMessages, maxBytes: c.ControlBytes},
		appends: messageQueue{maxLen: c.QueuedMessages, maxBytes: c.QueuedBytes},
		wakeup:  make(chan struct{}, 1), farWakeup: make(chan struct{}, 1), createdAt: time.Now(),
	}
}

// push queues a message. It returns false if the message is dropped.
func (o *outbox) push(it queuedMessage) bool {
	wake, ok := o.enqueue(it)
	if ok && !waitsForFlush(it.m) {
		cadence.Wake(wake)
	}
	return ok
}

// flush wakes the writer if heartbeats are waiting.
func (o *outbox) flush() {
	o.mu.Lock()
	kept := o.awaitingFlush
	o.awaitingFlush = false
	o.mu.Unlock()
	if kept {
		cadence.Wake(o.wakeup)
	}
}

// enqueue queues a message, and returns the channel that wakes the message's writer.
func (o *outbox) enqueue(it queuedMessage) (wake chan struct{}, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.closed:
		return nil, false
	case !isAppend(it.m):
		o.awaitingFlush = o.awaitingFlush || waitsForFlush(it.m)
		return o.wakeup, o.control.push(it)
	case o.down:
		return nil, false
	}
	if n, bytes := o.nearSize(); !o.goesFar(it) && n > 0 && (n >= o.appends.maxLen || bytes+it.size > o.appends.maxBytes) {
		return nil, false
	}
	return o.enqueueAppend(it)
}

// goesFar reports whether an append belongs in the far queue. Meta's appends always use the raft connection, because they
// are small, and because a node whose partitions lag must still learn of changes to the cluster.
func (o *outbox) goesFar(it queuedMessage) bool { return o.far && it.group != meta.MetaGroup }

func (o *outbox) enqueueAppend(it queuedMessage) (wake chan struct{}, ok bool) {
	if !o.goesFar(it) {
		queue, wake := o.nearQueue(it.group)
		return wake, queue.push(it)
	}
	o.farQueue.push(it, time.Since(o.createdAt))
	return o.farWakeup, true
}

// requeue queues drained appends again, after their way to the peer has changed.
func (o *outbox) requeue(items []queuedMessage) {
	for _, it := range items {
		wake, _ := o.enqueueAppend(it) // cannot fail, because the message was already queued
		cadence.Wake(wake)
	}
}

// setFar switches appends to or from the separate queue for a distant peer. Appends that are already queued move into
// the separate queue. They never move back, so setFar(false) has no effect until that queue is empty.
func (o *outbox) setFar(far bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if far == o.far || !far && o.farQueue.bytes > 0 {
		return
	}
	o.far = far
	o.requeue(o.drainNear())
	cadence.Wake(o.farWakeup)
}

func (o *outbox) usesFarQueue() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.far
}

// farQueueIsLong reports whether the far queue holds enough data to keep the link busy.
func (o *outbox) farQueueIsLong() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.farQueue.bytes >= farQueueBytes/2 || o.farQueue.unread > 0
}

func (o *outbox) takeRun() (appendRun, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.farQueue.take(time.Since(o.createdAt))
}

func (o *outbox) putBack(rest appendRun) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.closed {
		o.farQueue.putBack(rest)
	}
}

// drainFarQueue empties the far queue. If fallBack is true, the next appends use the raft connection.
func (o *outbox) drainFarQueue(fallBack bool) (dropped []queuedMessage) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.far = o.far && !fallBack
	return o.farQueue.drain()
}

// take appends about limit bytes of queued messages to items, and reports whether more remain.
func (o *outbox) take(items []queuedMessage, limit int) (taken []queuedMessage, more bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.awaitingFlush = false
	items, limit = o.control.take(items, limit)
	items, _ = o.appends.take(items, limit)
	return items, o.control.len()+o.appends.len() > 0
}

// setDown records whether the peer is unreachable. If the peer is unreachable, setDown removes and returns the queued
// appends and vote requests. An old vote request must not be sent later, because a restarted replica would then raise
// its term and depose the leader that was elected meanwhile.
func (o *outbox) setDown(down bool) (dropped []queuedMessage) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.down = down
	if down {
		dropped = append(o.drainNear(), o.farQueue.drain()...)
		for _, it := range o.control.drain() {
			if t := it.m.GetType(); t == pb.MsgPreVote || t == pb.MsgVote {
				dropped = append(dropped, it)
			} else {
				o.control.push(it)
			}
		}
	}
	return dropped
}

// close removes and returns all queued messages, and rejects new ones.
func (o *outbox) close() (dropped []queuedMessage) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	return slices.Concat(o.control.drain(), o.drainNear(), o.farQueue.drain())
}

// queued returns the number of messages outside the far queue, and the bytes in all queues.
func (o *outbox) queued() (messages, bytes int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	messages, bytes = o.nearSize()
	return o.control.len() + messages, o.control.bytes + bytes + o.farQueue.bytes
}

func isAppend(m *pb.Message) bool { return m.GetType() == pb.MsgApp }

// waitsForFlush reports whether m may be delayed to share a frame: it is a heartbeat or a heartbeat
// response that no read waits for.
func waitsForFlush(m *pb.Message) bool {
	t := m.GetType()
	return (t == pb.MsgHeartbeat || t == pb.MsgHeartbeatResp) && len(m.Context) == 0
}
