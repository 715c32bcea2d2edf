package route

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/cpulabel"
	"github.com/waystation/waystation/internal/protocol/codec"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/api"
)

// subSession is the part of a routedSession on one node. A remote sub-session runs over a Deliver
// stream, which is reopened when it breaks. For the local node, subSession only keeps the counts.
// routedSession.mu guards the field streamOpen and all fields after it.
type subSession struct {
	s      *routedSession
	node   Node // zero for the local node
	ctx    context.Context
	cancel context.CancelFunc
	wake   chan struct{} // wakes sendLoop; capacity 1
	// unansweredOpenAt is when a stream last broke between its Open and the answer. Only run uses it.
	unansweredOpenAt time.Time

	streamOpen     bool // the stream is open, so it can be asked for packets
	mayHavePackets bool
	offered        bool // it reported ready packets, and was neither asked nor declined
	declined       bool // it was told that there is no credit
	lent           int
	usedRoom       int       // bytes that the node has sent on this stream, and for which it has not got room back
	received       uint64    // deliveries on this stream
	askedAt        time.Time // since when lent is above 0
	meanWaitMs     float64   // moving average of the time from acceptance to delivery
	share          float64   // its weight in the current distribution of credit
	owed           float64   // its share of all credit so far, minus the credit lent to it
	toLend         int       // credit that the current distribution is about to lend to it
	firstOpenDone  bool      // the first stream has opened or failed
	redelivered    int       // packets that the node redelivers on this stream
	closing        bool
	dropped        bool

	request        *peerv1.DeliverRequest // the next request to send; not nil while up
	settlementSlab []settlementMessage    // preallocated for queueSettlement
	renewals       map[uint64]*pendingRenewal
	confirmTimer   *time.Timer
}

func (x *subSession) isRemote() bool { return x.wake != nil }

// recordWait adds a packet's waiting time to the mean. Retries and redriven packets do not count,
// because they did not wait for a worker.
func (x *subSession) recordWait(d *delivery.Delivery, nowMs int64) {
	if d.Attempt == 1 && d.RedriveOf == 0 {
		x.meanWaitMs += (float64(max(nowMs-d.AcceptedMs, 0)) - x.meanWaitMs) / waitSamples
	}
}

// wakeSender makes sendLoop send x.request.
func (x *subSession) wakeSender() { cadence.Wake(x.wake) }

// settlementMessage has the two messages of one settlement, so that many settlements can share an
// allocation.
type settlementMessage struct {
	outer peerv1.DeliverSettlement
	inner waystationv1.Settlement
}

// queueSettlement adds a settlement to the next request. The caller holds routedSession.mu.
func (x *subSession) queueSettlement(y *pendingSettlement) {
	if len(x.settlementSlab) == 0 {
		x.settlementSlab = make([]settlementMessage, 32)
	}
	p := &x.settlementSlab[0]
	x.settlementSlab = x.settlementSlab[1:]
	fillSettlement(&p.inner, &y.settlement)
	p.outer.Id, p.outer.Settlement = y.id, &p.inner
	x.request.Settlements = append(x.request.Settlements, &p.outer)
	x.wakeSender()
}

// queueRenewal adds a renewal to the next request. The caller holds routedSession.mu.
func (x *subSession) queueRenewal(number uint64, y *pendingRenewal) {
	x.renewals[number] = y
	x.request.Renewals = append(x.request.Renewals, &peerv1.DeliverRenewal{Id: number, Lease: leaseProto(&y.lease)})
	x.wakeSender()
}

// queueReturn adds a returned lease to the next request. The caller holds routedSession.mu.
func (x *subSession) queueReturn(l delivery.LeaseRef) {
	x.request.Returns = append(x.request.Returns, leaseProto(&l))
	x.wakeSender()
}

// confirmDelay is how long a confirmation waits to share a request with a settlement or an Ask. It is far below the shortest lease.
const confirmDelay = 20 * time.Millisecond

// confirmSoon confirms the deliveries so far, so that their expiry counts. The caller holds routedSession.mu.
func (x *subSession) confirmSoon() {
	if x.confirmTimer == nil {
		x.confirmTimer = time.AfterFunc(confirmDelay, x.wakeSender)
	} else if x.request.Confirmed == 0 {
		x.confirmTimer.Reset(confirmDelay)
	}
	x.request.Confirmed = x.received
}

// closeTimeout is how long a closed session waits for the remote node to end the stream.
const closeTimeout = 5 * time.Second

