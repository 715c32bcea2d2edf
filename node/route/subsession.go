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

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	peerv1 "github.com/waystation/waystation/messages/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/messages/wire"
)

// sub is a session's part on one node: another one, over a stream that is opened
// again when it breaks, or this one, of which it only has the counts. All but the
// first fields are guarded by session.mu.
type subSession struct {
	s       *routedSession
	node    Node // zero: this one
	ctx     context.Context
	cancel  context.CancelFunc
	wake    chan struct{} // something to be sent, one place
	stopped chan struct{} // closed when run has ended

	up             bool // it may be asked
	mayHavePackets bool // it may have packets
	offered        bool // it said so, and was not answered
	declined       bool // it was answered that there is no credit
	lent           int
	meanWaitMs     float64 // of its packets before they were delivered, in milliseconds
	share          float64 // of the credit that is being lent
	owed           float64 // of what was lent, packets
	toLend         int     // that it is about to be asked for
	attempted      bool    // a first stream was tried
	redelivered    int     // packets that it delivers again
	closing        bool
	dropped        bool

	request        *peerv1.DeliverRequest // to be sent; never nil while up
	settlementSlab []settlementMessage    // for the next settlements
	renewals       map[uint64]*pendingRenewal
}

func (x *subSession) isRemote() bool { return x.wake != nil }

// recordWait notes how long a packet recordWait at the node that delivers it. What had to wait
// for another reason than workers does not count.
func (x *subSession) recordWait(d *delivery.Delivery, nowMs int64) {
	if d.Attempt == 1 && d.RedriveOf == 0 {
		x.meanWaitMs += (float64(max(nowMs-d.AcceptedMs, 0)) - x.meanWaitMs) / waitSamples
	}
}

// wakeSender has what is in out sent. The caller holds session.mu.
func (x *subSession) wakeSender() { signal(x.wake) }

// settlementMessage is a settlement as it is sent. They are made by the dozen.
type settlementMessage struct {
	outer peerv1.DeliverSettlement
	inner waystationv1.Settlement
}

// queueSettlement sends a settlement. The caller holds session.mu.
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

// queueRenewal sends a renewal. The caller holds session.mu.
func (x *subSession) queueRenewal(number uint64, y *pendingRenewal) {
	x.renewals[number] = y
	x.request.Renewals = append(x.request.Renewals, &peerv1.DeliverRenewal{
		Id: number, Lease: &waystationv1.LeaseRef{RepoId: y.lease.Repo, LeaseToken: uint64(y.lease.Token)},
	})
	x.wakeSender()
}

// queueReturn returns a lease. The caller holds session.mu.
func (x *subSession) queueReturn(l delivery.LeaseRef) {
	x.request.Returns = append(x.request.Returns, &waystationv1.LeaseRef{RepoId: l.Repo, LeaseToken: uint64(l.Token)})
	x.wakeSender()
}

// closeTimeout is how long the last words of a session may take to another node.
const closeTimeout = 5 * time.Second

// run opens stream after stream until the session ends.
func (x *subSession) run() {
	defer close(x.stopped)
	defer x.cancel()
	stop := context.AfterFunc(x.s.r.ctx, x.cancel)
	defer stop()
	for delay := minReconnectDelay; ; delay = min(2*delay, maxReconnectDelay) {
		opened, err := x.runStream()
		if opened {
			delay = minReconnectDelay
		}
		final := x.onStreamEnd(err)
		if final {
			return
		}
		x.s.r.log.Debug("session's stream ended", slog.String("node", x.node.ID), slog.Any("error", err))
		timer := time.NewTimer(delay)
		select {
		case <-timer.C:
		case <-x.ctx.Done():
			timer.Stop()
			return
		}
	}
}

// errSessionReplaced says that another session was opened under the worker's name.
var errSessionReplaced = &refuse.Refusal{
	Code: refuse.CodeUnavailable, Field: "worker", RetryAfter: 100 * time.Millisecond,
	Message: "another session was opened under the same worker name",
}

// onStreamEnd takes the end of a stream in, and says whether it was the last one.
func (x *subSession) onStreamEnd(err error) (final bool) {
	s := x.s
	s.mu.Lock()
	x.up, x.offered, x.declined, x.attempted, x.request = false, false, false, true, nil
	s.lent -= x.lent
	x.lent = 0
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
	if !final && status.Code(err) == codes.Aborted {
		s.end(errSessionReplaced)
		return true
	}
	return final
}

var deliverDesc = &peerv1.Lanes_ServiceDesc.Streams[0]

