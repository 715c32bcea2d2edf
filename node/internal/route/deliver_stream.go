package route

import (
	"context"
	"errors"
	"io"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/cpulabel"
	"github.com/waystation/waystation/internal/protocol/codec"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/api"
)

const (
	maxDeliveriesPerMessage = 1024
	// maxUnanswered limits the settlements and renewals of one stream whose answers are not yet
	// sent. At the limit, the node stops reading from the stream.
	maxUnanswered = 32_768
)

// deliverStream is the server side of one Deliver stream: a session on this node for a worker that
// is connected to another node. subSession is the client side.
type deliverStream struct {
	stream  grpc.ServerStream
	caller  *access.Caller
	session localSession
	buffers *codec.Pool
	room    deliveryRoom

	handouts *delivery.Handouts

	*api.Window                             // the Window's mutex guards the fields below
	settlements []*peerv1.DeliverOutcome    // answers to send
	renewals    []*peerv1.DeliverOutcome    // answers to send
	revoked     []*waystationv1.RenewResult // notices to send
}

// Deliver implements peerv1.PeerServer.
func (v *Service) Deliver(stream peerv1.Peer_DeliverServer) error {
	var first peerv1.DeliverRequest
	if err := receive(stream, &first); err != nil {
		return err
	}
	o := first.GetOpen()
	if o == nil {
		return status.Error(codes.InvalidArgument, "open: is missing")
	}
	if err := stream.Context().Err(); err != nil { // a broken stream must not replace the session of its successor
		return err
	}
	ctx, caller, err := api.AdmitForwarded(stream.Context(), v.r.cfg.Namespaces, v.r.cfg.Gate, v.workRule)
	defer caller.Finish(ctx, nil)
	if err == nil {
		err = caller.CheckGroup(o.GetGroup())
	}
	if err != nil {
		return api.GRPCError(err)
	}
	d := &deliverStream{stream: stream, caller: caller, buffers: v.r.buffers, Window: api.NewWindow(stream.Context(), maxUnanswered)}
	d.room.open(o.GetRoomBytes())
	if d.handouts = delivery.HandoutsOf(o.GetOutlet()); o.GetConfirms() {
		d.handouts.ExpectConfirmations()
	}
	d.session, err = v.r.openLocal(ctx, delivery.SessionConfig{
		Group: o.GetGroup(), Worker: o.GetWorker(), Name: o.GetName(), LeaseMs: o.GetLeaseMs(), MaxBatch: o.GetMaxBatch(), Anonymous: o.GetAnonymous(), OnDemand: true,
		KnownGroup: true, Variant: o.GetVariant(), Weight: o.GetWeight(), Version: o.GetVersion(), Handouts: d.handouts,
		LargeLeases: o.GetLargeLeases(), ExtraPackets: o.GetExtraPackets(), GrowingLeases: o.GetGrowingLeases(), CarriesState: o.GetCarriesState(), HidesStarts: o.GetHidesStarts(), OnRevoked: d.onRevoked, Packed: codec.CallerAcceptsPacked(stream.Context()),
	})
	if err != nil {
		return statusOf(err)
	}
	if err := d.serve(&v.readers); err != nil || !d.handouts.InDoubt() {
		return err
	}
	return errUnsentPackets
}

// errUnsentPackets ends a stream whose entry node must take back leases.
var errUnsentPackets = status.Error(codes.Unavailable, "packets may have been leased and not sent")

// serve runs the stream until it ends, and closes its session.
func (d *deliverStream) serve(readers *sync.WaitGroup) error {
	cpulabel.Set()
	defer d.session.Close()
	opened := &peerv1.DeliverResponse{Opened: &peerv1.DeliverOpened{Redelivered: uint32(d.session.Redelivered())}}
	if err := d.stream.SendMsg(opened); err != nil {
		return err
	}
	readers.Go(func() { d.EndReading(d.readLoop()) })
	return d.sendLoop()
}

func receive(stream grpc.ServerStream, m proto.Message) error {
	if err := stream.RecvMsg(m); err != nil {
		return err
	}
	if err := codec.DecodeError(m); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	return nil
}

// statusOf converts a session's error to a gRPC status, with the refusal in the details.
func statusOf(err error) error {
	var r *refuse.Refusal
	if !errors.As(err, &r) {
		return status.FromContextError(err).Err()
	}
	st := status.New(codes.Unavailable, r.Error())
	if detailed, err := st.WithDetails(api.ErrorProto(r)); err == nil {
		st = detailed
	}
	return st.Err()
}

// sendLoop sends answers and deliveries until the stream or the session ends.
func (d *deliverStream) sendLoop() error {
	for {
		if err := d.caller.Err(); err != nil {
			return statusOf(err)
		}
		sent, err := d.sendPending()
		if err != nil {
			return err
		}
		if sent {
			continue
		}
		d.Lock()
		idle, readerDone, cause := d.State()
		d.Unlock()
		switch {
		case readerDone && !errors.Is(cause, io.EOF):
			return cause // the stream broke, so the answers cannot be sent
		case readerDone && idle:
			return nil
		}
		select {
		case <-d.session.Ready():
		case <-d.Wake:
		case <-d.caller.Ended():
		case <-d.session.Done():
			return sessionEndStatus(d.session.Err())
		case <-d.stream.Context().Done():
			return d.stream.Context().Err()
		}
	}
}

