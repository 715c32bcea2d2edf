package api

import (
	"sync"

	"github.com/waystation/waystation/actors/delivery"
	"github.com/waystation/waystation/internal/protocol/codec"
	"github.com/waystation/waystation/internal/protocol/wire"
)

// pooledSlice returns an empty slice from a pool, with its earlier capacity.
func pooledSlice[T any](pool *sync.Pool) *[]T {
	s, _ := pool.Get().(*[]T)
	if s == nil {
		s = new([]T)
	}
	*s = (*s)[:0]
	return s
}

// minZeroCopyBytes is the size from which a packet is sent from its own memory, and not copied into
// the message.
const minZeroCopyBytes = 4 << 10

// CopiedSize returns the buffer size for a message's deliveries, without the packets that are not
// copied.
func CopiedSize(list []delivery.Delivery) (size int) {
	for i := range list {
		size += list[i].HeadSize()
		if n := len(list[i].Packet); n < minZeroCopyBytes {
			size += n
		}
	}
	return size
}

// AppendDeliveries returns the message that consists of b followed by the deliveries.
func AppendDeliveries(b []byte, list []delivery.Delivery) *codec.Raw {
	var parts [][]byte
	begin := 0
	for i := range list {
		d := &list[i]
		v := deliveryView(d)
		if len(d.Packet) < minZeroCopyBytes {
			b = wire.AppendDelivery(b, &v)
			continue
		}
		b = wire.AppendDeliveryHead(b, &v)
		parts = append(parts, b[begin:], d.Packet)
		begin = len(b)
	}
	if parts == nil {
		return &codec.Raw{Bytes: b}
	}
	return &codec.Raw{Bytes: parts[0], Parts: append(parts[1:], b[begin:])}
}

// maxMessageBytes limits the packets in one message, because gRPC clients refuse messages above 4
// MiB by default. maxAnswersPerMessage limits the answers to settlements and renewals for the same
// reason: each has a repository's name.
const (
	maxMessageBytes      = 4<<20 - 256<<10
	maxAnswersPerMessage = 4096
)

func deliveriesSize(list []delivery.Delivery) (size int) {
	for i := range list {
		size += list[i].Size()
	}
	return size
}

// deliveryView returns the fields of d for encoding. The view shares the packet's bytes with d.
func deliveryView(d *delivery.Delivery) wire.DeliveryView {
	return wire.DeliveryView{
		Packet: d.Packet, Sequence: uint64(d.Seq), LeaseToken: uint64(d.Token), Attempt: d.Attempt, LeaseMs: d.LeaseMs,
		LeaseExpiresMs: d.ExpiresMs, AcceptedMs: d.AcceptedMs, Redelivered: d.Redelivered, RedriveOf: uint64(d.RedriveOf),
		Suspect: d.Suspect, FirstSequence: uint64(d.FirstSeq), Extra: d.Extra, StartsFirst: d.StartsFirst,
		Superseded: d.Superseded, SupersededMetadata: d.SupersededMetadata, Tenant: d.Tenant, KeyScope: d.KeyScope,
		State: d.State, StateFollows: d.StateFollows, Checkpoint: d.Checkpoint, MaxDepth: d.MaxDepth,
	}
}
