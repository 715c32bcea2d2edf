package route

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/parallel"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/internal/access"
	"github.com/waystation/waystation/node/internal/api"
)

// leaderAddr is the ID and peer address of a partition's leader. It is zero for this node.
type leaderAddr struct {
	node, addr string
}

// leaderOf returns a partition's leader, or a refusal if it has none.
func (r *Router) leaderOf(p repository.PartitionID) (leaderAddr, error) {
	t := r.table.Load()
	if !t.layout.IsLive(p) {
		return leaderAddr{}, refusedLeaderless
	}
	leader := &t.targets[p]
	switch {
	case !leader.hasLeader:
		return leaderAddr{}, r.noLeaderRefusal(p)
	case leader.local:
		return leaderAddr{}, nil
	}
	return leaderAddr{leader.node, leader.link.node.PeerAddr}, nil
}

// CallLeader makes one unary call to the peer port of the leader of p, in the namespace of ctx. If this node is the leader, it
// makes no call and returns true. The last argument receives the response, and must be a message or a *codec.Raw. The error is a
// *refuse.Refusal, or context.Cause(ctx).
func (r *Router) CallLeader(ctx context.Context, p repository.PartitionID, method string, req proto.Message, answer any) (local bool, err error) {
	leader, err := r.leaderOf(p)
	if err != nil {
		return false, err
	}
	if slices.Contains(commandMethods, method) {
		if full := r.diskRefusal(p); full != nil {
			return false, full
		}
	}
	if leader.addr == "" {
		return true, nil
	}
	return false, r.invoke(ctx, leader, method, req, answer)
}

// commandMethods are the calls with which an operator changes a partition. They are refused while full disks keep it from committing.
// Otherwise they would time out, and take effect whenever there is room again. That still happens until this node has heard of the disks.
var commandMethods = []string{
	peerv1.Peer_Cancel_FullMethodName, peerv1.Peer_MarkGroup_FullMethodName, peerv1.Peer_Expedite_FullMethodName,
	peerv1.Peer_ChangeTenant_FullMethodName, peerv1.Peer_PurgeLanes_FullMethodName,
	peerv1.Peer_ChangeState_FullMethodName, peerv1.Peer_RemoveTimer_FullMethodName,
	waystationv1.Waystation_RedriveDeadLetters_FullMethodName, waystationv1.Waystation_DiscardDeadLetters_FullMethodName,
}

// CallLeaderOf implements api.RoutedRelay.
func (r *Router) CallLeaderOf(ctx context.Context, repo, method string, req proto.Message, answer any) (local bool, err error) {
	return r.CallLeader(ctx, r.PartitionOf(ctx, repo), method, req, answer)
}

// invoke makes one unary call to a leader.
func (r *Router) invoke(ctx context.Context, leader leaderAddr, method string, req proto.Message, answer any) error {
	conn, err := r.conns.Conn(leader.node, leader.addr)
	if err != nil {
		return refusedUnsent
	}
	callCtx, cancel := context.WithTimeout(api.Forwarding(ctx, namespace.FromContext(ctx).ID, access.FromContext(ctx).KeyID()), r.cfg.CallTimeout)
	defer cancel()
	if err = callError(ctx, conn.Invoke(callCtx, method, req, answer, r.callOption, grpc.WaitForReady(false))); errors.Is(err, refusedNoAnswer) {
		if _, unencodable := proto.Marshal(req); unencodable != nil { // the request contains invalid UTF-8, which can only come from a URL
			return refusedNotUTF8
		}
		if slices.Contains(commandMethods, method) {
			return refusedChangeInDoubt
		}
	}
	return err
}

// leaderBatch has the elements of a list that go to one leader, and their indexes in that list.
type leaderBatch[T any] struct {
	leader  leaderAddr
	indexes []int
	list    []T
}

// splitByLeader divides a list by leader and keeps the order. It calls refuse for each element
// whose partition has no leader.
func splitByLeader[T any](ctx context.Context, r *Router, list []T, repo func(*T) string, refuse func(i int, why *refuse.Refusal)) (out []*leaderBatch[T]) {
	t, ns := r.table.Load(), namespace.FromContext(ctx).ID
	for i := range list {
		p := t.partitionOf(ns, []byte(repo(&list[i])))
		leader, err := r.leaderOf(p)
		if err != nil {
			refuse(i, r.noLeaderRefusal(p))
			continue
		}
		at := slices.IndexFunc(out, func(b *leaderBatch[T]) bool { return b.leader == leader })
		if at < 0 {
			at, out = len(out), append(out, &leaderBatch[T]{leader: leader})
		}
		out[at].indexes = append(out[at].indexes, i)
		out[at].list = append(out[at].list, list[i])
	}
	return out
}

// forEachBatch runs f for all batches concurrently, waits, and returns the first error that is not retriable. A retriable error
// refuses only the elements of its batch, not the whole call.
func forEachBatch[T any](list []*leaderBatch[T], f func(*leaderBatch[T]) error) error {
	run := func(b *leaderBatch[T]) error {
		err := f(b)
		if r, ok := errors.AsType[*refuse.Refusal](err); ok && r.Retriable() {
			return nil
		}
		return err
	}
	if len(list) == 1 {
		return run(list[0])
	}
	return cmp.Or(parallel.Each(list, run)...)
}
