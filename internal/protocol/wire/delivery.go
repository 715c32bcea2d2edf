package wire

import "google.golang.org/protobuf/encoding/protowire"

// UnnamedTenant is how deliveries and listings show the tenant of the repositories that name none.
const UnnamedTenant = "(none)"

// DeliveryView is a Delivery whose packet stays encoded.
type DeliveryView struct {
	// Packet is the encoded CodePacket as it was sent. Its content may be compressed if the receiver has announced support for that.
	Packet []byte
	// Sequence, LeaseToken and Attempt are as in Delivery.
	Sequence, LeaseToken uint64
	// Attempt counts from 1; LeaseMs is milliseconds.
	Attempt, LeaseMs uint32
	// LeaseExpiresMs and AcceptedMs are milliseconds since the Unix epoch; omitted if 0.
	LeaseExpiresMs, AcceptedMs int64
	// Redelivered is as in Delivery.
	Redelivered bool
	// RedriveOf and FirstSequence are as in Delivery; omitted if 0.
	RedriveOf, FirstSequence uint64
	// Suspect, Extra and StartsFirst are as in Delivery.
	Suspect, Extra, StartsFirst bool
	// Superseded is the number of older packets that were skipped because this packet replaces them.
	Superseded uint64
	// SupersededMetadata is the metadata of the oldest replaced packet, as encoded protobuf map entries.
	SupersededMetadata []byte
	// KeyScope is as in Delivery.
	KeyScope uint64
	// Tenant is as in Delivery.
	Tenant string
	// State is nil if the delivery has none, and empty if the repository has no state yet. StateFollows and Checkpoint are as in Delivery.
	State, Checkpoint []byte
	StateFollows      bool
	// MaxDepth is as in Delivery.
	MaxDepth uint32
}

// The keys of a Delivery that take two bytes.
const (
	tenantKey       = 16<<3 | bytes
	stateKey        = 17<<3 | bytes
	stateFollowsKey = 18<<3 | varint
	checkpointKey   = 19<<3 | bytes
	maxDepthKey     = 20<<3 | varint
	keyScopeKey     = 21<<3 | varint
)

const supersededMetadataKey = 14<<3 | bytes

// AppendSupersededPair appends a metadata key and value to an encoded DeliveryView.SupersededMetadata.
func AppendSupersededPair(b, k, v []byte) []byte {
	b = appendLen(b, byte(supersededMetadataKey), sizeBytes(len(k))+sizeBytes(len(v)))
	return appendBytes(appendBytes(b, 1<<3|byte(bytes), k), 2<<3|byte(bytes), v)
}

// EachSupersededMetadata calls visit with each metadata pair of the oldest packet that this delivery replaces, until visit returns false.
func (d *DeliveryView) EachSupersededMetadata(visit func(k, v []byte) bool) {
	eachPair(d.SupersededMetadata, supersededMetadataKey, visit)
}

// StoredView is a StoredPacket whose packet stays encoded.
type StoredView struct {
	// Packet is the CodePacket as it was sent.
	Packet []byte
	// Sequence is the packet's number in its repository.
	Sequence uint64
	// AcceptedMs is milliseconds since the Unix epoch; omitted if 0.
	AcceptedMs int64
}

// AppendDelivery appends d to b as field 1, which is deliveries in both WorkResponse and
// PullResponse. Deliveries and the message's other fields may be appended in any order.
func AppendDelivery(b []byte, d *DeliveryView) []byte {
	return append(AppendDeliveryHead(b, d), d.Packet...)
}

// AppendDeliveryHead is AppendDelivery without the packet's bytes. The caller must send d.Packet
// directly after it, which avoids a copy.
func AppendDeliveryHead(b []byte, d *DeliveryView) []byte {
	expires, accepted := protoTimestamp(d.LeaseExpiresMs), protoTimestamp(d.AcceptedMs)
	size := sizeUint(d.Sequence) + sizeUint(uint64(d.Attempt)) + sizeUint(d.LeaseToken) +
		sizeUint(uint64(d.LeaseMs)) + sizeTime(expires) + sizeBool(d.Redelivered) + sizeTime(accepted) + sizeUint(d.RedriveOf) + sizeBool(d.Suspect) +
		sizeUint(d.FirstSequence) + sizeBool(d.Extra) + sizeUint(d.Superseded) + len(d.SupersededMetadata) + sizeBool(d.StartsFirst) + sizeLen(len(d.Packet))
	if d.Tenant != "" {
		size += 1 + sizeLen(len(d.Tenant))
	}
	if d.State != nil {
		size += 1 + sizeLen(len(d.State))
	}
	if len(d.Checkpoint) > 0 {
		size += 1 + sizeLen(len(d.Checkpoint))
	}
	size += sizeWideUint(protowire.EncodeBool(d.StateFollows)) + sizeWideUint(uint64(d.MaxDepth)) + sizeWideUint(d.KeyScope)
	b = appendLen(b, 1<<3|byte(bytes), size)
	b = appendUint(b, 2<<3|byte(varint), d.Sequence)
	b = appendUint(b, 3<<3|byte(varint), uint64(d.Attempt))
	b = appendUint(b, 4<<3|byte(varint), d.LeaseToken)
	b = appendUint(b, 5<<3|byte(varint), uint64(d.LeaseMs))
	b = appendTime(b, 6<<3|byte(bytes), expires)
	b = appendBool(b, 7<<3|byte(varint), d.Redelivered)
	b = appendTime(b, 8<<3|byte(bytes), accepted)
	b = appendUint(b, 9<<3|byte(varint), d.RedriveOf)
	b = appendBool(b, 10<<3|byte(varint), d.Suspect)
	b = appendUint(b, 11<<3|byte(varint), d.FirstSequence)
	b = appendBool(b, 12<<3|byte(varint), d.Extra)
	b = appendUint(b, 13<<3|byte(varint), d.Superseded)
	b = append(b, d.SupersededMetadata...)
	b = appendBool(b, 15<<3|byte(varint), d.StartsFirst)
	if d.Tenant != "" {
		b = protowire.AppendString(protowire.AppendVarint(b, tenantKey), d.Tenant)
	}
	if d.State != nil {
		b = protowire.AppendBytes(protowire.AppendVarint(b, stateKey), d.State)
	}
	if len(d.Checkpoint) > 0 {
		b = protowire.AppendBytes(protowire.AppendVarint(b, checkpointKey), d.Checkpoint)
	}
	b = appendWideUint(appendWideUint(b, stateFollowsKey, protowire.EncodeBool(d.StateFollows)), maxDepthKey, uint64(d.MaxDepth))
	b = appendWideUint(b, keyScopeKey, d.KeyScope)
	return appendLen(b, 1<<3|byte(bytes), len(d.Packet))
}

// AppendStoredPacket appends s to b as field 1, which is packets in ReadPacketsResponse and packet
// in LookupPacketResponse.
func AppendStoredPacket(b []byte, s *StoredView) []byte {
	accepted := protoTimestamp(s.AcceptedMs)
	b = appendLen(b, 1<<3|byte(bytes), sizeUint(s.Sequence)+sizeTime(accepted)+sizeLen(len(s.Packet)))
	b = appendUint(b, 2<<3|byte(varint), s.Sequence)
	b = appendTime(b, 3<<3|byte(bytes), accepted)
	return append(appendLen(b, 1<<3|byte(bytes), len(s.Packet)), s.Packet...)
}