// run keeps a stream open until the session ends.
func (x *subSession) run() {
	cpulabel.Set()
	defer x.cancel()
	stop := context.AfterFunc(x.s.r.ctx, x.cancel)
	defer stop()
	for delay := (cadence.Backoff{Min: minReconnectDelay, Max: maxReconnectDelay}); ; {
		opened, err := x.runStream()
		if opened {
			delay.Reset()
		}
		if final := x.onStreamEnd(err); final {
			return
		}
		x.s.r.log.Debug("session's stream ended", slog.String("node", x.node.ID), slog.Any("error", err))
		if !cadence.Sleep(x.ctx, delay.Next()) {
			return
		}
	}
}

var errSessionReplaced = &refuse.Refusal{
	Code: refuse.CodeUnavailable, Field: "worker", RetryAfter: 100 * time.Millisecond,
	Message: "another session was opened under the same worker name",
}

// lateOpenTime is how long a node may still act on the Open of a broken stream. That Open replaces the
// stream that has followed it, which is no reason to end the session.
const lateOpenTime = 2 * time.Second

// onStreamEnd takes back the stream's credit, schedules its settlements for a resend and refuses
// its renewals. It reports whether the sub-session has ended.
func (x *subSession) onStreamEnd(err error) (final bool) {
	s := x.s
	s.mu.Lock()
	if x.streamOpen && errors.Is(err, io.EOF) {
		s.unconfirmedStreams--
	}
	x.streamOpen, x.offered, x.declined, x.firstOpenDone, x.request = false, false, false, true, nil
	s.lent -= x.lent
	x.lent, x.usedRoom, x.received = 0, 0, 0
	renewals := x.renewals
	x.renewals = nil
	for _, y := range s.settlements {
		if y.sentTo == x {
			y.sentTo = nil
			s.scheduleResend()
		}
	}
	final = x.closing || x.dropped || s.ended || x.ctx.Err() != nil
	s.lendCredit()
	s.mu.Unlock()
	s.signalReady()
	for _, y := range renewals {
		y.answer(0, refusedNoAnswer)
	}
	if !final && status.Code(err) == codes.Aborted && time.Since(x.unansweredOpenAt) > lateOpenTime {
		s.end(errSessionReplaced)
		return true
	}
	return final
}

var deliverDesc = &grpc.StreamDesc{StreamName: "Deliver", ServerStreams: true, ClientStreams: true}

// runStream opens a stream and runs it until it ends.
func (x *subSession) runStream() (opened bool, err error) {
	conn, err := x.s.r.conns.Conn(x.node.ID, x.node.PeerAddr)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithCancel(x.ctx)
	defer cancel()
	st, err := conn.NewStream(codec.AcceptPacked(ctx), deliverDesc, peerv1.Peer_Deliver_FullMethodName, x.s.r.callOption)
	if err != nil {
		return false, err
	}
	c := &x.s.cfg
	err = st.SendMsg(&peerv1.DeliverRequest{Open: &peerv1.DeliverOpen{
		Group: c.Group, Worker: c.Worker, Name: c.Name, LeaseMs: c.LeaseMs, MaxBatch: c.MaxBatch, Anonymous: c.Anonymous,
		Variant: c.Variant, Weight: c.Weight, Version: c.Version, LargeLeases: c.LargeLeases, ExtraPackets: c.ExtraPackets,
		GrowingLeases: c.GrowingLeases, CarriesState: c.CarriesState, HidesStarts: c.HidesStarts, Outlet: c.Handouts.Outlet(), RoomBytes: uint64(x.s.r.cfg.DeliveryBytes), Confirms: true,
	}})
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	var first peerv1.DeliverResponse
	if err := st.RecvMsg(&first); err != nil {
		x.unansweredOpenAt = time.Now()
		return false, err
	}
	x.onStreamOpen(&first)
	broken := make(chan struct{})
	go func() {
		defer close(broken)
		err = x.receiveLoop(st)
	}()
	x.sendLoop(st, broken, cancel)
	<-broken
	return true, err
}

// onStreamOpen marks the sub-session as up and as possibly having packets, and sends it the pending
// settlements and a share of the credit.
func (x *subSession) onStreamOpen(first *peerv1.DeliverResponse) {
	s := x.s
	var pending []*pendingSettlement
	t := s.r.table.Load()
	s.mu.Lock()
	if !x.dropped {
		x.streamOpen, x.mayHavePackets, x.firstOpenDone = true, true, true
		s.unconfirmedStreams++
		x.redelivered = int(first.GetOpened().GetRedelivered())
		x.request, x.renewals = &peerv1.DeliverRequest{Drain: s.draining, Release: s.released}, map[uint64]*pendingRenewal{}
		pending = s.rerouteSettlements(t)
		s.lendCredit()
	}
	s.mu.Unlock()
	s.signalReady()
	s.settleLocally(pending)
}