// runStream is one runStream, from its opening to its end.
func (x *subSession) runStream() (opened bool, err error) {
	conn, err := x.s.r.conns.Conn(x.node.ID, x.node.PeerAddr)
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithCancel(x.ctx)
	defer cancel()
	st, err := conn.NewStream(ctx, deliverDesc, peerv1.Lanes_Deliver_FullMethodName, x.s.r.callOption)
	if err != nil {
		return false, err
	}
	c := &x.s.cfg
	err = st.SendMsg(&peerv1.DeliverRequest{Open: &peerv1.DeliverOpen{
		Group: c.Group, Worker: c.Worker, Name: c.Name, LeaseMs: c.LeaseMs, MaxBatch: c.MaxBatch, Anonymous: c.Anonymous,
		Variant: c.Variant, Weight: c.Weight, Version: c.Version,
	}})
	if err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	var first peerv1.DeliverResponse
	if err := st.RecvMsg(&first); err != nil {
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

// onStreamOpen says that the stream is there: what was lent before is forgotten, and it
// may have anything.
func (x *subSession) onStreamOpen(first *peerv1.DeliverResponse) {
	s := x.s
	var pending localSettlements
	t := s.r.table.Load()
	s.mu.Lock()
	if !x.dropped {
		x.up, x.mayHavePackets, x.attempted = true, true, true
		x.redelivered = int(first.GetOpened().GetRedelivered())
		x.request, x.renewals = &peerv1.DeliverRequest{Drain: s.draining, Release: s.released}, map[uint64]*pendingRenewal{}
		pending = s.rerouteSettlements(t)
		s.lendCredit()
	}
	s.mu.Unlock()
	s.signalReady()
	s.settleLocally(pending)
}

// sendLoop sends what gathers until the stream breaks, or the session is closed and
// everything is said.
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
			if st.SendMsg(out) != nil {
				return // the receiver learns why
			}
			continue
		}
		if closing {
			_ = st.CloseSend() // a stream that broke is closed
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

func hasContent(q *peerv1.DeliverRequest) bool {
	return q.Ask > 0 || q.Decline || q.Drain || q.Release || len(q.Settlements)+len(q.Renewals)+len(q.Returns) > 0
}

// receiveLoop takes what the node says until the stream ends.
func (x *subSession) receiveLoop(st grpc.ClientStream) error {
	for {
		var resp peerv1.DeliverResponse
		if err := st.RecvMsg(&resp); err != nil {
			return err
		}
		if err := x.handleResponse(&resp); err != nil {
			return err
		}
	}
}

func (x *subSession) handleResponse(resp *peerv1.DeliverResponse) error {
	s := x.s
	list, err := parseDeliveries(resp.GetDeliveries())
	if err != nil {
		return err
	}
	var renewed []*pendingRenewal
	now := time.Now()
	s.mu.Lock()
	if x.dropped {
		s.mu.Unlock()
		return errors.New("the node is gone")
	}
	for i := range list {
		if s.admitDelivery(x, &list[i], now) {
			s.queue = append(s.queue, list[i])
		}
	}
	s.applyNotes(x, int(resp.GetReturned()), resp.GetReady())
	for _, o := range resp.GetRenewals() {
		y := x.renewals[o.GetId()]
		delete(x.renewals, o.GetId())
		renewed = append(renewed, y)
		if y != nil {
			s.recordRenewal(leaseKey{y.lease.Repo, y.lease.Token}, refusalOf(o.GetError()))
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
			y.answer(o.GetExpiresMs(), refusalOf(o.GetError()))
		}
	}
	if n := len(resp.GetSettlements()); n > 0 {
		answers := make([]settleAnswer, n)
		for i, o := range resp.GetSettlements() {
			answers[i] = settleAnswer{o.GetId(), refusalOf(o.GetError()), o.GetDead()}
		}
		s.onSettleAnswers(x, answers)
	}
	return nil
}

// parseDeliveries reads parseDeliveries, whose packets stay where they are.
func parseDeliveries(raw [][]byte) ([]delivery.Delivery, error) {
	list := make([]delivery.Delivery, len(raw))
	repo := ""
	for i := range raw {
		var v wire.DeliveryView
		if err := v.Parse(raw[i]); err != nil {
			return nil, err
		}
		name, err := wire.RepoOf(v.Packet)
		if err != nil {
			return nil, err
		}
		if repo != string(name) { // the packets of a lease come together
			repo = string(name)
		}
		list[i] = delivery.Delivery{
			Repo: repo, Seq: repository.Seq(v.Sequence), Token: repository.Token(v.LeaseToken), Attempt: v.Attempt, LeaseMs: v.LeaseMs,
			ExpiresMs: v.LeaseExpiresMs, AcceptedMs: v.AcceptedMs, Redelivered: v.Redelivered, RedriveOf: repository.Seq(v.RedriveOf),
			Suspect: v.Suspect, FirstSeq: repository.Seq(v.FirstSequence), Packet: v.Packet,
		}
	}
	return list, nil
}
