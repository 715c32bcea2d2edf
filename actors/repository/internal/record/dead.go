package record

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/waystation/waystation/internal/decode"
)

// Dead is a stored dead letter. It holds the payload's location and the reason why the group stopped delivering the packet.
type Dead struct {
	Reason      Reason
	Priority    Priority
	Attempts    uint32
	AtMs        int64
	AcceptedMs  int64
	RedriveOf   Seq // the dead letter that it was redriven from; 0: never redriven
	Ref         Ref
	Failures    FailureHistory
	EarlierSeqs []Seq // the packet's sequences before RedriveOf, newest first
	DeliverAtMs int64 // its delivery time, if that was still in the future; 0: none
}

// Append appends the encoding to b.
func (x *Dead) Append(b []byte) []byte {
	b = append(b, Version1, byte(x.Reason), byte(x.Priority))
	b = binary.AppendUvarint(b, uint64(x.Attempts))
	b = binary.AppendUvarint(b, uint64(x.AtMs))
	b = binary.AppendUvarint(b, uint64(x.AcceptedMs))
	b = binary.AppendUvarint(b, uint64(x.RedriveOf))
	b = x.Ref.Append(b)
	return appendHistory(x.Failures.append(b), x.EarlierSeqs, x.DeliverAtMs)
}

// Decode reads what Append wrote.
func (x *Dead) Decode(b []byte) error {
	d := decode.New(b)
	d.Version(Version1)
	x.Reason, x.Priority = Reason(d.Byte()), Priority(d.Byte())
	x.Attempts, x.AtMs, x.AcceptedMs = uint32(d.Uvarint()), int64(d.Uvarint()), int64(d.Uvarint())
	x.RedriveOf = Seq(d.Uvarint())
	x.Ref.Decode(&d)
	x.Failures.decode(&d)
	x.EarlierSeqs, x.DeliverAtMs = readHistory(&d)
	if d.Err() == nil && x.Priority >= Priorities {
		return fmt.Errorf("invalid priority %d", x.Priority)
	}
	return d.Err()
}

// Packet converts the dead letter to a Packet that has the given sequence.
func (x *Dead) Packet(seq Seq) *Packet {
	return &Packet{Info: RunPacket{Seq: seq}, Ref: x.Ref, AcceptedMs: x.AcceptedMs, RedriveOf: x.RedriveOf, EarlierSeqs: x.EarlierSeqs}
}

// Redriven is a dead letter that was queued again. It belongs to one group only, has a new
// sequence, and refers to the original payload. It waits in that group's lane among the published
// packets, in sequence order.
type Redriven struct {
	Seq         Seq
	RedriveOf   Seq // the sequence that it had as a dead letter
	AcceptedMs  int64
	DeadlineMs  int64 // the end of its retention
	Ref         Ref
	EarlierSeqs []Seq // the packet's sequences before RedriveOf, newest first
	DeliverAtMs int64 // its delivery time, if that was in the future at the redrive; 0: none
}

// FirstSeq returns the sequence under which a redriven packet was published, or 0 if the packet was
// never redriven.
func FirstSeq(redriveOf Seq, earlierSeqs []Seq) Seq {
	if n := len(earlierSeqs); n > 0 {
		return earlierSeqs[n-1]
	}
	return redriveOf
}

// appendHistory appends a record's optional trailer: the earlier sequences of a packet that was
// redriven more than once, and its delivery time. Older builds ignore the delivery time.
func appendHistory(b []byte, earlierSeqs []Seq, deliverAtMs int64) []byte {
	if len(earlierSeqs) == 0 && deliverAtMs == 0 {
		return b
	}
	b = append(b, byte(len(earlierSeqs)))
	b = AppendUvarints(b, earlierSeqs...)
	if deliverAtMs != 0 {
		b = binary.AppendUvarint(b, uint64(deliverAtMs))
	}
	return b
}

// readHistory reads the trailer that appendHistory wrote, if the record has one.
func readHistory(d *decode.Decoder) (earlierSeqs []Seq, deliverAtMs int64) {
	if !d.More() {
		return nil, 0
	}
	earlierSeqs = readList[Seq](d, uint64(d.Byte()))
	if d.More() {
		deliverAtMs = int64(d.Uvarint())
	}
	return earlierSeqs, deliverAtMs
}

// Append appends the encoding to b.
func (x *Redriven) Append(b []byte) []byte {
	b = append(b, Version1)
	b = binary.AppendUvarint(b, uint64(x.RedriveOf))
	b = binary.AppendUvarint(b, uint64(x.AcceptedMs))
	b = binary.AppendUvarint(b, uint64(x.DeadlineMs))
	return appendHistory(x.Ref.Append(b), x.EarlierSeqs, x.DeliverAtMs)
}

// Decode reads what Append wrote.
func (x *Redriven) Decode(b []byte) error {
	d := decode.New(b)
	d.Version(Version1)
	x.RedriveOf, x.AcceptedMs, x.DeadlineMs = Seq(d.Uvarint()), int64(d.Uvarint()), int64(d.Uvarint())
	x.Ref.Decode(&d)
	x.EarlierSeqs, x.DeliverAtMs = readHistory(&d)
	return d.Err()
}

// Packet converts x to a Packet.
func (x *Redriven) Packet() Packet {
	return Packet{
		Info:        RunPacket{Seq: x.Seq, Offset: x.Ref.Offset, Length: x.Ref.Length, Saved: x.Ref.Saved, CRC: x.Ref.CRC, DeliverAtMs: x.DeliverAtMs},
		Ref:         x.Ref,
		AcceptedMs:  x.AcceptedMs,
		RedriveOf:   x.RedriveOf,
		EarlierSeqs: x.EarlierSeqs,
	}
}

// AllSeqs lists the sequences of a dead letter or redriven packet, newest first.
func AllSeqs(seq, redriveOf Seq, earlier []Seq) []Seq {
	if redriveOf == 0 {
		return []Seq{seq}
	}
	return slices.Concat([]Seq{seq, redriveOf}, earlier)
}
