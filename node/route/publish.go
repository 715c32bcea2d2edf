package route

import (
	"context"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/refuse"
	"github.com/waystation/waystation/actors/repository"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
	"github.com/waystation/waystation/messages/wire"
)

// routedRelay implements api.Routed.
type routedRelay struct{ r *Router }

// Parked says whether the repository's actor is stopped on this node, if that is
// the one that leads its partition: what it stopped earlier concerns nobody.
func (x routedRelay) Parked(repo string) bool {
	to, err := x.r.leaderOf(x.r.partitionOf([]byte(repo)))
	return err == nil && to.addr == "" && x.r.relay.Parked(repo)
}

// Unpark asks the repository's leader.
func (x routedRelay) Unpark(ctx context.Context, repo string) (bool, error) {
	r := x.r
	p := r.partitionOf([]byte(repo))
	to, err := r.leaderOf(p)
	if err != nil {
		return false, err
	}
	if to.addr == "" {
		return r.relay.Unpark(ctx, repo)
	}
	var a waystationv1.UnparkRepositoryResponse
	err = r.invoke(ctx, to, p, waystationv1.Waystation_UnparkRepository_FullMethodName, &waystationv1.UnparkRepositoryRequest{RepoId: repo}, &a)
	return a.GetUnparked(), err
}

// Offer sends each packet to its partition's leader. While this node leads all
// partitions, frames pass through as they are.
func (x routedRelay) Offer(f *actors.Frame, sink actors.Sink) {
	t := x.r.table.Load()
	if t.allLocal {
		x.r.relay.Offer(f, sink)
		return
	}
	x.r.routeFrame(t, f, sink)
}

// routeFrame forwards the packets of a frame that are led elsewhere, answers those that
// go nowhere, and leaves the others to this node's own relay.
func (r *Router) routeFrame(t *leaderTable, f *actors.Frame, sink actors.Sink) {
	var refused []actors.PublishResult
	var remote *packetsByLink
	kept := 0
	allLocal := true // so far, all
	var indexes []uint64
	for i := range f.Packets {
		p := &f.Packets[i]
		index := f.First + uint64(i)
		if f.Indexes != nil {
			index = f.Indexes[i]
		}
		link, partition, refusal := r.routePacket(t, p)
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
		remote.add(link, routedPacket{raw: p.Raw, repo: p.Repo, id: p.ID, partition: partition, index: index})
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

// routePacket is where a packet goes: over a link, or nowhere, for a reason; neither is
// given for this node's own relay.
func (r *Router) routePacket(t *leaderTable, p *wire.Packet) (*forwardLink, repository.PartitionID, *refuse.Refusal) {
	if p.Bad != nil || len(p.Repo) == 0 { // this node can say as well why it is refused
		return nil, 0, nil //nolint:nilerr // the relay says what is wrong with the packet
	}
	partition := r.partitionOf(p.Repo)
	switch to := &t.targets[partition]; {
	case !to.hasLeader:
		return nil, partition, r.noLeaderRefusal(partition)
	case len(to.formerLinks) > 0 && !to.formerLinksDrained(partition):
		if to.link != nil {
			return nil, partition, to.link.refusedMoving
		}
		return nil, partition, refusedMoving
	default:
		return to.link, partition, nil
	}
}

// firstIndexes is the indexes of the first n packets of a frame.
func (r *Router) firstIndexes(f *actors.Frame, n int) []uint64 {
	out := make([]uint64, n, len(f.Packets))
	for i := range out {
		out[i] = f.First + uint64(i)
		if f.Indexes != nil {
			out[i] = f.Indexes[i]
		}
	}
	return out
}

// finishFrame answers the refused packets, whose names are in the frame, and then lets
// go of the frame, or hands on what is left of it.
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
