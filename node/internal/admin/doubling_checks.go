package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/cluster/identity"
	"github.com/waystation/waystation/cluster/meta"
	"github.com/waystation/waystation/internal/protocol/namespace"
	peerv1 "github.com/waystation/waystation/internal/protocol/waystation/peer/v1"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/node/config"
	"github.com/waystation/waystation/node/internal/admin/split"
	"github.com/waystation/waystation/node/internal/member/peers"
)

// measureTimeout is how long the nodes have to measure their replicas.
const measureTimeout = 3 * time.Second

type splitNeeds = map[identity.NodeID]*peerv1.MeasureSplitResponse

// measureSplits asks all members what a doubling needs. It refuses if a member does not answer, or if the cluster's
// settings do not allow the given number of partitions.
func (a *Admin) measureSplits(ctx context.Context, v *meta.View, partitions int) (splitNeeds, error) {
	ctx, cancel := context.WithTimeout(ctx, a.Member.Allow(measureTimeout))
	defer cancel()
	needs, _ := peers.Ask(ctx, a.Member.All(), peerv1.PeerClient.MeasureSplit, a.Peer.MeasureSplit, &peerv1.MeasureSplitRequest{})
	if silent := membersWhere(v, func(x *meta.Node) bool { return needs[x.ID] == nil }); silent != "" {
		return nil, &refuse.Refusal{
			Code: refuse.CodeUnavailable, RetryAfter: time.Second,
			Message: fmt.Sprintf("a doubling of the partitions needs an answer from all nodes for its checks: start or remove %s", silent),
		}
	}
	return needs, checkRetention(needs, partitions)
}

// checkRetention applies the rule of config.ValidateNew to a larger number of partitions.
func checkRetention(needs splitNeeds, partitions int) error {
	var total, packet config.Bytes
	for _, x := range needs {
		total, packet = max(total, config.Bytes(x.GetRetentionBytes())), max(packet, config.Bytes(x.GetMaxContentBytes()))
	}
	if share := total / config.Bytes(partitions); total != 0 && share < packet {
		return refuse.Invalid("", fmt.Sprintf("each of %d partitions would retain %v of the cluster's --retention-bytes, less than one packet of --max-content-bytes %v, "+
			"which would expire at once: stay at %d partitions or fewer, or lower --max-content-bytes on all nodes", partitions, share, packet, total/packet))
	}
	return nil
}

// checkDisks refuses unless each member has the room that it has measured.
func checkDisks(v *meta.View, needs splitNeeds) (disks []*waystationv1.SplitSpace, _ error) {
	var faults []string
	for _, n := range v.Members() {
		x := needs[n.ID]
		disks = append(disks, &waystationv1.SplitSpace{Node: n.Name, NeededBytes: x.GetNeededBytes(), AvailableBytes: x.AvailableBytes})
		if x.AvailableBytes != nil && x.GetAvailableBytes() < x.GetNeededBytes() {
			const mib = uint64(config.MiB)
			faults = append(faults, fmt.Sprintf("node %s needs %d MiB and has %d MiB", n.Name, (x.GetNeededBytes()+mib-1)/mib, x.GetAvailableBytes()/mib))
		}
	}
	if len(faults) > 0 {
		slices.Sort(faults)
		return nil, refuse.Invalid("", "each node needs room above its --disk-reserve for a second copy of its largest replica and of all packets in its log, but "+
			strings.Join(faults, ", and ")+": enlarge the disk, or let workers process the backlog")
	}
	slices.SortFunc(disks, func(a, b *waystationv1.SplitSpace) int { return strings.Compare(a.GetNode(), b.GetNode()) })
	return disks, nil
}

// MeasureSplit implements peerv1.PeerServer.
func (s *PeerService) MeasureSplit(context.Context, *peerv1.MeasureSplitRequest) (*peerv1.MeasureSplitResponse, error) {
	a := s.admin
	out := &peerv1.MeasureSplitResponse{MaxContentBytes: uint64(a.Limits.Content)}
	if bytes, known := a.DiskHeadroom(); known {
		out.AvailableBytes = new(uint64(max(bytes, 0)))
	}
	layout := a.Relay.Layout()
	var kept, passing int64
	for _, p := range a.Relay.Partitions() {
		c := settingsIn(p)
		if c.Version == 0 { // this node has no replica
			continue
		}
		out.RetentionBytes = max(out.GetRetentionBytes(), c.RetentionBytes*uint64(layout.Divisor(p.ID())))
		if layout.Doubled().IsRetired(p.ID()) {
			room := split.EstimateRoom(a.State, p.ID(), repository.Read(p, storedBytes))
			kept, passing = kept+room.Kept, max(passing, room.Passing)
		}
	}
	out.NeededBytes = uint64(kept + passing)
	return out, nil
}

// storedBytes returns the size of a partition's packets and dead letters.
func storedBytes(m *repository.View) (bytes int64) {
	m.EachNamespace(func(id namespace.ID, _ uint64) { bytes += int64(m.NamespaceStoredBytes(id)) })
	return bytes
}