// sessionEndStatus returns the status for a session that ended before its stream. The code is
// ABORTED if another session was opened under the same worker name.
func sessionEndStatus(err error) error {
	if r, ok := errors.AsType[*refuse.Refusal](err); ok && r.Field == "worker" {
		return status.Error(codes.Aborted, r.Error())
	}
	return statusOf(err)
}

// sendPending sends the pending answers and deliveries, and reports whether there were any.
func (d *deliverStream) sendPending() (bool, error) {
	d.Lock()
	resp := &peerv1.DeliverResponse{Settlements: d.settlements, Renewals: d.renewals, Revoked: d.revoked}
	n := len(d.settlements) + len(d.renewals)
	d.settlements, d.renewals, d.revoked = nil, nil, nil
	_, finished, _ := d.State()
	d.Unlock()
	var list []delivery.Delivery
	if !finished {
		if !d.room.isUsedUp() {
			list = d.session.Take(maxDeliveriesPerMessage, nil)
			d.room.use(list)
		}
		returned, ready := d.session.TakeDemandStatus()
		resp.Returned, resp.Ready = uint32(returned), ready
	}
	if n == 0 && len(list) == 0 && len(resp.Revoked) == 0 && resp.Returned == 0 && !resp.Ready {
		return false, nil
	}
	buf := d.buffers.Get(proto.Size(resp) + api.CopiedSize(list))
	b, err := proto.MarshalOptions{}.MarshalAppend((*buf)[:0], resp)
	if err != nil {
		return false, err
	}
	raw, packets := api.AppendDeliveries(b, list), delivery.NewRecycler(list)
	raw.Release = func() {
		d.buffers.Put(buf)
		packets.Recycle()
	}
	if err := d.stream.SendMsg(raw); err != nil {
		return false, err
	}
	d.Sent(n)
	return true, nil
}

// readLoop handles requests until the stream ends.
func (d *deliverStream) readLoop() error {
	for {
		req := new(peerv1.DeliverRequest)
		if err := receive(d.stream, req); err != nil {
			return err
		}
		if !d.Reserve(len(req.GetSettlements()) + len(req.GetRenewals())) {
			return context.Canceled
		}
		d.handleRequest(req)
	}
}

func (d *deliverStream) handleRequest(req *peerv1.DeliverRequest) {
	if n := req.GetConfirmed(); n > 0 {
		d.handouts.Confirm(n)
	}
	if req.GetRelease() {
		defer d.session.Release()
	}
	if list := req.GetSettlements(); len(list) > 0 {
		batch := make([]delivery.Settlement, len(list))
		for i, x := range list {
			batch[i] = api.SettlementOf(x.GetSettlement())
		}
		d.session.Settle(batch, func(out []delivery.SettleReply) {
			outcomes := make([]peerv1.DeliverOutcome, len(out)) // one allocation for all
			d.Lock()
			for i := range out {
				o := &outcomes[i]
				o.Id, o.Error, o.Dead = list[out[i].Index].GetId(), api.ErrorProto(out[i].Refusal), out[i].Dead
				d.settlements = append(d.settlements, o)
			}
			d.AnsweredAndUnlock(len(out))
		})
	}
	if list := req.GetRenewals(); len(list) > 0 {
		batch := make([]delivery.LeaseRef, len(list))
		for i, x := range list {
			batch[i] = api.RenewalOf(x.GetLease())
		}
		d.session.Renew(batch, func(out []delivery.RenewReply) {
			d.Lock()
			for i := range out {
				d.renewals = append(d.renewals, &peerv1.DeliverOutcome{
					Id: list[out[i].Index].GetId(), Error: api.ErrorProto(out[i].Refusal), ExpiresMs: out[i].ExpiresMs,
				})
			}
			d.AnsweredAndUnlock(len(out))
		})
	}
	if list := req.GetReturns(); len(list) > 0 {
		d.session.Return(api.LeaseRefsOf(list))
	}
	if req.GetDrain() {
		d.session.Drain()
	}
	if n := req.GetRoomBytes(); n > 0 {
		d.room.refill(n)
		cadence.Wake(d.Wake)
	}
	if n := req.GetAsk(); n > 0 || req.GetDecline() {
		d.session.Ask(n) // 0 declines
	}
}

// onRevoked queues a revocation for the worker's entry node.
func (d *deliverStream) onRevoked(x delivery.RenewReply) {
	d.Lock()
	d.revoked = append(d.revoked, &waystationv1.RenewResult{RepoId: x.Repo, LeaseToken: uint64(x.Token), Error: api.ErrorProto(x.Refusal)})
	d.Unlock()
	cadence.Wake(d.Wake)
}
