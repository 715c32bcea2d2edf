package route

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/codec"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// routedDelivery implements api.Delivery.
type routedDelivery struct{ r *Router }

// leaderAddr is where a repository's, or a partition's, leader is to be asked: addr is
// empty for this node.
type leaderAddr struct {
	node, addr string
}

// leaderOf is where a partition is led.
func (r *Router) leaderOf(p repository.PartitionID) (leaderAddr, error) {
	t := r.table.Load()
	leader := &t.targets[p]
	switch {
	case !leader.hasLeader:
		return leaderAddr{}, r.noLeaderRefusal(p)
	case leader.local:
		return leaderAddr{}, nil
	}
	return leaderAddr{leader.node, leader.link.node.PeerAddr}, nil
}

// invoke makes one forwarded invoke. req and answer are messages, or *codec.Raw.
func (r *Router) invoke(ctx context.Context, leader leaderAddr, p repository.PartitionID, method string, req proto.Message, answer any) error {
	conn, err := r.conns.Conn(leader.node, leader.addr)
	if err != nil {
		return refusedUnsent
	}
	callCtx, cancel := context.WithTimeout(ctx, r.cfg.CallTimeout)
	defer cancel()
	if err := conn.Invoke(callCtx, method, req, answer, r.callOption, grpc.WaitForReady(false)); err != nil {
		err = callError(ctx, err)
		if refusal := asUnavailable(err); refusal != nil {
			r.cluster.Suspect(p, leader.node)
		}
		return err
	}
	return nil
}

// asUnavailable is err if it says that the node may not be the one to ask.
func asUnavailable(err error) *refuse.Refusal {
	if r, ok := err.(*refuse.Refusal); ok && r.Code == refuse.CodeUnavailable { //nolint:errorlint // what callError returns
		return r
	}
	return nil
}

// leaderBatch is what of a list goes to one place.
type leaderBatch[T any] struct {
	leader    leaderAddr
	partition repository.PartitionID // one of those concerned
	indexes   []int
	list      []T
}

// splitByLeader divides a list by leaders, in order. refuse is told why something has none.
func splitByLeader[T any](r *Router, list []T, repo func(*T) string, refuse func(i int, why *refuse.Refusal)) (out []*leaderBatch[T]) {
	for i := range list {
		p := r.partitionOf([]byte(repo(&list[i])))
		leader, err := r.leaderOf(p)
		if err != nil {
			refuse(i, r.noLeaderRefusal(p))
			continue
		}
		var found *leaderBatch[T]
		for _, x := range out {
			if x.leader == leader {
				found = x
			}
		}
		if found == nil {
			found = &leaderBatch[T]{leader: leader, partition: p}
			out = append(out, found)
		}
		found.indexes = append(found.indexes, i)
		found.list = append(found.list, list[i])
	}
	return out
}

