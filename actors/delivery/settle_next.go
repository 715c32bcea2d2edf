package delivery

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/applied"
	"github.com/waystation/waystation/actors/internal/nocopy"
	"github.com/waystation/waystation/actors/lease"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/wire"
)

var (
	refusedNextLevel = refuse.Invalid("next", "needs a higher feature level: update all nodes, and run `waystation upgrade`")

	refusedNextBacklog = &refuse.Refusal{
		Code: refuse.CodeResourceExhausted, Field: "next", RetryAfter: time.Second,
		Message: "the repository's backlog has reached twice its limit (--backlog-packets, --backlog-bytes): settle again later, or without next packets",
	}
	refusedNextDisk = &refuse.Refusal{
		Code: refuse.CodeResourceExhausted, Field: "next", RetryAfter: time.Second,
		Message: "the namespace has exceeded twice its disk limit (--disk-bytes): settle again later, or without next packets",
	}
)

// resolveExtras handles a settlement that carries a cost, a hold or packets to publish. It returns the settlement that
// takes effect, and the extra fields for the settle command. It may read the settled packet from the disk.
// The packet's sequence is 0 if the settlement names no known packet.
func (pl *partitionLeader) resolveExtras(x *Settlement, packet repository.GrantedPacket, repeated bool) (*Settlement, *lease.Extras, *refuse.Refusal) {
	extras := &lease.Extras{}
	var supported bool
	var full *refuse.Refusal
	err := pl.partition.View(func(m *repository.View) (err error) {
		if supported = m.Config().FeatureLevel >= repository.LevelCostly; len(x.Next) > 0 {
			full, err = noRoomForNext(m, x.Repo)
		}
		return err
	})
	switch {
	case err != nil:
		pl.service.log.Error("look up backlog", "partition", pl.partition.ID(), "repository", x.Repo, "error", err)
		return nil, nil, refuse.StateUnreadable
	case !supported && len(x.Next) > 0:
		return nil, nil, refusedNextLevel
	case !supported:
		return x, nil, nil
	}
	extras.Cost, extras.HoldGroup, extras.HoldTenant = x.Cost, x.HoldGroup, x.HoldTenant
	if len(x.Next) == 0 || packet.Seq == 0 {
		return x, extras, nil
	}
	settled, refusal := pl.readSettled(packet.Ref)
	parent := wire.ProvenanceOf(settled)
	switch {
	case refusal != nil:
		return nil, nil, refusal
	case parent.Depth >= wire.MaxDepth:
		return tooDeep(x), extras, nil
	case full != nil && !repeated: // accept a repeated settlement, because its own next packets may have filled the backlog
		return nil, nil, full
	}
	first := wire.FormatPlace("", uint64(cmp.Or(packet.FirstSeq, packet.Seq)))
	if parent.Depth > 0 {
		first = string(parent.FirstRoot)
	}
	extras.Next, refusal = pl.partition.PrepareNext(x.Repo, x.Next, actors.Inheritance{
		Depth: parent.Depth + 1, Traceparent: pl.service.inheritedTraceparent(settled),
		First: first, Root: cmp.Or(parent.InheritedAge(), first),
	})
	return x, extras, refusal
}

// noRoomForNext refuses the packets that a settlement publishes if the backlog or the namespace has reached twice its limit. The normal
// limit is not used here, because workers could then never empty a full backlog: their settlements would be refused.
func noRoomForNext(m *repository.View, repo string) (*refuse.Refusal, error) {
	switch disk, backlog, err := m.FullForWorkers(nocopy.Bytes(repo)); {
	case disk:
		return refusedNextDisk, nil
	case backlog:
		return refusedNextBacklog, nil
	default:
		return nil, err
	}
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

// tooDeep returns a dead-letter settlement to replace x. It is used if the packets that x publishes would exceed the depth limit.
func tooDeep(x *Settlement) *Settlement {
	return &Settlement{
		Repo: x.Repo, Seq: x.Seq, Token: x.Token, Outcome: OutcomeDead,
		Error: fmt.Sprintf("the chain of next packets has reached the greatest depth, %d: check whether a group receives the packets that it publishes", wire.MaxDepth),
	}
}
