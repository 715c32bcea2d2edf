package route

import (
	"sync/atomic"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// A worker's credit counts packets, which may be large, and the worker may not read them. So a remote leader also needs room, in bytes, for
// what it sends to the entry node. The entry node returns the room when the worker has taken the packets. Until then further packets stay
// on the leader's disk, as they do for a local worker.
//
// The entry node could instead stop reading the stream, but the answers to a slow worker's renewals would then wait behind its packets.

// deliveryRoom is the leader's count of the room on one stream. The last response may overdraw it.
type deliveryRoom struct{ bytes atomic.Int64 }

// open sets the room that the entry node has announced.
func (r *deliveryRoom) open(bytes uint64) {
	r.bytes.Store(int64(bytes))
}

func (r *deliveryRoom) isUsedUp() bool { return r.bytes.Load() <= 0 }

func (r *deliveryRoom) use(list []delivery.Delivery) { r.bytes.Add(-int64(roomOf(list))) }

func (r *deliveryRoom) refill(bytes uint64) { r.bytes.Add(int64(bytes)) }

// roomOf returns the room that deliveries use. The sum is the same on both nodes, whether or not the packets are packed.
func roomOf(list []delivery.Delivery) (bytes int) {
	for i := range list {
		bytes += delivery.OverheadBytes + wire.UnpackedSize(list[i].Packet)
	}
	return bytes
}

// returnRoom returns the used room to the remote nodes, if the worker has taken all their packets. It waits until a node has used half of
// its room, to save requests. The caller holds s.mu.
func (s *routedSession) returnRoom() {
	if len(s.queue) > 0 {
		return
	}
	for _, x := range s.subSessions {
		if x.usedRoom > 0 && x.usedRoom > s.r.cfg.DeliveryBytes/2 {
			x.request.RoomBytes += uint64(x.usedRoom)
			x.usedRoom = 0
			x.wakeSender()
		}
	}
}
