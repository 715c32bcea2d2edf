package route

import (
	"sync"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/repository"
)

// routedPacket is a packet for a link. Its slices alias the frame that it came in.
type routedPacket struct {
	raw, repo, id []byte
	partition     repository.PartitionID
	index         uint64 // in its own stream
}

// packetsByLink are one frame's packets by the links that they go over, so that each
// link is locked, and its sender woken, once for all of them.
type packetsByLink struct {
	links []*forwardLink
	lists [][]routedPacket
}

func (x *packetsByLink) add(l *forwardLink, p routedPacket) {
	for i := range x.links {
		if x.links[i] == l {
			x.lists[i] = append(x.lists[i], p)
			return
		}
	}
	x.links = append(x.links, l)
	if n := len(x.links); n <= cap(x.lists) {
		x.lists = x.lists[:n] // with the memory of its list
	} else {
		x.lists = append(x.lists, nil)
	}
	i := len(x.links) - 1
	x.lists[i] = append(x.lists[i], p)
}

// enqueue hands everything to the links, and appends what they do not take to refused.
func (x *packetsByLink) enqueue(r *Router, sink actors.Sink, refused []actors.PublishResult) []actors.PublishResult {
	for i, l := range x.links {
		before := len(refused)
		refused = l.enqueue(x.lists[i], sink, refused)
		r.metrics.forwarded.Add(float64(len(x.lists[i]) - (len(refused) - before)))
	}
	return refused
}

// packetsByLinkPool keeps parcels for reuse. The zero value is ready.
type packetsByLinkPool struct{ pool sync.Pool }

func (q *packetsByLinkPool) get() *packetsByLink {
	if x, ok := q.pool.Get().(*packetsByLink); ok {
		return x
	}
	return new(packetsByLink)
}

func (q *packetsByLinkPool) put(x *packetsByLink) {
	for i := range x.lists {
		clear(x.lists[i]) // or they would keep the frame
		x.lists[i] = x.lists[i][:0]
	}
	clear(x.links)
	x.links, x.lists = x.links[:0], x.lists[:0]
	q.pool.Put(x)
}
