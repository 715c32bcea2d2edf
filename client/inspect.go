package client

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// StoredPacket is a packet as the cluster stores it.
type StoredPacket struct {
	Packet
	// Sequence is the packet's number within its repository, from 1.
	Sequence uint64
	// AcceptedAt is when the leader accepted the packet, by the cluster's clock.
	AcceptedAt time.Time
	// Depth is 0 if a sender has published the packet. If [Delivery.Then] has published it, Depth is the depth of the parent packet plus 1.
	Depth uint32
}

// PacketState is a packet's state in one consumer group.
type PacketState struct {
	Group string
	// State is "waiting", "leased", "done", "dead", "cancelled" or "superseded". It is "unknown" if the packet does not wait,
	// and nothing shows that a worker of the group has finished it.
	State     string
	Attempts  uint32
	Reason    string
	LastError string
	Result    []byte
	// If State is "superseded", SupersededBy is the sequence of the packet that has replaced this packet.
	SupersededBy uint64
}

// PacketInfo is the result of [Client.Lookup].
type PacketInfo struct {
	// Packet is nil if the sequence is known but the packet is no longer stored.
	Packet   *StoredPacket
	Sequence uint64
	Groups   []PacketState
	// UnorderedRepoID is set for an unordered packet. It names the repository that was created for
	// that packet alone, and Sequence refers to that repository.
	UnorderedRepoID string
}

// Lookup returns the packet of repo with the given sequence, and its state in each group. If there
// is no such packet, the error has the code [CodeNotFound].
func (c *Client) Lookup(ctx context.Context, repo string, sequence uint64) (*PacketInfo, error) {
	return c.lookup(ctx, &waystationv1.LookupPacketRequest{RepoId: repo, Sequence: sequence})
}

// LookupID is like [Client.Lookup], but finds the packet by its id.
func (c *Client) LookupID(ctx context.Context, repo, packetID string) (*PacketInfo, error) {
	return c.lookup(ctx, &waystationv1.LookupPacketRequest{RepoId: repo, PacketId: packetID})
}

func (c *Client) lookup(ctx context.Context, req *waystationv1.LookupPacketRequest) (*PacketInfo, error) {
	resp, err := unary(ctx, c, waystationv1.WaystationClient.LookupPacket, req)
	if err != nil {
		return nil, fmt.Errorf("lookup packet in %s: %w", req.GetRepoId(), err)
	}
	info := &PacketInfo{Sequence: resp.GetSequence(), UnorderedRepoID: resp.GetUnorderedRepoId()}
	if resp.GetPacket() != nil {
		info.Packet = new(storedFrom(resp.GetPacket()))
	}
	for _, g := range resp.GetGroups() {
		info.Groups = append(info.Groups, PacketState{
			Group: g.GetGroup(), State: g.GetState(), Attempts: g.GetAttempts(),
			Reason: g.GetReason(), LastError: g.GetLastError(), Result: g.GetResult(), SupersededBy: g.GetSupersededBy(),
		})
	}
	return info, nil
}

// ReadPackets returns up to limit stored packets of repo in order, and the sequence of the newest
// packet. It starts at the sequence from; 0 means the earliest stored packet. limit is at most
// 1,000; 0 means 100. Reading takes no lease and settles nothing. [Client.AllPackets] iterates over
// all pages.
func (c *Client) ReadPackets(ctx context.Context, repo string, from uint64, limit int) ([]StoredPacket, uint64, error) {
	req := &waystationv1.ReadPacketsRequest{RepoId: repo, From: from, Limit: clampU32(limit)}
	resp, err := unary(ctx, c, waystationv1.WaystationClient.ReadPackets, req)
	if err != nil {
		return nil, 0, fmt.Errorf("read packets of %s: %w", repo, err)
	}
	packets := make([]StoredPacket, len(resp.GetPackets()))
	for i, p := range resp.GetPackets() {
		packets[i] = storedFrom(p)
	}
	return packets, resp.GetHead(), nil
}

// GroupCursor is a consumer group's progress in one repository.
type GroupCursor struct {
	Group string
	// High, Normal and Low are the last settled sequence of each priority.
	High, Normal, Low uint64
	// LeasedUntil is when the current lease expires; zero if there is none.
	LeasedUntil time.Time
	// Attempts counts the attempts at the next packet.
	Attempts   uint32
	LeaseToken uint64
	// ReadyAt is when the next packet can be delivered, if it is backing off or delayed.
	ReadyAt time.Time
	Waiting uint64
	// BlockedBy is the sequence of the dead letter that blocks the repository under the group's order
	// policy; 0 if there is none.
	BlockedBy uint64
	// Worker holds the lease. It gets at most Rate packets per second; 0 means no limit.
	Worker string
	Rate   float64
	// Status explains why the packets are moving or waiting.
	Status LaneStatus
	// DeadLetters counts the group's dead letters of this repository.
	DeadLetters uint64
	// WaitingCapped and DeadLettersCapped report that counting stopped at a limit, so the true
	// number is higher.
	WaitingCapped, DeadLettersCapped bool
	// LastError is the latest failure of the next packet, or of the packet that blocks the
	// repository.
	LastError string
}

