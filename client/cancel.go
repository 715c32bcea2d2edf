package client

import (
	"cmp"
	"context"
	"fmt"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// CancelledError is the error of [Client.Call] when the packet is cancelled. It is also the error when an
// operator removes the packet from the group (by a purge, seek or discard). Reason then names the operation.
type CancelledError struct{ PacketResult }

// Error names the packet.
func (e *CancelledError) Error() string {
	return fmt.Sprintf("packet %d of %s was %s", e.Sequence, e.RepoID, cmp.Or(e.Reason, "cancelled"))
}

// Cancellation is the outcome of [Client.Cancel].
type Cancellation struct {
	// Sequence is the number under which the packet was published.
	Sequence uint64
	// Cancelled is false if it was too late: the packet waited for no group any more.
	Cancelled bool
	// Groups lists the groups that lost the packet. Leased lists those of them in which a worker
	// had it, and may have processed it in part or in full.
	Groups, Leased []string
	// UnorderedRepoID is set for an unordered packet. It names the repository that was created for that packet alone.
	UnorderedRepoID string
	// Steps has the sequences of the later steps that [Client.CancelChain] has cancelled. Cancelled, Groups and Leased include them.
	Steps []uint64
}

// Cancel withdraws the packet with the given sequence from all groups that have not settled it. A
// handler that has the packet is stopped with [ErrLeaseRevoked]. Cancel returns once the cancellation
// is durable, and may be repeated. Being too late is not an error: see Cancellation.Cancelled. The
// error has the code [CodeNotFound] if there is no such packet.
func (c *Client) Cancel(ctx context.Context, repo string, sequence uint64) (*Cancellation, error) {
	return c.cancelPacket(ctx, &waystationv1.CancelPacketRequest{RepoId: repo, Sequence: sequence})
}

// CancelID is like [Client.Cancel], but finds the packet by its id. An id is known for as long as its
// packet waits.
func (c *Client) CancelID(ctx context.Context, repo, packetID string) (*Cancellation, error) {
	return c.cancelPacket(ctx, &waystationv1.CancelPacketRequest{RepoId: repo, PacketId: packetID})
}

// CancelChain is like [Client.CancelID], but also withdraws the next packets that descend from the packet, even if the
// packet itself is finished. If packetID is empty, it finds the packet by its sequence.
func (c *Client) CancelChain(ctx context.Context, repo, packetID string, sequence uint64) (*Cancellation, error) {
	if err := c.requireLevel(ctx); err != nil {
		return nil, fmt.Errorf("cancel a packet in %s: %w", repo, err)
	}
	return c.cancelPacket(ctx, &waystationv1.CancelPacketRequest{RepoId: repo, PacketId: packetID, Sequence: sequence, Chain: true})
}

// CancelInGroup withdraws the packet with the given sequence from one group. Other groups still get it.
func (c *Client) CancelInGroup(ctx context.Context, repo string, sequence uint64, group string) (*Cancellation, error) {
	return c.cancelInGroup(ctx, &waystationv1.CancelPacketRequest{RepoId: repo, Sequence: sequence, Group: group})
}

// CancelIDInGroup withdraws the packet with the given id from one group. Other groups still get it.
func (c *Client) CancelIDInGroup(ctx context.Context, repo, packetID, group string) (*Cancellation, error) {
	return c.cancelInGroup(ctx, &waystationv1.CancelPacketRequest{RepoId: repo, PacketId: packetID, Group: group})
}

// cancelInGroup cancels a packet in one group. It sends nothing if the group name is empty, because the
// request would then cancel the packet in all groups.
func (c *Client) cancelInGroup(ctx context.Context, req *waystationv1.CancelPacketRequest) (*Cancellation, error) {
	err := invalidArgument("group", "is empty: name a group, or use Cancel for all groups")
	if req.GetGroup() != "" {
		err = c.requireLevel(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("cancel a packet in %s: %w", req.GetRepoId(), err)
	}
	return c.cancelPacket(ctx, req)
}

func (c *Client) cancelPacket(ctx context.Context, req *waystationv1.CancelPacketRequest) (*Cancellation, error) {
	resp, err := unary(ctx, c, waystationv1.WaystationClient.CancelPacket, req)
	if err != nil {
		return nil, fmt.Errorf("cancel a packet in %s: %w", req.GetRepoId(), err)
	}
	return &Cancellation{
		Sequence: resp.GetSequence(), Cancelled: resp.GetCancelled(), Groups: resp.GetGroups(), Leased: resp.GetLeased(),
		UnorderedRepoID: resp.GetUnorderedRepoId(), Steps: resp.GetSteps(),
	}, nil
}
