package client

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/waystation/waystation/messages/codec"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// maxRequest bounds one WorkRequest, in bytes, but for a single settlement.
const maxRequest = 1 << 20

// session opens a stream and works on it until it breaks, or until parting has a
// reason, which it returns. It says whether the relay was ready.
func (w *worker) session() (ready bool, err error) {
	conn, target, err := w.link.conn()
	if err != nil {
		return false, err
	}
	w.c.use()
	defer func() {
		if !errors.Is(err, errDrained) && !errors.Is(err, errRested) && !errors.Is(err, errAnew) {
			w.c.leave(w.link, target, err)
			err = unreachable(w.link.address(target), err)
		}
	}()
	ctx, cancel := context.WithCancelCause(w.c.ctx)
	defer cancel(nil)
	node := waystationv1.NewWaystationClient(conn)
	if err := w.checkGroup(ctx, node); err != nil {
		return false, err
	}
	s, err := node.Work(ctx)
	if err != nil {
		return false, fromStatus(ctx, err)
	}
	credit, drain := w.opened()
	_ = s.Send(&waystationv1.WorkRequest{Drain: drain, Open: &waystationv1.WorkOpen{
		Group: w.cfg.group, Worker: w.cfg.id, Name: w.cfg.name, LeaseMs: clampU32(int(w.cfg.lease.Milliseconds())),
		MaxBatch: clampU32(w.cfg.maxBatch), Credit: credit,
		Version: w.cfg.version, Weight: w.cfg.weight, Metadata: w.cfg.metadata, HeartbeatMs: clampU32(int(heartbeat.Milliseconds())),
		Variant: w.cfg.variant, LargeMessages: true, ExistingGroup: w.cfg.existing,
	}}) // if that fails, the receiver learns why
	var received error
	broken := make(chan struct{})
	go func() {
		defer close(broken)
		received = w.receive(s, cancel)
	}()
	reason := w.send(s, credit, drain, broken)
	if reason != nil {
		if !errors.Is(reason, errAnew) {
			w.bye(s, broken)
		}
		cancel(nil)
	}
	<-broken
	if errors.Is(reason, errRested) {
		w.gaveBack()
	}
	w.mu.Lock()
	ready = w.ready
	w.mu.Unlock()
	if reason != nil {
		return ready, reason
	}
	return ready, fromStatus(w.c.ctx, received)
}

// opened begins a session in the book. It returns its credit, and whether the relay
// is not to send anything but what is held.
func (w *worker) opened() (credit uint32, drain bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.book.reconnected(w.now())
	w.pending = w.book.open
	w.ready, w.frames, w.scan = false, 0, 0
	w.ahead.returnable, w.ahead.returned = false, 0 // what it did not get is delivered again
	w.unbar()
	return w.credit(), w.shut() > 0
}

// credit is how many packets the worker wants to hold: no more than it may begin.
func (w *worker) credit() uint32 {
	n := w.ramp.limit(w.useful())
	if w.adaptive != nil {
		n = min(n, w.adaptive.share(w.cfg.credit))
	}
	if w.pacer != nil {
		n = min(n, w.begun-w.ended+w.pacer.soon())
	}
	if w.cfg.maxPackets > 0 {
		n = min(n, max(1, w.cfg.maxPackets-w.ended))
	}
	return clampU32(n)
}

// bye ends a stream in order, so that the relay takes back at once what was not
// begun. It does not wait for long.
func (w *worker) bye(s grpc.ClientStream, broken <-chan struct{}) {
	if s.CloseSend() != nil {
		return
	}
	timer := time.NewTimer(time.Second)
	defer timer.Stop()
	select {
	case <-broken:
	case <-timer.C:
	case <-w.c.ctx.Done():
	}
}