// sendLoop sends queued requests until the stream breaks, or until the session is closed and all
// requests are sent.
func (x *subSession) sendLoop(st grpc.ClientStream, broken <-chan struct{}, cancel func()) {
	for {
		s := x.s
		s.mu.Lock()
		out, closing := x.request, x.closing
		if out != nil {
			x.request = &peerv1.DeliverRequest{}
		}
		s.mu.Unlock()
		if out != nil && hasContent(out) {
			if sendInParts(st, out) != nil {
				return // receiveLoop gets the error
			}
			continue
		}
		if closing {
			_ = st.CloseSend() // fails only if the stream has already ended
			timer := time.NewTimer(closeTimeout)
			defer timer.Stop()
			select {
			case <-broken:
			case <-timer.C:
				cancel()
			}
			return
		}
		select {
		case <-x.wake:
		case <-broken:
			return
		}
	}
}

// maxSettlementBytes limits the total size of the results and follow-up packets in one request. It is well below the receiver's limit.
const maxSettlementBytes = 16 << 20

// sendInParts sends q. If the settlements are too large for one request, it sends the first settlements in separate requests.
func sendInParts(st grpc.ClientStream, q *peerv1.DeliverRequest) error {
	from, size := 0, 0
	for i, x := range q.Settlements {
		if size > maxSettlementBytes {
			if err := st.SendMsg(&peerv1.DeliverRequest{Settlements: q.Settlements[from:i]}); err != nil {
				return err
			}
			from, size = i, 0
		}
		size += len(x.GetSettlement().GetResult())
		for _, next := range x.GetSettlement().GetNext() {
			size += proto.Size(next)
		}
	}
	q.Settlements = q.Settlements[from:]
	return st.SendMsg(q)
}

func hasContent(q *peerv1.DeliverRequest) bool {
	return q.Ask > 0 || q.RoomBytes > 0 || q.Confirmed > 0 || q.Decline || q.Drain || q.Release || len(q.Settlements)+len(q.Renewals)+len(q.Returns) > 0
}

// receiveLoop handles the node's responses until the stream ends.
func (x *subSession) receiveLoop(st grpc.ClientStream) error {
	for {
		var raw codec.Raw
		if err := st.RecvMsg(&raw); err != nil {
			return err
		}
		var resp peerv1.DeliverResponse
		if err := parseResponse(raw.Bytes, &resp); err != nil {
			return err
		}
		if err := x.handleResponse(&resp); err != nil {
			return err
		}
	}
}

func (x *subSession) handleResponse(resp *peerv1.DeliverResponse) error {
	s := x.s
	list, err := parseDeliveries(resp.GetDeliveries(), s.cfg.Packed)
	if err != nil {
		return err
	}
	for _, o := range resp.GetRevoked() {
		s.onRevoked(delivery.RenewReply{Repo: o.GetRepoId(), Token: repository.Token(o.GetLeaseToken()), Refusal: api.ErrorFromProto(o.GetError())})
	}
	var renewed []*pendingRenewal
	now, room := time.Now(), roomOf(list)
	s.mu.Lock()
	if x.dropped {
		s.mu.Unlock()
		return errors.New("the node has left the cluster")
	}
	x.usedRoom += room
	if x.received += uint64(len(list)); len(list) > 0 && !s.isPull {
		x.confirmSoon()
	}
	for i := range list {
		if s.admitDelivery(x, &list[i], now) {
			s.queue = append(s.queue, list[i])
		}
	}
	s.applyCreditReport(x, int(resp.GetReturned()), resp.GetReady())
	for _, o := range resp.GetRenewals() {
		y := x.renewals[o.GetId()]
		delete(x.renewals, o.GetId())
		renewed = append(renewed, y)
		if y != nil {
			s.recordRenewal(&y.lease, o.GetExpiresMs(), api.ErrorFromProto(o.GetError()))
		}
	}
	s.lendCredit()
	s.mu.Unlock()
	if len(list) > 0 || resp.GetReturned() > 0 {
		s.signalReady()
	}
	for i, y := range renewed {
		if y != nil {
			o := resp.GetRenewals()[i]
			y.answer(o.GetExpiresMs(), api.ErrorFromProto(o.GetError()))
		}
	}
	if n := len(resp.GetSettlements()); n > 0 {
		answers := make([]settleAnswer, n)
		for i, o := range resp.GetSettlements() {
			answers[i] = settleAnswer{o.GetId(), api.ErrorFromProto(o.GetError()), o.GetDead()}
		}
		s.onSettleAnswers(x, answers)
	}
	return nil
}
