package wire

import "google.golang.org/protobuf/encoding/protowire"

// The functions of this file each append one field of a WorkRequest. Any sequence of such fields is
// a valid request.

// Limits of a settlement.
const (
	// MaxNextPackets is the maximum number of packets that one settlement may publish, and of timers that it may cancel.
	MaxNextPackets = 1000
	// MaxNextBytes limits the total encoded size of the packets that one settlement publishes.
	MaxNextBytes = 4 << 20
	// MaxStateBytes limits a repository's state, and a checkpoint.
	MaxStateBytes = 256 << 10
)

// MovedAsDead is the error text of a settlement with the outcome DONE whose packet has failed for good, and was copied to a dead-letter
// queue. It changes only the metrics.
const MovedAsDead = "moved to a dead-letter queue"

// SettlementFields are the fields of a Settlement to encode. Strings must be UTF-8.
type SettlementFields struct {
	RepoID               string
	Sequence, LeaseToken uint64
	// Outcome is the value of the protobuf enum.
	Outcome      uint8
	Error        string
	Result       []byte
	RetryAfterMs uint32
	Uncharged    bool
	// HasCost makes the encoder write Cost, even if Cost is 0.
	HasCost               bool
	Cost                  uint32
	HoldGroup, HoldTenant bool
	// HasStarted makes the encoder write Started, even if Started is false.
	HasStarted, Started bool
	// Next holds the packets to publish, each encoded by AppendPacket.
	Next [][]byte
	// Count is the length of a range, or 0.
	Count uint32
	// State is omitted if nil. An empty slice deletes the repository's state.
	State         []byte
	CancelTimers  []string
	WithFollowing bool
	Paid          bool
}

// The keys of a Settlement that take two bytes.
const cancelTimersKey, withFollowingKey, paidKey = 16<<3 | bytes, 17<<3 | varint, 20<<3 | varint

// AppendSettlement appends an element of WorkRequest.settlements to b.
func AppendSettlement(b []byte, f *SettlementFields) []byte {
	size := sizeBytes(len(f.RepoID)) + sizeUint(f.Sequence) + sizeUint(f.LeaseToken) + sizeUint(uint64(f.Outcome)) +
		sizeBytes(len(f.Error)) + sizeBytes(len(f.Result)) + sizeUint(uint64(f.RetryAfterMs)) + sizeBool(f.Uncharged) +
		sizeBool(f.HoldGroup) + sizeBool(f.HoldTenant) + sizeBool(f.HasStarted) + sizeUint(uint64(f.Count))
	if f.HasCost {
		size += 1 + protowire.SizeVarint(uint64(f.Cost))
	}
	for _, packet := range f.Next {
		size += sizeLen(len(packet))
	}
	if f.State != nil {
		size += sizeLen(len(f.State))
	}
	for _, name := range f.CancelTimers {
		size += 1 + sizeLen(len(name))
	}
	b = appendLen(b, 2<<3|byte(bytes), size+sizeWideUint(protowire.EncodeBool(f.WithFollowing))+sizeWideUint(protowire.EncodeBool(f.Paid)))
	b = appendBytes(b, 1<<3|byte(bytes), f.RepoID)
	b = appendUint(b, 2<<3|byte(varint), f.Sequence)
	b = appendUint(b, 3<<3|byte(varint), f.LeaseToken)
	b = appendUint(b, 4<<3|byte(varint), uint64(f.Outcome))
	b = appendBytes(b, 5<<3|byte(bytes), f.Error)
	b = appendBytes(b, 6<<3|byte(bytes), f.Result)
	b = appendUint(b, 7<<3|byte(varint), uint64(f.RetryAfterMs))
	b = appendBool(b, 8<<3|byte(varint), f.Uncharged)
	if f.HasCost {
		b = protowire.AppendVarint(append(b, 9<<3|byte(varint)), uint64(f.Cost))
	}
	b = appendBool(b, 10<<3|byte(varint), f.HoldGroup)
	for _, packet := range f.Next {
		b = append(appendLen(b, 11<<3|byte(bytes), len(packet)), packet...)
	}
	if f.HasStarted {
		b = append(b, 12<<3|byte(varint), byte(protowire.EncodeBool(f.Started)))
	}
	b = appendBool(b, 13<<3|byte(varint), f.HoldTenant)
	b = appendUint(b, 14<<3|byte(varint), uint64(f.Count))
	if f.State != nil {
		b = append(appendLen(b, 15<<3|byte(bytes), len(f.State)), f.State...)
	}
	for _, name := range f.CancelTimers {
		b = protowire.AppendString(protowire.AppendVarint(b, cancelTimersKey), name)
	}
	b = appendWideUint(b, withFollowingKey, protowire.EncodeBool(f.WithFollowing))
	return appendWideUint(b, paidKey, protowire.EncodeBool(f.Paid))
}

// AppendRenewal appends an element of WorkRequest.renewals to b.
func AppendRenewal(b []byte, repo string, token uint64) []byte {
	return appendLeaseRef(b, 3<<3|byte(bytes), repo, token)
}

// AppendReturn appends an element of WorkRequest.returns to b.
func AppendReturn(b []byte, repo string, token uint64) []byte {
	return appendLeaseRef(b, 6<<3|byte(bytes), repo, token)
}

func appendLeaseRef(b []byte, key byte, repo string, token uint64) []byte {
	b = appendLen(b, key, sizeBytes(len(repo))+sizeUint(token))
	b = appendBytes(b, 1<<3|byte(bytes), repo)
	return appendUint(b, 2<<3|byte(varint), token)
}

// AppendCredit appends WorkRequest.credit to b. It also writes 0, so the request is never empty.
func AppendCredit(b []byte, credit uint32) []byte {
	return protowire.AppendVarint(append(b, 4<<3|byte(varint)), uint64(credit))
}

// AppendDrain appends WorkRequest.drain to b.
func AppendDrain(b []byte) []byte { return appendBool(b, 5<<3|byte(varint), true) }

// AppendBreakerOpen appends the field breaker_open_ms to a WorkRequest. It says how long the worker's circuit breaker stays open.
func AppendBreakerOpen(b []byte, ms uint32) []byte {
	return appendUint(b, 7<<3|byte(varint), uint64(ms))
}
