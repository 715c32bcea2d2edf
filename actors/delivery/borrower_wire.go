package delivery

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/fair"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
)

var refusedLoan = refuse.Invalid("loan", "is malformed")

// callLeader calls a method of peerv1.Peer on a partition's leader, which may be this node.
func callLeader[Q proto.Message, A any](
	ctx context.Context, d *Service, p repository.PartitionID, method string, q Q, serve func(context.Context, Q) (*A, error),
) (*A, error) {
	ctx, cancel := context.WithTimeout(ctx, fair.CallTimeout)
	defer cancel()
	if d.cfg.CallLeader != nil {
		out := new(A)
		if local, err := d.cfg.CallLeader(ctx, p, method, q, out); !local {
			return out, err
		}
	}
	return serve(ctx, q)
}

func encodeAnswer(x *fair.ShareAnswer) *peerv1.BorrowResponse {
	return &peerv1.BorrowResponse{
		Loan: x.Loan.Append(nil), Cap: x.Cap[:], Overdrawn: x.Overdrawn, Served: x.Served,
		ByPriority: x.ByPriority, Tenant: []byte(x.Tenant), Queued: x.Queued, Lacks: uint32(x.Lacks), Turn: uint32(x.Turn), Releases: x.Releases,
	}
}

// decodeAnswer takes the results of a call.
func decodeAnswer(out *peerv1.BorrowResponse, err error) (*fair.ShareAnswer, error) {
	if err != nil {
		return nil, err
	}
	x := &fair.ShareAnswer{
		Cap: amountOf(out.GetCap()), Overdrawn: out.GetOverdrawn(), Served: out.GetServed(), ByPriority: out.GetByPriority(),
		Queued: out.GetQueued(), Lacks: repository.Resource(out.GetLacks()), Tenant: string(out.GetTenant()), Releases: out.GetReleases(),
	}
	if r := out.GetTurn(); r < repository.Priorities {
		x.Turn = repository.Priority(r)
	}
	if err := x.Loan.Decode(out.GetLoan()); err != nil {
		return nil, fmt.Errorf("read the home's answer: %w", err)
	}
	return x, nil
}

func encodeRequest(q *fair.ShareRequest) *peerv1.BorrowRequest {
	x := *q
	var tenants [][]byte
	for _, name := range x.Tenants {
		if name != "" {
			tenants = append(tenants, []byte(name))
		}
	}
	return &peerv1.BorrowRequest{
		SharedLimit: x.Pool.Shared, Loan: x.Loan.Append(nil), Used: x.Used[:], Need: x.Need[:], Want: x.Want[:], Cap: x.Cap[:], Overdrawn: x.Overdrawn,
		Ticket: x.Ticket, Queued: x.Queued, Lacks: uint32(x.Lacks), Last: x.Last, Priority: uint32(x.Priority) + 1, More: x.More,
		Tenants: tenants, Packets: x.Packets, Waits: x.Waits[:],
	}
}

func decodeRequest(q *peerv1.BorrowRequest) (x fair.ShareRequest, err error) {
	x = fair.ShareRequest{
		Group: repository.GroupID(q.GetGroup()), Pool: repository.Pool{Shared: q.GetSharedLimit()},
		Used: amountOf(q.GetUsed()), Need: amountOf(q.GetNeed()), Want: amountOf(q.GetWant()), Cap: amountOf(q.GetCap()),
		Ticket: q.GetTicket(), Queued: q.GetQueued(), Lacks: repository.Resource(q.GetLacks()), Last: q.GetLast(),
		Priority: repository.PriorityNormal, More: q.GetMore(), Packets: q.GetPackets(),
		Overdrawn: q.GetOverdrawn(),
	}
	if x.Pool.Shared == 0 {
		x.Pool.Group = x.Group
	}
	if p := q.GetPriority(); p > 0 && p <= repository.Priorities {
		x.Priority = repository.Priority(p - 1)
	}
	for i, name := range q.GetTenants()[:min(len(q.GetTenants()), fair.ListedTenants)] {
		x.Tenants[i] = string(name)
	}
	copy(x.Waits[:], q.GetWaits())
	err = x.Loan.Decode(q.GetLoan())
	return x, err
}

func amountOf(list []uint64) (x repository.Amount) {
	copy(x[:], list)
	return x
}
