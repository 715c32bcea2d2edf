package client

import (
	"fmt"
	"hash/crc32"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/waystation/waystation/internal/protocol/wire"
	waystationv1 "github.com/waystation/waystation/messages/waystation/v1"
)

// Priority is a packet's priority within its repository. A packet overtakes waiting packets of
// lower priority. Packets of the same priority stay in order.
type Priority uint8

// The priorities. The values match the protobuf enum.
const (
	PriorityNormal Priority = 0
	PriorityHigh   Priority = 1
	PriorityLow    Priority = 2
)

// String returns "normal", "high" or "low".
func (p Priority) String() string {
	return nameOf(wire.PriorityNames(), int(p))
}

// ContentEncoding is the compression of a packet's content. The cluster never decompresses content.
// See [WithCompression] and [Decode].
type ContentEncoding uint8

// The content encodings. The values match the protobuf enum.
const (
	EncodingIdentity ContentEncoding = 0
	EncodingGzip     ContentEncoding = 1
	EncodingZstd     ContentEncoding = 2
)

// String returns "identity", "gzip" or "zstd".
func (e ContentEncoding) String() string {
	return nameOf(wire.EncodingNames(), int(e))
}

func nameOf(names []string, i int) string {
	if i < len(names) {
		return names[i]
	}
	return "unknown"
}

// Packet is one message to publish. Only RepoID is required.
type Packet struct {
	// RepoID names the repository, which is the ordering key: 1 to 512 bytes of UTF-8. See
	// [Client.ResolveRepository] for names that are not in composed form.
	RepoID string
	// Content is the message body, at most 8 MiB. The cluster does not interpret it.
	Content []byte
	// Metadata is delivered with the content: at most 64 pairs and 16 KiB.
	Metadata map[string]string
	// PacketID deduplicates the packet: at most 256 bytes of UTF-8. Within the cluster's dedup
	// window, a second packet with the same id and repository is not stored, whichever process
	// sends it. If it has another kind or content, it is refused with [ErrIDConflict]. Without an id,
	// only this client's own resends are deduplicated.
	PacketID string
	// Priority lets the packet overtake others of its repository. The default is normal.
	Priority Priority
	// ContentEncoding declares that Content is already compressed.
	ContentEncoding ContentEncoding
	// Kind is the packet's type, for metrics and routing: at most 64 bytes. Use a small set of
	// values.
	Kind string
	// TimeToLive is how long after acceptance the packet expires and becomes a dead letter; 0 means
	// that it has no limit of its own. It is truncated to milliseconds.
	TimeToLive time.Duration
	// DeliverAfter delays delivery by this long after acceptance. It must be shorter than
	// TimeToLive, if that is set. The repository's later packets wait behind this one; see TimerIn.
	DeliverAfter time.Duration
	// TimerIn or TimerAt makes the packet a timer: it enters its repository only that long after its acceptance, or at that
	// time, at most 366 days ahead. Until then it has no sequence, and delays nothing. Its content has at most 1 MiB.
	// A TimerAt before 1971 is refused, except for the zero time, which means that it is not set.
	TimerIn time.Duration
	TimerAt time.Time
	// Timer names the timer: at most 128 bytes. A later timer of that name in the same repository replaces it. It excludes an id.
	Timer string
	// CreatedAt is the sender's timestamp. The cluster stores it and does not interpret it. The zero
	// time is not sent.
	CreatedAt time.Time
	// Traceparent is a W3C Trace Context header value, at most 128 bytes.
	Traceparent string
	// Cost estimates how much of a group's budget the packet will use, for example in a model's
	// tokens. A cost of 0 counts as 1. See [Delivery.SetCost].
	Cost uint32
	// If Unordered is true, the packet gets a repository of its own, so it waits for no other
	// packet. That repository's name is RepoID plus a suffix of 43 bytes, and is returned in
	// Receipt.RepoID. The cluster forgets the repository once the packet's id and results have
	// expired. A packet without an id gets a random id.
	Unordered bool
	// If IDByContent is true, the cluster derives the packet's id from Content, ContentEncoding, Kind
	// and Metadata. PacketID must then be empty. A repeated [Client.Call] is answered from the stored
	// result. [WithCompression] does not compress such a packet, so that all senders get the same id.
	IDByContent bool
	// IDWindow, from a second to 7 days, makes the id last for exactly this long after the packet's acceptance, even if the
	// packet waits longer. It replaces the dedup window. An unordered packet or a [Client.Call] that is resent later is stored again.
	IDWindow time.Duration
	// If ForgetIdle is true in a repository's first packet, the cluster forgets the repository once it has no packets, and its
	// ids, results and producers have expired. Its sequences never repeat, but need not start at 1.
	ForgetIdle bool
	// If FirstWins is true, the packet is a duplicate of an earlier one with its id, even if their kinds or contents differ.
	FirstWins bool
	// Origin and Root are only for programs that copy packets between clusters. Origin names the original packet, and Root
	// the packet that began a chain of [Delivery.Then] calls. Both have the form CLUSTER/SEQUENCE.
	Origin, Root string
}

