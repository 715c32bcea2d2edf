package client

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// A WorkRequest is full when it has maxRequestBytes, or settles maxRequestPackets. Its last settlement may exceed the bytes.
const maxRequestBytes, maxRequestPackets = 1 << 20, 1 << 14

// runStream opens a Work stream and serves it until it breaks or closeReason returns an error. It
// reports whether the node sent "ready" on it.
func (w *worker) runStream() (ready bool, err error) {
	conn, target, err := w.conns.conn(w.c.ctx)
	if err != nil {
		return false, err
	}
	w.c.startDiscovery()
	w.addr = w.conns.address(target)
	defer func() {
		if !reopensAtOnce(err) {
			w.c.failOver(w.conns, target, err)
			err = explainUnreachable(w.conns.address(target), err)
		}
	}()
	ctx, cancel := context.WithCancelCause(w.c.ctx)
	defer cancel(nil)
	node := waystationv1.NewWaystationClient(conn)
	if err := w.checkGroup(ctx, node); err != nil {
		return false, w.createMissingGroup(err)
	}
	s, err := node.Work(codec.AcceptPacked(ctx))
	if err != nil {
		return false, fromStatus(ctx, err)
	}
	if err := w.c.checkPin(ctx, node, w.addr); err != nil {
		return false, err
	}
	credit, drain, breakerOpenMs := w.onStreamOpened()
	_ = s.Send(&waystationv1.WorkRequest{Drain: drain, BreakerOpenMs: breakerOpenMs, Open: &waystationv1.WorkOpen{
		Group: w.cfg.group, Worker: w.cfg.id, Name: w.cfg.name, LeaseMs: clampU32(int(w.cfg.lease.Milliseconds())),
		MaxBatch: clampU32(w.cfg.maxBatch), Credit: credit,
		Version: w.cfg.version, Weight: w.cfg.weight, Metadata: w.cfg.metadata, HeartbeatMs: clampU32(int(heartbeatInterval.Milliseconds())),
		Variant: w.cfg.variant, LargeMessages: true, ExistingGroup: true,
		LargeLeases: w.cfg.largeLeases, ExtraPackets: w.cfg.extraPackets, GrowingLeases: w.cfg.largeLeases, ReportsStarted: true, Concurrency: clampU32(w.cfg.packetsAtOnce()),
		Ranges: true, CarriesState: true, Process: processID(),
	}}) // if Send fails, the receiver gets the reason
	var recvErr error
	broken := make(chan struct{})
	go func() {
		defer close(broken)
		recvErr = w.receive(s, cancel)
	}()
	reason := w.send(s, credit, drain, broken)
	if reason != nil {
		if errors.Is(reason, errDrained) || errors.Is(reason, errBreakerDrained) {
			w.closeGracefully(s, broken)
		}
		cancel(nil)
	}
	<-broken
	if errors.Is(reason, errBreakerDrained) {
		w.forgetReleased()
	}
	w.mu.Lock()
	ready, served := w.ready, w.served
	w.mu.Unlock()
	if reason != nil {
		return ready, reason
	}
	if err = fromStatus(w.c.ctx, recvErr); !served { // later, NOT_FOUND means that the group was deleted
		err = w.createMissingGroup(err)
	}
	return ready, err
}

// onStreamOpened resets the per-stream state. It returns how many packets to ask for, and how long the circuit breaker
// stays open. If it returns drain == true, the node should only redeliver the leases that the worker already holds.
func (w *worker) onStreamOpened() (credit uint32, drain bool, breakerOpenMs uint32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ledger.onReconnect(w.now())
	w.unsentSettlements = w.ledger.unanswered
	w.ready, w.served, w.acceptsRanges, w.unansweredFrames, w.nextScan = false, false, false, 0, 0
	w.readAhead.canReturn = false
	w.unblockHandlers()
	return w.credit(), w.draining || w.pausedFor() > 0, w.breakerOpenMs()
}

// credit returns how many packets the worker wants to hold, given all limits.
func (w *worker) credit() uint32 {
	n := w.slowStart.limit(w.usefulCredit())
	if w.adaptive != nil {
		n = min(n, w.adaptive.scaleCredit(w.cfg.credit))
	}
	if w.rateLimiter != nil {
		n = min(n, w.packetsStarted-w.packetsEnded+w.rateLimiter.packetsPerSecond())
	}
	if w.cfg.maxPackets > 0 {
		n = min(n, max(1, w.cfg.maxPackets-w.packetsEnded))
	}
	return clampU32(n)
}

// closeGracefully half-closes the stream, so that the node reclaims the unsettled packets at once.
// It waits at most a second for the node to end the stream.
func (w *worker) closeGracefully(s grpc.ClientStream, broken <-chan struct{}) {
	if s.CloseSend() == nil {
		cadence.SleepOrWake(w.c.ctx, time.Second, broken)
	}
}

// send sends settlements, renewals, returns, credit and the drain request. It returns nil when the
// stream breaks, or the reason why it should be closed. drainSent is true if the drain was already
// requested.
func (w *worker) send(s grpc.ClientStream, credit uint32, drainSent bool, broken <-chan struct{}) (reason error) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	probed := w.c.nodes.Changed()
	for {
		request, wait, reason := w.buildRequest(&credit, &drainSent)
		if len(request) > 0 {
			// After a break, SendMsg fails and the receiver gets the reason.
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
		case <-probed:
			if probed = w.c.nodes.Changed(); w.c.nodes.ShouldLeave(w.addr) {
				return errBetterNode
			}
		case <-broken:
			return nil
		case <-w.c.ctx.Done():
			return nil
		}
	}
}

