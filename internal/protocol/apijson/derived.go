package apijson

import (
	"cmp"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// derivation computes the value of a JSON key that has no protobuf field. m is the message that declares the key. The request
// argument is usually nil. It is set only if the response is written with its request, and only for the response's top-level keys.
type derivation func(m any, request proto.Message) any

// derivationOf returns the function that computes a JSON key's value, or nil if the value is read from a field.
func derivationOf(m protoreflect.MessageDescriptor, key string) derivation {
	switch string(m.Name()) + "." + key {
	case "Delivery.first_sequence", "DeadLetter.first_sequence":
		return from(func(x redriven) uint64 { return cmp.Or(x.GetFirstSequence(), x.GetRedriveOf(), x.GetSequence()) })
	case "PacketResult.pending":
		return from(func(x *waystationv1.PacketResult) bool { return x.GetState() == "pending" })
	case "CallResponse.packet_id":
		return from(func(x *waystationv1.CallResponse) string { return x.GetReceipt().GetPacketId() })
	case "DescribeClusterResponse.update":
		return from(SafeToUpdate)
	case "AuditRecord.first_at":
		return from(func(x *waystationv1.AuditRecord) *timestamppb.Timestamp {
			if x.GetCount() <= 1 {
				return nil
			}
			return x.GetFirstAt()
		})
	case "RedriveDeadLettersResponse.scope", "DiscardDeadLettersResponse.scope":
		return func(_ any, request proto.Message) any {
			if q, ok := request.(DeadLetterFilter); ok && SelectsAll(q) {
				return "all dead letters of the group"
			}
			return ""
		}
	}
	return nil
}

// from wraps a function that needs only the message, so that it can be used as a derivation.
func from[M, V any](value func(M) V) derivation {
	return func(m any, _ proto.Message) any {
		x, _ := m.(M)
		return value(x)
	}
}

// echo returns a derivation that copies the named string field from the request.
func echo(field string) derivation {
	return func(_ any, request proto.Message) any {
		if request == nil {
			return ""
		}
		q := request.ProtoReflect()
		return q.Get(q.Descriptor().Fields().ByName(protoreflect.Name(field))).String()
	}
}

// The interface redriven matches messages about a packet that may have been redriven: queued again after it was a dead letter.
type redriven interface {
	GetFirstSequence() uint64
	GetRedriveOf() uint64
	GetSequence() uint64
}

// DeadLetterConditions is the set of filter conditions that is common to all dead-letter requests.
type DeadLetterConditions interface {
	GetRepoId() string
	GetReason() string
	GetErrorGroup() string
	GetErrorText() string
	GetSince() *timestamppb.Timestamp
	GetUntil() *timestamppb.Timestamp
}

// DeadLetterFilter is the part of a redrive or discard request that selects dead letters.
type DeadLetterFilter interface {
	DeadLetterConditions
	GetSequence() uint64
	GetLetters() []*waystationv1.DeadLetterRef
}

// SelectsAll reports whether a request covers all dead letters of its group.
func SelectsAll(q DeadLetterFilter) bool {
	return q.GetRepoId() == "" && q.GetSequence() == 0 && q.GetReason() == "" && q.GetSince() == nil && q.GetUntil() == nil && !HasNewConditions(q)
}

// HasNewConditions reports whether a request filters by error group, error text or a list of dead letters.
func HasNewConditions(q DeadLetterConditions) bool {
	x, ok := q.(DeadLetterFilter)
	return q.GetErrorGroup() != "" || q.GetErrorText() != "" || ok && len(x.GetLetters()) > 0
}
