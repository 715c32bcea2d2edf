package route

import (
	"context"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Parked implements api.Relay.
func (r *Router) Parked(repo string) bool { return r.relay.Parked(repo) }

// Unpark unparks the repository on its partition's leader.
func (r *Router) Unpark(ctx context.Context, repo string) (bool, error) {
	var resp waystationv1.UnparkRepositoryResponse
	local, err := r.CallLeaderOf(ctx, repo, waystationv1.Waystation_UnparkRepository_FullMethodName, &waystationv1.UnparkRepositoryRequest{RepoId: repo}, &resp)
	if local {
		return r.relay.Unpark(ctx, repo)
	}
	return resp.GetUnparked(), err
}

// Offer sends each packet to its partition's leader. If this node leads all partitions, the frame
// is passed on unchanged.
func (r *Router) Offer(f *actors.Frame, sink actors.Sink) {
	t := r.table.Load()
	if t.allLocal {
		r.relay.Offer(f, sink)
		return
	}
	r.routeFrame(t, f, sink)
}

// routeFrame forwards the packets whose leader is remote, refuses those that cannot be routed, and
// offers the rest to the local relay.
func (r *Router) routeFrame(t *leaderTable, f *actors.Frame, sink actors.Sink) {
	var refused []actors.PublishResult
	var remote *packetsByLink
	kept := 0
	allLocal := true // of the packets so far
	var indexes []uint64
	origin := packetOrigin{f.Namespace, f.Key}
	for i := range f.Packets {
		p := &f.Packets[i]
		index := f.Index(i)
		link, partition, refusal := r.routePacket(t, f.Namespace, p)
		if link == nil && refusal == nil {
			if !allLocal {
				f.Packets[kept] = *p
				indexes = append(indexes, index)
			}
			kept++
			continue
		}
		if allLocal {
			allLocal, indexes = false, r.firstIndexes(f, i)
		}
		if refusal != nil {
			refused = append(refused, actors.PublishResult{Index: index, Repo: p.Repo, ID: p.ID, Refusal: refusal})
			continue
		}
		if remote == nil {
			remote = r.packetLists.get()
		}
		raw := p.Raw
		if p.Packed != nil {
			raw = p.Packed
		}
		remote.add(link, routedPacket{raw: raw, repo: p.Repo, id: p.ID, origin: origin, partition: partition, index: index})
	}
	if allLocal {
		r.relay.Offer(f, sink)
		return
	}
	if remote != nil {
		refused = remote.enqueue(r, sink, refused)
		r.packetLists.put(remote)
	}
	r.finishFrame(f, sink, kept, indexes, refused)
}

// routePacket returns either the link to forward a packet over, or a refusal. Both are nil if the
// packet is for the local relay.
func (r *Router) routePacket(t *leaderTable, ns namespace.ID, p *wire.Packet) (*forwardLink, repository.PartitionID, *refuse.Refusal) {
	if p.Bad != nil || len(p.Repo) == 0 { // any node can refuse an invalid packet
		return nil, 0, nil //nolint:nilerr // the local relay refuses the packet
	}
	partition := t.partitionOf(ns, p.Repo)
	switch to := &t.targets[partition]; {
	case !to.hasLeader:
		return nil, partition, r.noLeaderRefusal(partition)
	case len(to.formerLinks) > 0 && !to.formerLinksDrained():
		if to.link != nil {
			return nil, partition, to.link.refusedMoving
		}
		return nil, partition, refusedMoving
	default:
		return to.link, partition, nil
	}
}

// firstIndexes returns the stream indexes of a frame's first n packets.
func (r *Router) firstIndexes(f *actors.Frame, n int) []uint64 {
	out := make([]uint64, n, len(f.Packets))
	for i := range out {
		out[i] = f.Index(i)
	}
	return out
}

// finishFrame answers the refused packets, and then offers the first kept packets to the local
// relay or releases the frame. The order matters, because the refusals alias the frame.
func (r *Router) finishFrame(f *actors.Frame, sink actors.Sink, kept int, indexes []uint64, refused []actors.PublishResult) {
	if len(refused) > 0 {
		r.countRefused(refused)
		sink.Results(refused)
	}
	if kept > 0 {
		f.Packets, f.Indexes = f.Packets[:kept], indexes
		r.relay.Offer(f, sink)
		return
	}
	if f.Release != nil {
		f.Release()
	}
}