// timerIn lets a time that has passed mean at once, as in TimerAt.
func (p *Packet) timerIn() time.Duration {
	if p.TimerIn < 0 {
		return time.Millisecond
	}
	return p.TimerIn
}

func (p *Packet) isTimer() bool { return p.TimerIn != 0 || !p.TimerAt.IsZero() || p.Timer != "" }

// copyTo copies the packet's fields to f, and sets f's checksum. f shares the memory of Content and Metadata with p.
func (p *Packet) copyTo(f *wire.PacketFields) {
	*f = wire.PacketFields{
		RepoID: p.RepoID, Content: p.Content, Metadata: p.Metadata, PacketID: p.PacketID,
		Priority: uint8(p.Priority), Encoding: uint8(p.ContentEncoding), Kind: p.Kind,
		TimeToLive:   p.TimeToLive.Truncate(time.Millisecond),
		DeliverAfter: p.DeliverAfter.Truncate(time.Millisecond),
		CreatedAt:    p.CreatedAt, Traceparent: p.Traceparent,
		Cost: p.Cost, Unordered: p.Unordered, IDByContent: p.IDByContent, Origin: p.Origin, Root: p.Root,
		IDWindow: p.IDWindow.Truncate(time.Millisecond), ForgetIdle: p.ForgetIdle, FirstWins: p.FirstWins,
		Timer: p.Timer, TimerIn: p.timerIn(), TimerAt: p.TimerAt,
		HasCRC: true, CRC: crc32.Checksum(p.Content, castagnoli),
	}
}

// proto converts a checked packet to its protobuf message, without the producer's number. It encodes and decodes the
// fields, so the message matches what a publish sends. The content and the metadata are shared with p.
func (p *Packet) proto() *waystationv1.CodePacket {
	var f wire.PacketFields
	p.copyTo(&f)
	f.Content, f.Metadata = nil, nil
	out := &waystationv1.CodePacket{}
	_ = proto.Unmarshal(wire.AppendPacket(nil, &f), out) // fails only for text that is not UTF-8
	out.Content, out.Metadata = p.Content, p.Metadata
	return out
}

func packetFrom(p *waystationv1.CodePacket) Packet {
	return Packet{
		RepoID: p.GetRepoId(), Content: p.GetContent(), Metadata: p.GetMetadata(), PacketID: p.GetPacketId(),
		Priority: Priority(p.GetPriority()), ContentEncoding: ContentEncoding(p.GetContentEncoding()),
		Kind: p.GetKind(), TimeToLive: p.GetTimeToLive().AsDuration(), DeliverAfter: p.GetDeliverAfter().AsDuration(),
		CreatedAt: timeFrom(p.GetCreatedAt()), Traceparent: p.GetTraceparent(),
		Cost: p.GetCost(), Origin: string(p.GetOrigin()), Root: string(p.GetRoot()),
		IDWindow: p.GetIdWindow().AsDuration(), ForgetIdle: p.GetForgetIdle(), FirstWins: p.GetFirstWins(),
	}
}

const (
	maxRepoID      = 512
	maxContent     = 8 << 20
	maxPacketID    = 256
	maxKind        = 64
	maxTraceparent = 128

	maxUnorderedRepoID = maxRepoID - wire.UnorderedSuffixLen
)

// check returns an *Error with CodeInvalidArgument if p exceeds a limit or has an invalid value.
func (p *Packet) check() error {
	if len(p.RepoID) == 0 {
		return invalidArgument("repo_id", "is empty")
	}
	if err := checkText("repo_id", p.RepoID, maxRepoID); err != nil {
		return err
	}
	if len(p.Content) > maxContent {
		return invalidArgument("content", fmt.Sprintf("%d bytes, at most %d", len(p.Content), maxContent))
	}
	if p.Metadata != nil {
		if err := checkMetadata(p.Metadata); err != nil {
			return err
		}
	}
	if p.PacketID != "" || p.Kind != "" || p.Traceparent != "" {
		if err := p.checkTexts(); err != nil {
			return err
		}
	}
	if p.isTimer() {
		if err := p.checkTimer(); err != nil {
			return err
		}
	}
	return p.checkScalars()
}

