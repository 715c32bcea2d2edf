package transport

import (
	"context"
	"slices"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/cpulabel"
	"github.com/waystation/waystation/storage"
)

// maxReceivers limits the connections on which a near peer receives appends.
const maxReceivers = 8

// receiver is the sending end of one of a near peer's extra receivers. It has its own connection, because most of a
// receiver's time is spent in the read from its socket. Receiver 0 is the raft connection, which also has meta's appends.
type receiver struct {
	number int
	wakeup chan struct{} // wakes the receiverLoop

	// outbox.mu guards these fields.
	queue      messageQueue
	undialable bool // its groups use the raft connection
}

// setReceivers divides the groups among n receivers for the lifetime of a raft connection, and returns the extra ones.
func (o *outbox) setReceivers(n int) []*receiver {
	o.mu.Lock()
	defer o.mu.Unlock()
	queued := o.drainNear()
	o.receivers = nil
	for i := 1; i < min(n, maxReceivers); i++ {
		queue := messageQueue{maxLen: o.appends.maxLen, maxBytes: o.appends.maxBytes}
		o.receivers = append(o.receivers, &receiver{number: i, wakeup: make(chan struct{}, 1), queue: queue})
	}
	o.requeue(queued)
	return o.receivers
}

// nearQueue returns the queue for a group's appends to a near peer, and the channel that wakes its writer.
func (o *outbox) nearQueue(g storage.RaftGroupID) (*messageQueue, chan struct{}) {
	if i := int(g) % (len(o.receivers) + 1); i > 0 && !o.receivers[i-1].undialable {
		return &o.receivers[i-1].queue, o.receivers[i-1].wakeup
	}
	return &o.appends, o.wakeup
}

// nearSize returns the appends in the queues of all receivers, which share one limit.
func (o *outbox) nearSize() (messages, bytes int) {
	messages, bytes = o.appends.len(), o.appends.bytes
	for _, r := range o.receivers {
		messages, bytes = messages+r.queue.len(), bytes+r.queue.bytes
	}
	return messages, bytes
}

// drainNear empties the queues of all receivers.
func (o *outbox) drainNear() []queuedMessage {
	all := o.appends.drain()
	for _, r := range o.receivers {
		all = slices.Concat(all, r.queue.drain())
	}
	return all
}

// takeFor appends about limit bytes of a receiver's queued messages to items.
func (o *outbox) takeFor(r *receiver, items []queuedMessage, limit int) []queuedMessage {
	o.mu.Lock()
	defer o.mu.Unlock()
	items, _ = r.queue.take(items, limit)
	return items
}

// giveUp moves a receiver's groups to the raft connection, with their queued appends.
func (o *outbox) giveUp(r *receiver) {
	o.mu.Lock()
	defer o.mu.Unlock()
	r.undialable = true
	o.requeue(r.queue.drain())
}

// receiverLoop sends a receiver's appends until ctx ends. It connects at the first append, so a node has extra
// connections only to its followers. The appends wait meanwhile, because on another connection they could be overtaken.
func (p *peer) receiverLoop(ctx context.Context, r *receiver) {
	cpulabel.Set()
	for ctx.Err() == nil && cadence.Receive(ctx, r.wakeup) {
		dialled, _, err := p.t.dial(ctx, p.node, connReceiver+ConnKind(r.number))
		if err != nil {
			p.outbox.giveUp(r)
			p.logAppends(ctx, err)
			return
		}
		w := &appendWriter{frameWriter: frameWriter{conn: dialled.conn}, p: p, wakeup: r.wakeup}
		if err := w.run(ctx, &p.appendLinks[r.number], func() error { return w.drainReceiver(r) }); err != nil {
			p.logAppends(ctx, err)
			cadence.Sleep(ctx, p.t.cfg.BackoffMin)
			cadence.Wake(r.wakeup) // appends may still be queued
		}
	}
}

// drainReceiver writes frames until the receiver's queue is empty.
func (w *appendWriter) drainReceiver(r *receiver) error {
	p := w.p
	for {
		if w.messages = p.outbox.takeFor(r, w.messages[:0], p.t.cfg.FrameBytes); len(w.messages) == 0 {
			return nil
		}
		began := p.t.now()
		size, err := w.writeFrame(w.messages)
		clear(w.messages)
		if err != nil {
			return err
		}
		p.farness.sincePong.Add(int64(size))
		p.observeWrite(size, p.t.now()-began)
	}
}
