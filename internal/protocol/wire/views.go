package wire

import (
	"time"
	"unicode/utf8"
)

// Parse decodes an encoded Delivery into d. The Packet field aliases the input. The error is a *FieldError.
func (d *DeliveryView) Parse(message []byte) error {
	_, _, err := d.parse(message)
	return err
}

// ParseWithTimes is like Parse, and also returns lease_expires_at and accepted_at at full
// precision. An absent time is zero.
func (d *DeliveryView) ParseWithTimes(message []byte) (leaseExpiresAt, acceptedAt time.Time, err error) {
	expires, accepted, err := d.parse(message)
	return expires.time(), accepted.time(), err
}

func (d *DeliveryView) parse(message []byte) (expires, accepted protoTime, err error) {
	*d = DeliveryView{}
	ok := true
	s := scan(message)
	for ok && s.next() {
		switch s.key {
		case 1<<3 | bytes:
			d.Packet = s.bytes
		case 2<<3 | varint:
			d.Sequence = s.value
		case 3<<3 | varint:
			d.Attempt = uint32(s.value)
		case 4<<3 | varint:
			d.LeaseToken = s.value
		case 5<<3 | varint:
			d.LeaseMs = uint32(s.value)
		case 6<<3 | bytes:
			ok = expires.merge(s.bytes)
		case 7<<3 | varint:
			d.Redelivered = s.value != 0
		case 8<<3 | bytes:
			ok = accepted.merge(s.bytes)
		case 9<<3 | varint:
			d.RedriveOf = s.value
		case 10<<3 | varint:
			d.Suspect = s.value != 0
		case 11<<3 | varint:
			d.FirstSequence = s.value
		case 12<<3 | varint:
			d.Extra = s.value != 0
		case 13<<3 | varint:
			d.Superseded = s.value
		case supersededMetadataKey:
			// Copy each pair, because another encoder may have put other fields between them, so that they do not form one slice of the input.
			k, v, bad := parsePair(s.bytes)
			d.SupersededMetadata, ok = AppendSupersededPair(d.SupersededMetadata, k, v), bad == nil
		case 15<<3 | varint:
			d.StartsFirst = s.value != 0
		case tenantKey:
			d.Tenant, ok = string(s.bytes), utf8.Valid(s.bytes)
		case stateKey:
			d.State = s.bytes
		case stateFollowsKey:
			d.StateFollows = s.value != 0
		case checkpointKey:
			d.Checkpoint = s.bytes
		case keyScopeKey:
			d.KeyScope = s.value
		case maxDepthKey:
			d.MaxDepth = uint32(s.value)
		}
	}
	if !ok || s.malformed {
		return expires, accepted, notProtobuf("deliveries")
	}
	d.LeaseExpiresMs, d.AcceptedMs = expires.timestampMs(), accepted.timestampMs()
	return expires, accepted, nil
}

// RepoOf returns a packet's repo_id without decoding its other fields. The result aliases packet.
// The error is a *FieldError.
func RepoOf(packet []byte) (repo []byte, err error) {
	s := scan(packet)
	for s.next() {
		if s.key == 1<<3|bytes {
			repo = s.bytes
		}
	}
	if s.malformed {
		return nil, notProtobuf("packet")
	}
	return repo, nil
}
