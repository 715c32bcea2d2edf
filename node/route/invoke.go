package route

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/messages/codec"
)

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