// Settle implements api.Delivery. What a leader does not answer is refused as
// UNAVAILABLE: the same settlement twice is fine.
func (x routedDelivery) Settle(ctx context.Context, group string, list []delivery.Settlement) ([]delivery.SettleReply, error) {
	r := x.r
	if r.table.Load().allLocal || len(list) == 0 {
		return r.delivery.Settle(ctx, group, list)
	}
	out := make([]delivery.SettleReply, len(list))
	for i := range list {
		out[i] = delivery.SettleReply{Index: i, Repo: list[i].Repo, Seq: list[i].Seq, Refusal: refusedNoAnswer}
	}
	batches := splitByLeader(r, list, func(s *delivery.Settlement) string { return s.Repo }, func(i int, why *refuse.Refusal) { out[i].Refusal = why })
	err := forEachBatch(batches, func(p *leaderBatch[delivery.Settlement]) error {
		outcomes, err := r.settleAt(ctx, group, p)
		if err != nil && !isRetriable(err) {
			return err
		}
		for i, at := range p.indexes[:min(len(outcomes), len(p.indexes))] {
			out[at].Refusal, out[at].Dead = outcomes[i].Refusal, outcomes[i].Dead
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return out, ctx.Err()
}

func (r *Router) settleAt(ctx context.Context, group string, p *leaderBatch[delivery.Settlement]) ([]delivery.SettleReply, error) {
	if p.leader.addr == "" {
		return r.delivery.Settle(ctx, group, p.list)
	}
	req := &waystationv1.SettleRequest{Group: group}
	for i := range p.list {
		req.Settlements = append(req.Settlements, settlementProto(&p.list[i]))
	}
	var resp waystationv1.SettleResponse
	if err := r.invoke(ctx, p.leader, p.partition, waystationv1.Waystation_Settle_FullMethodName, req, &resp); err != nil {
		return nil, err
	}
	out := make([]delivery.SettleReply, len(resp.GetResults()))
	for i, s := range resp.GetResults() {
		out[i].Refusal, out[i].Dead = refusalOf(s.GetError()), s.GetDead()
	}
	return out, nil
}

func settlementProto(s *delivery.Settlement) *waystationv1.Settlement {
	p := &waystationv1.Settlement{}
	fillSettlement(p, s)
	return p
}

func fillSettlement(p *waystationv1.Settlement, s *delivery.Settlement) {
	p.RepoId, p.Sequence, p.LeaseToken = s.Repo, uint64(s.Seq), uint64(s.Token)
	p.Outcome, p.Error, p.Result, p.RetryAfterMs = waystationv1.Outcome(s.Outcome), s.Error, s.Result, s.RetryAfterMs
	p.Uncharged = s.Uncharged
}

// Renew implements api.Delivery.
func (x routedDelivery) Renew(ctx context.Context, group string, list []delivery.LeaseRef) ([]delivery.RenewReply, error) {
	r := x.r
	if r.table.Load().allLocal || len(list) == 0 {
		return r.delivery.Renew(ctx, group, list)
	}
	out := make([]delivery.RenewReply, len(list))
	for i := range list {
		out[i] = delivery.RenewReply{Index: i, Repo: list[i].Repo, Token: list[i].Token, Refusal: refusedNoAnswer}
	}
	batches := splitByLeader(r, list, func(l *delivery.LeaseRef) string { return l.Repo }, func(i int, why *refuse.Refusal) { out[i].Refusal = why })
	err := forEachBatch(batches, func(p *leaderBatch[delivery.LeaseRef]) error {
		outcomes, err := r.renewAt(ctx, group, p)
		if err != nil && !isRetriable(err) {
			return err
		}
		for i, at := range p.indexes[:min(len(outcomes), len(p.indexes))] {
			out[at].Refusal, out[at].ExpiresMs = outcomes[i].Refusal, outcomes[i].ExpiresMs
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return out, ctx.Err()
}

func (r *Router) renewAt(ctx context.Context, group string, p *leaderBatch[delivery.LeaseRef]) ([]delivery.RenewReply, error) {
	if p.leader.addr == "" {
		return r.delivery.Renew(ctx, group, p.list)
	}
	req := &waystationv1.RenewRequest{Group: group}
	for i := range p.list {
		req.Leases = append(req.Leases, &waystationv1.LeaseRef{RepoId: p.list[i].Repo, LeaseToken: uint64(p.list[i].Token)})
	}
	var resp waystationv1.RenewResponse
	if err := r.invoke(ctx, p.leader, p.partition, waystationv1.Waystation_Renew_FullMethodName, req, &resp); err != nil {
		return nil, err
	}
	out := make([]delivery.RenewReply, len(resp.GetResults()))
	for i, l := range resp.GetResults() {
		out[i] = delivery.RenewReply{Refusal: refusalOf(l.GetError())}
		if t := l.GetLeaseExpiresAt(); t != nil {
			out[i].ExpiresMs = t.AsTime().UnixMilli()
		}
	}
	return out, nil
}

// isRetriable says whether the same call may succeed later: then only the items of the
// node that failed are refused, and not the call.
func isRetriable(err error) bool {
	r, ok := err.(*refuse.Refusal) //nolint:errorlint // what callError returns
	return ok && r.Retriable()
}

// forEachBatch runs f for all parts at once and waits; it returns the first error.
func forEachBatch[T any](list []*leaderBatch[T], f func(*leaderBatch[T]) error) error {
	if len(list) == 1 {
		return f(list[0])
	}
	errs := make(chan error, len(list))
	for _, p := range list {
		go func() { errs <- f(p) }()
	}
	var first error
	for range list {
		if err := <-errs; err != nil && first == nil {
			first = err
		}
	}
	return first
}

// invokeRaw asks for a message in its bytes.
func (r *Router) invokeRaw(ctx context.Context, leader leaderAddr, p repository.PartitionID, method string, req proto.Message) ([]byte, error) {
	var raw codec.Raw
	if err := r.invoke(ctx, leader, p, method, req, &raw); err != nil {
		return nil, err
	}
	return raw.Bytes, nil
}
