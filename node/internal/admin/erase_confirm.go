package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/cadence"
	"github.com/waystation/waystation/internal/parallel"
	"github.com/waystation/waystation/internal/protocol/partition"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

const (
	// askTimeout limits one question to a node, and askInterval is the pause before the next.
	askTimeout  = 2 * time.Second
	askInterval = 100 * time.Millisecond
)

// confirmer asks all nodes to confirm that their files no longer contain an erased packet. It also gives this node's answer to such a
// request. It is safe for concurrent use if the functions in its fields are safe too.
//
// The confirmer erases nothing itself. Package actors/repository removes the packet from the state, and each node's raft engine then
// rewrites its files (package cluster, scrub.go). The confirmer asks every node, because any node may once have had a replica of the
// partition. The confirmer stores nothing, so any node can repeat the request.
type confirmer struct {
	Self identity.NodeID
	// Nodes returns the nodes that meta knows, including removed ones.
	Nodes func() []meta.Node
	// Peer returns a client for another node.
	Peer func(identity.NodeID) (peerv1.PeerClient, error)
	// Scrubbed returns nil if this node's files hold nothing that a partition has erased up to an
	// entry, and otherwise the reason. It must not wait for the removal.
	Scrubbed func(partition uint16, index uint64) error
	// Unsearched lists this node's folders that may hold packets, and that an erase leaves alone.
	Unsearched func() []string
}

// ConfirmScrub implements peerv1.PeerServer.
func (c *confirmer) ConfirmScrub(_ context.Context, q *peerv1.ConfirmScrubRequest) (*peerv1.ConfirmScrubResponse, error) {
	if q.GetPartition() >= 2*partition.MaxCount || q.GetIndex() == 0 {
		return nil, status.Errorf(codes.InvalidArgument, "there is no entry %d of partition %d", q.GetIndex(), q.GetPartition())
	}
	resp := &peerv1.ConfirmScrubResponse{Confirmed: true, Unsearched: c.Unsearched()}
	if err := c.Scrubbed(uint16(q.GetPartition()), q.GetIndex()); err != nil {
		resp.Confirmed, resp.Reason = false, strings.ToValidUTF8(err.Error(), "?")
	}
	for _, n := range c.Nodes() {
		if n.State != meta.NodeRemoved {
			resp.Members = append(resp.Members, n.ID.String())
		}
	}
	return resp, nil
}

// Collect asks each member at least once, and then until it confirms that a partition's erases up to
// the entry index have left its files. It stops asking after wait, or when ctx ends. The result has
// no sequence.
func (c *confirmer) Collect(ctx context.Context, p uint16, index uint64, wait time.Duration) *waystationv1.ErasePacketResponse {
	known := c.Nodes()
	members := slices.DeleteFunc(slices.Clone(known), func(n meta.Node) bool { return n.State == meta.NodeRemoved })
	slices.SortStableFunc(members, func(a, b meta.Node) int { return strings.Compare(a.Name, b.Name) })
	q, deadline := &peerv1.ConfirmScrubRequest{Partition: uint32(p), Index: index}, time.Now().Add(wait)
	answers := parallel.Each(members, func(n meta.Node) *peerv1.ConfirmScrubResponse { return c.await(ctx, n.ID, q, deadline) })

	resp := &waystationv1.ErasePacketResponse{}
	for i, a := range answers {
		if a.GetConfirmed() {
			resp.Confirmed = append(resp.Confirmed, members[i].Name)
		} else {
			resp.Pending, resp.Reasons = append(resp.Pending, members[i].Name), append(resp.Reasons, a.GetReason())
		}
		for _, path := range a.GetUnsearched() {
			resp.Unsearched = append(resp.Unsearched, members[i].Name+": "+path)
		}
	}
	for _, id := range unknownMembers(known, answers) {
		resp.Pending, resp.Reasons = append(resp.Pending, id), append(resp.Reasons, "it has just joined, and was not asked yet")
	}
	resp.Erased = len(resp.Pending) == 0 && len(resp.Confirmed) > 0
	return resp
}

// unknownMembers returns the ids of the members that other nodes know and this node does not. Its
// view of meta may be behind, and an erase must not count as complete without them.
func unknownMembers(known []meta.Node, answers []*peerv1.ConfirmScrubResponse) (ids []string) {
	seen := map[string]bool{}
	for i := range known {
		seen[known[i].ID.String()] = true
	}
	for _, a := range answers {
		for _, id := range a.GetMembers() {
			if !seen[id] {
				seen[id], ids = true, append(ids, id)
			}
		}
	}
	return ids
}

// await asks a node until it confirms or the time is up, and returns its last answer.
func (c *confirmer) await(ctx context.Context, n identity.NodeID, q *peerv1.ConfirmScrubRequest, deadline time.Time) *peerv1.ConfirmScrubResponse {
	for {
		resp, err := c.ask(ctx, n, q)
		if err != nil {
			resp = &peerv1.ConfirmScrubResponse{Reason: failureReason(err)}
		}
		left := time.Until(deadline)
		if resp.GetConfirmed() || left <= 0 || !cadence.Sleep(ctx, min(left, askInterval)) {
			return resp
		}
	}
}

func (c *confirmer) ask(ctx context.Context, n identity.NodeID, q *peerv1.ConfirmScrubRequest) (*peerv1.ConfirmScrubResponse, error) {
	if n == c.Self {
		return c.ConfirmScrub(ctx, q)
	}
	peer, err := c.Peer(n)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return peer.ConfirmScrub(ctx, q)
}

func failureReason(err error) string {
	if code := status.Code(err); code == codes.Unavailable || code == codes.DeadlineExceeded {
		return "it does not answer: start it, or remove it from the cluster and wipe its disk"
	}
	return fmt.Sprintf("it could not be asked: %s", status.Convert(err).Message())
}