// send sends settlements, renewals, credit and the wish to drain, until the
// stream breaks or, with a reason, is to end. told: the relay knows the latter.
func (w *worker) send(s grpc.ClientStream, credit uint32, told bool, broken <-chan struct{}) (reason error) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		request, wait, reason := w.compose(&credit, &told)
		if len(request) > 0 {
			// The first write after a break fails; the receiver learns why.
			if s.SendMsg(&codec.Raw{Bytes: request}) != nil {
				<-broken
				return nil
			}
			continue
		}
		if reason != nil {
			return reason
		}
		timer.Reset(wait)
		select {
		case <-w.wakeup:
		case <-timer.C:
		case <-broken:
			return nil
		case <-w.c.ctx.Done():
			return nil
		}
	}
}

// compose writes what there is to say, and says how long to sleep, or why to part, if
// that is nothing. New memory each time: gRPC may hold the bytes when SendMsg returned.
func (w *worker) compose(credit *uint32, told *bool) (b []byte, wait time.Duration, reason error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.now()
	if w.cfg.exitEmpty && !*told && w.empty() && now-w.active >= w.cfg.idle && (w.cfg.exitIf == nil || w.cfg.exitIf(w.zero.Add(w.active))) {
		w.startDrain()
	}
	again := maxTick
	switch {
	case w.pending == 0:
	case w.frames < maxAhead || w.pending >= minFrame || w.draining || w.held > 0 && now-w.held >= maxHold:
		w.held = 0
		b, again = w.appendSettlements(b, now)
		if len(b) > 0 {
			w.frames++
		}
	case w.held == 0:
		w.held, again = now, maxHold
	default:
		again = maxHold
	}
	if now >= w.scan {
		w.scan = now + w.book.tick
		w.book.expire(now)
		w.book.renewals(now, func(l *heldLane) { b = appendLeaseRef(b, 3, l.repo, l.token) })
	}
	b, look := w.appendReturns(b, now)
	look = min(look, w.attend(now))
	b = w.appendWishes(b, credit, told, now)
	if len(b) == 0 {
		reason = w.parting(*told)
		w.idle = true
	}
	wait = min(w.scan-now, again, look)
	if left := w.shut(); left > 0 {
		wait = min(wait, left)
	}
	if w.cfg.exitEmpty {
		wait = min(wait, max(w.cfg.idle/4, time.Millisecond))
	}
	return b, max(wait, time.Millisecond), reason
}

// heartbeat is how often the relay hears of a worker at the least: one that misses
// three is shown as unhealthy.
const heartbeat = 10 * time.Second

// appendWishes writes a new credit, and the wish to drain. Where there was nothing to
// say for long, the credit is said again: that is the heartbeat.
func (w *worker) appendWishes(b []byte, credit *uint32, told *bool, now time.Duration) []byte {
	if len(b) > 0 {
		w.said = now
	}
	if c := w.credit(); c != *credit || now-w.said >= heartbeat-maxTick {
		w.said = now
		*credit = c
		b = protowire.AppendVarint(append(b, 4<<3|byte(protowire.VarintType)), uint64(c))
	}
	if (w.draining || w.shut() > 0) && !*told {
		*told = true
		b = append(b, 5<<3|byte(protowire.VarintType), 1)
	}
	return b
}

// empty: there is nothing to do and has not been since active.
func (w *worker) empty() bool { return w.ready && len(w.book.lanes) == 0 && w.running == 0 }

// appendSettlements writes what is to be settled, up to maxRequest, and says when
// something that must wait can be sent.
func (w *worker) appendSettlements(b []byte, now time.Duration) ([]byte, time.Duration) {
	dirty := w.book.dirty
	w.book.dirty = w.spare[:0]
	again := maxTick
	for i, l := range dirty {
		dirty[i] = nil
		if len(b) >= maxRequest || now < l.again {
			again = min(again, max(l.again-now, 0))
			w.book.dirty = append(w.book.dirty, l)
			continue
		}
		l.dirty = false
		for k := range l.settlements {
			st := &l.settlements[k]
			if st.sent {
				continue
			}
			if len(b) >= maxRequest {
				w.book.mark(l)
				break
			}
			b = appendSettlement(b, l.repo, st)
			st.sent = true
			w.pending--
		}
		w.book.drop(l)
	}
	w.spare = dirty[:0]
	return b, again
}