// buildRequest encodes the next WorkRequest. If there is nothing to send, it returns how long to
// sleep, or a reason to close the stream. Each request gets new memory, because gRPC may still read
// it after SendMsg returns.
func (w *worker) buildRequest(credit *uint32, drainSent *bool) (b []byte, wait time.Duration, reason error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.observe(time.Now())
	if w.cfg.exitWhenEmpty && !*drainSent && w.hasNoWork() && now-w.lastActive >= w.cfg.exitAfterIdle && (w.cfg.exitIf == nil || w.cfg.exitIf(w.startedAt.Add(w.lastActive))) {
		w.startDrain()
	}
	resendIn := maxScanInterval
	switch {
	case w.unsentSettlements == 0:
	case w.unansweredFrames < maxUnansweredFrames || w.unsentSettlements >= smallFramePackets || w.draining || w.coalescingSince > 0 && now-w.coalescingSince >= maxCoalesceDelay:
		w.coalescingSince = 0
		b, resendIn = w.appendSettlements(b, now)
		if len(b) > 0 {
			w.unansweredFrames++
		}
	case w.coalescingSince == 0:
		w.coalescingSince, resendIn = now, maxCoalesceDelay
	default:
		resendIn = maxCoalesceDelay
	}
	if now >= w.nextScan {
		w.nextScan = now + w.ledger.scanInterval
		w.ledger.expire(now)
		movable := w.conns.hasAlternatives()
		if movable && w.ledger.renewalOverdue(now, w.c.patience(w.addr, 0)) {
			return nil, 0, errNoRenewal
		}
		w.ledger.forEachDueRenewal(now, func(l *leasedLane) { b = wire.AppendRenewal(b, l.repo, l.token) })
		if movable && w.ledger.isRenewing() {
			w.nextScan = min(w.nextScan, now+renewalCheckInterval)
		}
	}
	b, nextCheck := w.appendReturns(b, now)
	b = w.appendCreditAndDrain(b, credit, drainSent, now)
	if len(b) == 0 {
		reason = w.closeReason(*drainSent)
		w.senderIdle = true
	}
	wait = min(w.nextScan-now, resendIn, nextCheck)
	if left := w.pausedFor(); left > 0 {
		wait = min(wait, left)
	}
	if w.cfg.exitWhenEmpty {
		wait = min(wait, max(w.cfg.exitAfterIdle/4, time.Millisecond))
	}
	return b, max(wait, time.Millisecond), reason
}

// heartbeatInterval is the longest time between two requests. The cluster lists a worker as unhealthy
// after three missed heartbeats.
const heartbeatInterval = 10 * time.Second

// appendCreditAndDrain encodes a changed credit and the drain request. If nothing was sent for a
// while, it repeats the credit as a heartbeat.
func (w *worker) appendCreditAndDrain(b []byte, credit *uint32, drainSent *bool, now time.Duration) []byte {
	if len(b) > 0 {
		w.lastSent = now
	}
	if c := w.credit(); c != *credit || now-w.lastSent >= heartbeatInterval-maxScanInterval {
		w.lastSent = now
		*credit = c
		b = wire.AppendCredit(b, c)
	}
	if (w.draining || w.pausedFor() > 0) && !*drainSent {
		*drainSent = true
		b = wire.AppendBreakerOpen(wire.AppendDrain(b), w.breakerOpenMs())
	}
	return b
}

// hasNoWork reports whether the node is ready and the worker holds no packets.
func (w *worker) hasNoWork() bool { return w.ready && len(w.ledger.lanes) == 0 && w.running == 0 }

// usualSettlementBytes is the encoded size of a settlement without a result or an error.
const usualSettlementBytes = 64

// appendSettlements encodes unsent settlements, up to maxRequestBytes. It also returns the time
// until the remaining ones can be sent.
func (w *worker) appendSettlements(b []byte, now time.Duration) ([]byte, time.Duration) {
	b = slices.Grow(b, min(w.unsentSettlements*usualSettlementBytes, maxRequestBytes))
	dirty := w.ledger.dirty
	w.ledger.dirty = w.spareDirty[:0]
	resendIn, room := maxScanInterval, maxRequestPackets
	for i, l := range dirty {
		dirty[i] = nil
		if len(b) >= maxRequestBytes || room == 0 || now < l.resendAt {
			resendIn = min(resendIn, max(l.resendAt-now, 0))
			w.ledger.dirty = append(w.ledger.dirty, l)
			continue
		}
		l.dirty = false
		for k := range l.settlements {
			st := &l.settlements[k]
			if st.sent {
				continue
			}
			if len(b) >= maxRequestBytes || room == 0 {
				w.ledger.markDirty(l)
				break
			}
			count := 1
			for w.acceptsRanges && count < room && k+count < len(l.settlements) && l.settlements[k+count].continues(&l.settlements[k+count-1]) {
				count++
			}
			b = st.appendTo(b, l.repo, count)
			for j := k; j < k+count; j++ {
				l.settlements[j].sent, l.settlements[j].sentAt = true, now
			}
			w.unsentSettlements, room = w.unsentSettlements-count, room-count
		}
		w.ledger.dropIfUnused(l)
	}
	w.spareDirty = dirty[:0]
	return b, resendIn
}
