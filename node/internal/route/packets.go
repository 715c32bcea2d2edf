package route

import (
	"slices"
	"sync"

	"github.com/waystation/waystation/actors"
	"github.com/waystation/waystation/actors/repository"
	"github.com/waystation/waystation/internal/protocol/namespace"
	"github.com/waystation/waystation/node/internal/access"
)

// routedPacket is a packet to forward. Its slices alias the publish frame that it arrived in.
type routedPacket struct {
	raw, repo, id []byte
	origin        packetOrigin
	partition     repository.PartitionID
	index         uint64 // in the sender's stream
}

// packetOrigin is the namespace and the key of a packet. The zero value needs no mark in a frame.
type packetOrigin struct {
	ns  namespace.ID
	key access.KeyID
}

// packetsByLink groups the packets of one publish frame by link, so that each link is locked, and
// its sender woken, once per frame.
type packetsByLink struct {
	links []*forwardLink
	lists [][]routedPacket
}

func (x *packetsByLink) add(l *forwardLink, p routedPacket) {
	i := slices.Index(x.links, l)
	if i < 0 {
		i = len(x.links)
		x.links = append(x.links, l)
		x.lists = slices.Grow(x.lists, 1)[:i+1] // reuses the memory of an earlier list
	}
	x.lists[i] = append(x.lists[i], p)
}

// enqueue passes the packets to their links, and appends the links' refusals to refused.
func (x *packetsByLink) enqueue(r *Router, sink actors.Sink, refused []actors.PublishResult) []actors.PublishResult {
	for i, l := range x.links {
		before := len(refused)
		refused = l.enqueue(x.lists[i], sink, refused)
		r.metrics.forwarded.Add(float64(len(x.lists[i]) - (len(refused) - before)))
	}
	return refused
}

// packetsByLinkPool is a pool of packetsByLink. The zero value is ready to use.
type packetsByLinkPool struct{ pool sync.Pool }

func (q *packetsByLinkPool) get() *packetsByLink {
	if x, ok := q.pool.Get().(*packetsByLink); ok {
		return x
	}
	return new(packetsByLink)
}

func (q *packetsByLinkPool) put(x *packetsByLink) {
	for i := range x.lists {
		clear(x.lists[i]) // or the slices would keep the frame's memory alive
		x.lists[i] = x.lists[i][:0]
	}
	clear(x.links)
	x.links, x.lists = x.links[:0], x.lists[:0]
	q.pool.Put(x)
}