// receive takes responses until the stream ends.
func (w *worker) receive(s grpc.ClientStream, cancel context.CancelCauseFunc) error {
	var raw codec.Raw
	var resp workResponse
	for {
		if err := s.RecvMsg(&raw); err != nil {
			if errors.Is(err, io.EOF) {
				return &Error{Code: CodeUnavailable, Message: "the node ended the stream"}
			}
			return err
		}
		if err := resp.parse(raw.Bytes); err != nil {
			cancel(err)
			return err
		}
		w.take(&resp)
		if len(resp.deliveries) > 0 {
			raw.Bytes = nil // the deliveries' now
		}
		if resp.draining && w.link.several() {
			// Not an end in order: the grants stay ours, under the same name
			// on another node.
			return &Error{Code: CodeUnavailable, Message: "the node is draining"}
		}
	}
}

// answered is what the observer is told of a settlement.
type answered struct {
	repo            string
	sequence, token uint64
	err             error
}

// take puts a response into the book, in the order: answers, then deliveries.
func (w *worker) take(resp *workResponse) {
	var told []answered
	var events []*WorkEvent
	observed := w.c.cfg.observer.OnSettled != nil
	w.mu.Lock()
	clock := time.Now()
	now := clock.Sub(w.zero)
	tick := w.book.tick
	w.ready, w.served = w.ready || resp.ready, true
	if resp.ready || len(resp.deliveries) > 0 {
		w.active = now
	}
	for i := range resp.settlements {
		a := &resp.settlements[i]
		l := w.book.lanes[string(a.repo)]
		if l == nil {
			continue
		}
		repo := l.repo // before the lane is forgotten
		token, event, ended := w.book.settled(now, l, a.sequence, a.err)
		if event != nil {
			events = append(events, event.answered(a.dead, errorOf(a.err)))
		}
		switch {
		case ended && observed:
			told = append(told, answered{repo, a.sequence, token, errorOf(a.err)})
		case !ended && token != 0:
			w.pending++
		}
		if ended && a.err != nil {
			w.c.cfg.logger.Warn("settlement refused", "group", w.cfg.group, "repo", repo, "sequence", a.sequence, "error", a.err)
		}
	}
	for i := range resp.renewals {
		a := &resp.renewals[i]
		l := w.book.lanes[string(a.repo)]
		if l == nil {
			continue
		}
		if sent, ok := w.book.renewed(l, a.token, a.err); ok {
			if !a.expires.IsZero() {
				w.clock.read(clock.Add(sent-now), a.expires.Add(-l.length))
			}
			w.enable(l)
		}
	}
	for i := range resp.deliveries {
		d := &resp.deliveries[i]
		l := w.book.lane(d.repo)
		d.RepoID = l.repo
		d.age = w.clock.age(clock, &d.Delivery)
		w.ahead.returnable = w.ahead.returnable || resp.returnable
		if d.Suspect {
			w.ahead.suspect, w.ahead.careful = true, true
		}
		if w.book.deliver(now, l, &d.Delivery) {
			w.enable(l)
		}
	}
	w.watch(now)
	if len(resp.settlements) > 0 {
		w.frames = 0
	}
	if w.book.tick < tick {
		w.scan = min(w.scan, now+w.book.tick)
	}
	if w.book.unsure {
		w.scan = now
	}
	w.ahead.returned = max(w.ahead.returned-resp.returned, 0)
	if w.pending > 0 || w.draining || w.book.tick < tick || w.book.unsure || w.ahead.alone != nil || w.runnable.n > 0 && now >= w.ahead.look {
		w.wake()
	}
	w.book.unsure = false
	w.mu.Unlock()
	for _, e := range events {
		w.report(e)
	}
	for _, a := range told {
		w.c.cfg.observer.OnSettled(a.repo, a.sequence, a.token, a.err, time.Now())
	}
}
