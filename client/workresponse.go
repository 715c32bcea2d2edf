package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"

	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// workResponse is a WorkResponse whose deliveries are ready for handlers. It aliases the encoded
// response, and may be reused for the next one.
type workResponse struct {
	wire.WorkResponseView
	parsed []parsedDelivery
	// The answers to settlements that handleResponse reports after it has released the worker's lock.
	notices []settledNotice
	events  []*WorkEvent
}

// parsedDelivery is a delivery whose RepoID is not set yet. It gets its lane's string, which saves
// an allocation.
type parsedDelivery struct {
	Delivery
	repo []byte
}

func (r *workResponse) parse(message []byte) error {
	if err := r.Parse(message); err != nil {
		return fmt.Errorf("parse work response: %w", err)
	}
	// One new array per response, because handlers may keep their deliveries.
	r.parsed = make([]parsedDelivery, len(r.Deliveries))
	unpacker := wire.Unpacker{Room: maxMessageBytes}
	for i, raw := range r.Deliveries {
		if err := r.parsed[i].parse(raw, &unpacker); err != nil {
			return fmt.Errorf("parse work response: %w", err)
		}
	}
	return nil
}

func (d *parsedDelivery) parse(message []byte, unpacker *wire.Unpacker) (err error) {
	var v wire.DeliveryView
	if d.LeaseExpiresAt, d.AcceptedAt, err = v.ParseWithTimes(message); err != nil {
		return err
	}
	d.Sequence, d.Attempt, d.LeaseToken, d.lease = v.Sequence, v.Attempt, v.LeaseToken, millis(int64(v.LeaseMs))
	d.Redelivered, d.RedriveOf, d.Suspect, d.extra = v.Redelivered, v.RedriveOf, v.Suspect, v.Extra
	d.FirstSequence, d.startsFirst, d.Tenant = cmp.Or(v.FirstSequence, v.RedriveOf, v.Sequence), v.StartsFirst, v.Tenant
	d.KeyScope = v.KeyScope
	d.stored, d.stateFollows, d.Checkpoint, d.maxDepth = v.State, v.StateFollows, v.Checkpoint, v.MaxDepth
	if d.Superseded = v.Superseded; len(v.SupersededMetadata) > 0 {
		d.SupersededMetadata = map[string]string{}
		v.EachSupersededMetadata(func(k, v []byte) bool {
			d.SupersededMetadata[string(k)] = string(v)
			return true
		})
	}
	if v.Packet, err = unpacker.Unpack(v.Packet); err != nil {
		return err
	}
	return d.parsePacket(v.Packet)
}

// endOfRepo returns the index of the first delivery after i that belongs to another repository, or the number of deliveries if there is none.
func (r *workResponse) endOfRepo(i int) int {
	end := i + 1
	for end < len(r.parsed) && bytes.Equal(r.parsed[end].repo, r.parsed[i].repo) {
		end++
	}
	return end
}

// receive processes responses until the stream ends.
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
		w.handleResponse(&resp)
		if len(resp.parsed) > 0 {
			raw.Bytes = nil // the deliveries now own the buffer
		}
		if resp.Draining && w.conns.hasAlternatives() {
			// Do not close gracefully: the worker keeps its leases and reconnects to another node
			// under the same id.
			return &Error{Code: CodeUnavailable, Message: "the node is draining"}
		}
	}
}

// settledNotice holds the arguments of one Observer.OnSettled call.
type settledNotice struct {
	repo            string
	sequence, token uint64
	err             error
}