// LaneStatus explains why one group's packets of a repository are moving or waiting.
type LaneStatus struct {
	// Reason is a stable identifier for programs; docs/reference/reasons.md lists the values. Text is
	// the explanation for people.
	Reason, Text string
	// Since and Until bound the time for which the status holds. They are zero if unknown.
	Since, Until time.Time
	// Remedy is a command that resolves the problem; empty if none is needed.
	Remedy string
}

func laneStatusFrom(s *waystationv1.LaneStatus) LaneStatus {
	return LaneStatus{Reason: s.GetReason(), Text: s.GetText(), Since: timeFrom(s.GetSince()), Until: timeFrom(s.GetUntil()), Remedy: s.GetRemedy()}
}

// RepositoryInfo is the result of [Client.Repository].
type RepositoryInfo struct {
	RepoID string
	// Head is the sequence of the newest packet.
	Head uint64
	// Backlog is the number of stored packets, and BacklogBytes the size of their content.
	Backlog, BacklogBytes uint64
	Groups                []GroupCursor
	Partition             uint32
	// Parked reports that the repository's actor kept failing and is stopped; see [Client.Unpark].
	// It is unrelated to the dead-letter reason "parked".
	Parked bool
	// Full reports that new packets are refused until workers have caught up.
	Full bool
	// Sends describes the packets that wait at this repository for other repositories.
	Sends WaitingSends
}

// Repository returns a repository's newest sequence, its backlog and each group's progress.
func (c *Client) Repository(ctx context.Context, repo string) (*RepositoryInfo, error) {
	resp, err := unary(ctx, c, waystationv1.WaystationClient.GetRepository, &waystationv1.GetRepositoryRequest{RepoId: repo})
	if err != nil {
		return nil, fmt.Errorf("get repository %s: %w", repo, err)
	}
	info := &RepositoryInfo{
		RepoID: resp.GetRepoId(), Head: resp.GetHead(), Backlog: resp.GetBacklog(),
		BacklogBytes: resp.GetBacklogBytes(), Partition: resp.GetPartition(), Parked: resp.GetParked(), Full: resp.GetFull(),
		Sends: waitingSendsFrom(resp.GetSends()),
	}
	for _, g := range resp.GetGroups() {
		info.Groups = append(info.Groups, GroupCursor{
			Group: g.GetGroup(), High: g.GetCursors().GetHigh(), Normal: g.GetCursors().GetNormal(),
			Low: g.GetCursors().GetLow(), LeasedUntil: timeFrom(g.GetLeasedUntil()), Attempts: g.GetAttempts(),
			LeaseToken: g.GetLeaseToken(), ReadyAt: timeFrom(g.GetReadyAt()), Waiting: g.GetWaiting(),
			BlockedBy: g.GetBlockedBy(), Worker: g.GetWorker(), Rate: g.GetRate(), Status: laneStatusFrom(g.GetStatus()),
			DeadLetters: g.GetDeadLetters(), WaitingCapped: g.GetWaitingCapped(), DeadLettersCapped: g.GetDeadLettersCapped(),
			LastError: g.GetLastError(),
		})
	}
	return info, nil
}

// Unpark restarts a repository that was parked because its actor kept failing. It reports whether
// the repository was parked.
func (c *Client) Unpark(ctx context.Context, repo string) (wasParked bool, err error) {
	resp, err := unary(ctx, c, waystationv1.WaystationClient.UnparkRepository, &waystationv1.UnparkRepositoryRequest{RepoId: repo})
	if err != nil {
		return false, fmt.Errorf("unpark repository %s: %w", repo, err)
	}
	return resp.GetUnparked(), nil
}

func storedFrom(s *waystationv1.StoredPacket) StoredPacket {
	return StoredPacket{
		Packet: packetFrom(s.GetPacket()), Sequence: s.GetSequence(), AcceptedAt: timeFrom(s.GetAcceptedAt()), Depth: s.GetPacket().GetDepth(),
	}
}

func timeFrom(t *timestamppb.Timestamp) time.Time {
	if t == nil {
		return time.Time{}
	}
	return t.AsTime()
}
