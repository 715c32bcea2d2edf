package client

import (
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/waystation/waystation/messages/wire"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// pendingPacket is one packet from PublishAsync to its callback.
type pendingPacket struct {
	fields     wire.PacketFields
	size       int // bytes in a frame, without the position
	cost       int64
	enqueuedAt time.Time // when it was handed over; zero without GiveUpAfter
	callback   func(Receipt, error)
	pooled     bool
	batch      *packetBatch // nil: it was sent alone

	// Guarded by the publisher's mutex.
	lane        *publishLane
	key         uint64
	flushGroup  *flushGroup
	lastRefusal *Error // the last refusal, for who gives up
	finished    bool   // ended: the callback is called, or soon will be
}

// setPacket takes a packet over. It keeps Content and Metadata.
func (pkt *pendingPacket) setPacket(p *Packet, producer string) {
	pkt.fields = wire.PacketFields{
		RepoID: p.RepoID, Content: p.Content, Metadata: p.Metadata, PacketID: p.PacketID,
		Priority: uint8(p.Priority), Encoding: uint8(p.ContentEncoding), Kind: p.Kind,
		TimeToLive:   p.TimeToLive.Truncate(time.Millisecond),
		DeliverAfter: p.DeliverAfter.Truncate(time.Millisecond),
		CreatedAt:    p.CreatedAt, Traceparent: p.Traceparent,
		HasCRC: true, CRC: crc32.Checksum(p.Content, castagnoli),
	}
	pkt.size = wire.SizePacket(&pkt.fields) + elementOverhead
	pkt.fields.Producer = producer
}

const (
	// elementOverhead is the key and length of a packet in a frame.
	elementOverhead = 1 + 4
	// positionOverhead is the most that a position takes, but for the producer's name.
	positionOverhead = 2 + 3 + 11 + 11
)

// cloneCallerData copies what belongs to the caller, who takes it back.
func (pkt *pendingPacket) cloneCallerData() {
	pkt.fields.Content = slices.Clone(pkt.fields.Content)
	pkt.fields.Metadata = maps.Clone(pkt.fields.Metadata)
}

// unansweredError is the error of an item that ended without an answer of its own. The caller holds the publisher's mutex.
func (pkt *pendingPacket) unansweredError(maybeAccepted bool) error {
	if pkt.lastRefusal != nil && !maybeAccepted {
		return pkt.lastRefusal
	}
	var last string
	if cause := pkt.lane.publisher.disconnectCause(); cause != "" {
		last = ": " + strings.TrimPrefix(cause, CodeUnavailable+": ")
	} else if pkt.lastRefusal != nil {
		last = ": " + pkt.lastRefusal.Error()
	} else if p := pkt.lane.publisher; p.refusedLane == pkt.lane {
		last = ": an earlier packet was refused: " + p.lastRefusal.Error()
	}
	if maybeAccepted {
		return &Error{Code: CodeUnknown, Message: "no answer, the packet may have been accepted" + last}
	}
	return &Error{Code: CodeUnavailable, Message: "not sent" + last}
}

// reset makes an item fit for the pool.
func (pkt *pendingPacket) reset() { *pkt = pendingPacket{} }

// flushGroup is a set of packets that a Flush waits for.
type flushGroup struct {
	pending int
	sealed  bool
	done    chan struct{} // made by the Flush that seals it
}

// completion is an ended packet whose callback is to be called without the lock.
type completion struct {
	packet  *pendingPacket
	receipt Receipt
	err     error
}
