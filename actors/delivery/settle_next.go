package delivery

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

var (
	refusedStateless      = refuse.Invalid("state", "is not allowed, because the group is not stateful: create a group with `group create --stateful`")
	refusedUnorderedState = refuse.Invalid("state", "is not allowed for an unordered packet, which shares its repository with no other: send the packet in order, or save a checkpoint")
	refusedJoined         = refuse.Invalid("with_following", "joins settlements whose results, states and next packets exceed 8 MiB together: use smaller batches")
)

// maxJoinedBytes limits the effects of the settlements that WithFollowing puts into one entry.
const maxJoinedBytes = 8 << 20

// resolveExtras handles a settlement that carries a cost, a hold, effects or a large result. It returns the settlement that
// takes effect, and the extra fields for the settle command. It may read the settled packet from the disk.
// The packet's sequence is 0 if the settlement names no known packet. For earlier, see Partition.CheckNextIDs.
func (pl *partitionLeader) resolveExtras(
	cfg *repository.GroupConfig, x *Settlement, packet repository.GrantedPacket, earlier []repository.PublishPacket, repeated bool,
) (*Settlement, *lease.Extras, *refuse.Refusal) {
	var full *refuse.Refusal
	err := pl.partition.View(func(m *repository.View) (err error) {
		if x.needsRoom() {
			full, err = noRoomInNamespace(m, cfg.ID, x)
		}
		return err
	})
	switch {
	case err != nil:
		pl.service.log.Error("look up backlog", "partition", pl.partition.ID(), "repository", x.Repo, "error", err)
		return nil, nil, refuse.StateUnreadable
	case x.State != nil && !cfg.Stateful:
		return nil, nil, refusedStateless
	case x.State != nil && wire.IsUnorderedRepo(x.Repo):
		return nil, nil, refusedUnorderedState
	}
	extras := &lease.Extras{
		Cost: x.Cost, HoldGroup: x.HoldGroup, HoldTenant: x.HoldTenant, Paid: x.Paid, WithFollowing: x.WithFollowing && cfg.Stateful,
		Effects: repository.SettleResult{State: x.State, CancelTimers: x.CancelTimers},
	}
	if packet.Seq == 0 || len(x.Next) == 0 && (repeated || !x.needsRoom()) {
		return x, extras, nil
	}
	if full = cmp.Or(full, pl.noRoomOnDisk(x)); len(x.Next) == 0 {
		return x, extras, full
	}
	settled, refusal := pl.readSettled(packet.Ref)
	parent := wire.ProvenanceOf(settled)
	switch {
	case refusal != nil:
		return nil, nil, refusal
	case cfg.MaxDepth != 0 && uint64(parent.Depth) >= cfg.MaxDepth && slices.ContainsFunc(x.Next, func(p *waystationv1.CodePacket) bool { return !actors.IsTimer(p) }):
		return asDead(x, fmt.Sprintf(tooDeep, cfg.MaxDepth)), &lease.Extras{Cost: x.Cost}, nil
	case full != nil && !repeated: // accept a repeated settlement, because its own next packets may have filled the backlog
		return nil, nil, full
	}
	first := wire.FormatPlace("", uint64(cmp.Or(packet.FirstSeq, packet.Seq)))
	if parent.ContinuesChain() {
		first = string(parent.FirstRoot)
	}
	refusal = pl.partition.PrepareNext(x.Repo, x.Next, actors.Inheritance{
		Depth: nextDepth(parent.Depth), Traceparent: pl.service.inheritedTraceparent(settled),
		First: first, Root: cmp.Or(parent.InheritedAge(), first),
	}, &extras.Effects)
	if refusal == nil && !repeated && x.hasNextID() {
		refusal = pl.partition.CheckNextIDs(x.Repo, earlier, extras.Effects.Next)
	}
	return x, extras, refusal
}

// hasNextID reports whether the worker has given an id to a next packet.
func (x *Settlement) hasNextID() bool {
	return slices.ContainsFunc(x.Next, func(p *waystationv1.CodePacket) bool { return p.GetPacketId() != "" })
}

// unlimitedDepth is the limit on depth that no packet reaches.
const unlimitedDepth = math.MaxUint32

// nextDepth returns the depth of a packet's next packets. It stops growing below unlimitedDepth, so that a chain can go on for ever.
func nextDepth(depth uint32) uint32 { return min(depth, unlimitedDepth-2) + 1 }

// depthLimit returns Delivery.MaxDepth for an encoded packet, which may be packed. Within a chain it spells out that there is
// no limit, because the libraries of 0.6.0 take 0 for a limit of 16.
func depthLimit(cfg *repository.GroupConfig, packet []byte) uint32 {
	if cfg.MaxDepth == 0 && wire.ProvenanceOf(wire.OtherFields(packet)).Depth > 0 {
		return unlimitedDepth
	}
	return uint32(cfg.MaxDepth)
}

// readSettled reads a leased packet's fields. A missing packet is not an error: it was already settled or withdrawn.
// The settlement then publishes nothing, so the packet's depth does not matter.
func (pl *partitionLeader) readSettled(ref repository.Ref) ([]byte, *refuse.Refusal) {
	raw, err := pl.readFields(ref)
	if err != nil && !errors.Is(err, applied.ErrGone) {
		pl.service.log.Error("read settled packet", "partition", pl.partition.ID(), "error", err)
		return nil, refuse.StateUnreadable
	}
	return raw, nil
}

// tooDeep is the error of a dead letter whose next packets would have exceeded the depth limit.
const tooDeep = "the chain of next packets has reached the greatest depth, %d: check whether a group receives the packets that it publishes, " +
	"or raise the limit with `group set --max-depth`"

// asDead returns a dead-letter settlement to replace x.
func asDead(x *Settlement, reason string) *Settlement {
	return &Settlement{Repo: x.Repo, Seq: x.Seq, Token: x.Token, Outcome: OutcomeDead, Error: reason}
}