// handleResponse records a response in the ledger: first settlement and renewal results, then
// deliveries.
func (w *worker) handleResponse(resp *workResponse) {
	resp.notices, resp.events = resp.notices[:0], nil
	w.mu.Lock()
	wallClock := time.Now()
	now := w.observe(wallClock)
	scanInterval := w.ledger.scanInterval
	w.ready, w.acceptsRanges, w.served, w.everServed = w.ready || resp.Ready, w.acceptsRanges || resp.Ranges, true, true
	if resp.Ready || len(resp.parsed) > 0 {
		w.lastActive = now
	}
	for i := range resp.Settlements {
		w.handleSettled(resp, &resp.Settlements[i], now)
	}
	for i := range resp.Renewals {
		a := &resp.Renewals[i]
		if refusal := errorFromView(a.Error); refusal.isRevocation() {
			w.limitCall(w.ledger.lanes[string(a.Repo)], a.LeaseToken)
			w.ledger.revoke(string(a.Repo), a.LeaseToken, refusal)
			continue
		}
		l := w.ledger.lanes[string(a.Repo)]
		if l == nil {
			continue
		}
		if sent, ok := w.ledger.onRenewalResult(l, a.LeaseToken, errorFromView(a.Error)); ok {
			if extended := l.expiresAt > sent+l.leaseDuration; !extended && !a.LeaseExpiresAt.IsZero() {
				w.clock.calibrate(wallClock.Add(sent-now), a.LeaseExpiresAt.Add(-l.leaseDuration))
			}
			w.schedule(l)
			w.ledger.dropIfUnused(l)
		}
	}
	queues := make([]*Delivery, len(resp.parsed)) // one allocation for the queues of all new lanes
	for i := range resp.parsed {
		d := &resp.parsed[i]
		l := w.ledger.laneFor(d.repo)
		if l.queue == nil {
			l.queue = queues[i:i:resp.endOfRepo(i)]
		}
		d.RepoID, d.worker = l.repo, w
		d.age = w.clock.age(wallClock, &d.Delivery)
		w.readAhead.canReturn = w.readAhead.canReturn || resp.Returnable
		if w.ledger.deliver(now, l, &d.Delivery) {
			if now < w.holdSpreadsUntil {
				l.heldToken = l.token
			}
			w.schedule(l)
		}
	}
	w.armExpiryTimer(now)
	if len(resp.Settlements) > 0 {
		w.unansweredFrames = 0
	}
	if w.ledger.scanInterval < scanInterval {
		w.nextScan = min(w.nextScan, now+w.ledger.scanInterval)
	}
	if w.ledger.renewalNeeded {
		w.nextScan = now
	}
	if w.unsentSettlements > 0 || w.draining || w.ledger.scanInterval < scanInterval || w.ledger.renewalNeeded || w.runnable.Len() > 0 && now >= w.readAhead.nextReturnCheck {
		w.wakeSender()
	}
	w.ledger.renewalNeeded = false
	w.mu.Unlock()
	for _, e := range resp.events {
		w.report(e)
	}
	for _, a := range resp.notices {
		w.c.cfg.observer.OnSettled(a.repo, a.sequence, a.token, a.err, wallClock)
	}
}

// handleSettled records the result of a settlement, or of a range. The caller holds w.mu.
func (w *worker) handleSettled(resp *workResponse, a *wire.SettlementResultView, now time.Duration) {
	l := w.ledger.lanes[string(a.Repo)]
	if l == nil {
		return
	}
	repo, refusal := l.repo, errorFromView(a.Error) // read first: the answer to its last settlement may recycle the lane
	for i := range min(uint64(max(a.Count, 1)), uint64(len(l.settlements))) {
		sequence := a.Sequence + i
		released := l.isReleasing(sequence) // no handler has seen the packet
		token, event, ended := w.ledger.onSettlementResult(now, l, sequence, refusal)
		if event != nil {
			resp.events = append(resp.events, event.withAnswer(a.Dead, errorOf(refusal)))
		}
		switch {
		case ended && w.c.cfg.observer.OnSettled != nil && !released:
			resp.notices = append(resp.notices, settledNotice{repo, sequence, token, errorOf(refusal)})
		case !ended && token != 0:
			w.unsentSettlements++
		}
		if ended && refusal != nil && !released {
			w.c.cfg.logger.Warn("settlement refused", "group", w.cfg.group, "repo", repo, "sequence", sequence, "error", refusal)
		}
	}
	if l.awaitsAnswers && l.available() > 0 {
		w.schedule(l)
	}
}