// checkTimer finds the mistakes that a handler must learn of before it returns. The node checks the rest.
func (p *Packet) checkTimer() error {
	switch {
	case lacksUnit(p.TimerIn):
		return invalidArgument("timer_in", fmt.Sprintf("%v is below 1ms; %s", p.TimerIn, unitHint))
	case p.Timer != "" && (p.PacketID != "" || p.IDByContent):
		return invalidArgument("timer", "cannot have both a name and an id, because a repeated id would keep it from being set again: leave out the id")
	case (p.TimerIn == 0) == p.TimerAt.IsZero():
		return invalidArgument("timer", "needs one time: set either TimerIn or TimerAt. A TimerIn of 0 is not set, and a negative one means at once")
	case p.TimerIn == 0 && p.TimerAt.Before(time.UnixMilli(wire.MinTimerAtMs)):
		return invalidArgument("timer_at", "is before 1971: check that it was set, and its unit")
	}
	return checkText("timer", p.Timer, wire.MaxTimerName)
}

func (p *Packet) checkTexts() error {
	if err := checkText("packet_id", p.PacketID, maxPacketID); err != nil {
		return err
	}
	if err := checkText("kind", p.Kind, maxKind); err != nil {
		return err
	}
	return checkText("traceparent", p.Traceparent, maxTraceparent)
}

func (p *Packet) checkScalars() error {
	switch {
	case p.Priority > PriorityLow:
		return invalidArgument("priority", fmt.Sprintf("%d is not a priority: use %s", p.Priority, wire.PriorityChoices()))
	case p.ContentEncoding > EncodingZstd:
		return invalidArgument("content_encoding", fmt.Sprintf("%d is not an encoding: use identity, gzip or zstd", p.ContentEncoding))
	case p.TimeToLive < 0:
		return invalidArgument("time_to_live", "is negative")
	case lacksUnit(p.TimeToLive):
		return invalidArgument("time_to_live", fmt.Sprintf("%v is below 1ms; %s", p.TimeToLive, unitHint))
	case p.DeliverAfter < 0:
		return invalidArgument("deliver_after", "is negative")
	case p.TimeToLive > 0 && p.DeliverAfter >= p.TimeToLive.Truncate(time.Millisecond):
		return invalidArgument("deliver_after", "must be shorter than time_to_live")
	case p.IDByContent && p.PacketID != "":
		return invalidArgument("packet_id", "is set together with IDByContent: remove one of them")
	case p.IDWindow != 0 && !wire.IsIDWindow(p.IDWindow.Milliseconds()):
		return invalidArgument("id_window", fmt.Sprintf("%v is not from 1 second to 7 days", p.IDWindow))
	case p.IDWindow != 0 && p.PacketID == "" && !p.IDByContent && !p.Unordered:
		return invalidArgument("id_window", "needs an id: set PacketID or IDByContent")
	case p.Unordered && len(p.RepoID) > maxUnorderedRepoID:
		return invalidArgument("repo_id", fmt.Sprintf("%d bytes, at most %d for an unordered packet", len(p.RepoID), maxUnorderedRepoID))
	}
	return nil
}

// Receipt confirms that a packet is durably stored.
type Receipt struct {
	// RepoID is the packet's repository. If the packet is unordered, the name includes the suffix (see Packet.Unordered).
	RepoID   string
	PacketID string
	// Sequence is the packet's number within its repository, normally from 1. It is 0 for a timer.
	Sequence uint64
	// Duplicate reports that a packet with this id or position was already stored. Sequence then
	// refers to that packet. The client's own resends can also set it.
	Duplicate bool
	// ContentDiffers reports that a packet with FirstWins is a duplicate by id, but its content or kind differs from the
	// stored packet's. It is also true if the stored packet was erased.
	ContentDiffers bool
	// DeadGroup is set if the already stored packet is a dead letter of that group, under the
	// sequence DeadSequence. It is not delivered again until it is redriven (see
	// [Client.RedriveDeadLetter]). It may be dead in other groups too; [Client.Lookup] returns its
	// state in each.
	DeadGroup    string
	DeadSequence uint64
	// Withdrawn is set if this is a duplicate of a packet that was cancelled, erased or removed from a
	// group. Sending a duplicate does not restore the packet. The first word of Withdrawn names the
	// cause, and the rest says how to send the packet as a new one.
	Withdrawn string
}
