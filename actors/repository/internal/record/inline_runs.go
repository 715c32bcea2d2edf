package record

import (
	"encoding/binary"
	"fmt"

	"github.com/waystation/waystation/internal/decode"
)

// InlineRuns are single-packet runs stored in the repository's own record, oldest first. If there
// are very many repositories, most packets arrive alone. A separate record for each would double
// the writes, because the repository's record is written anyway.
//
// A packet is stored inline only if all retained packets of the repository are inline. So a
// priority's inline runs always precede its separate runs.
type InlineRuns struct {
	N       int
	SinceMs int64 // base of the encoded times: about when the first run was accepted
	Encoded []byte
}

// InlineRun is one decoded element of InlineRuns.
type InlineRun struct {
	Priority   Priority
	Index      uint64
	AcceptedMs int64
	RunPacket
}

// CopyTo sets x to this run, and reuses x's memory.
func (l *InlineRun) CopyTo(x *Run) {
	*x = Run{Index: l.Index, AcceptedMs: l.AcceptedMs, Base: l.Offset, End: l.Offset + l.Length, Packets: append(x.Packets[:0], l.RunPacket)}
}

// Add appends a run, which must have one packet.
func (l *InlineRuns) Add(priority Priority, x *Run) {
	if l.N == 0 {
		l.SinceMs = x.AcceptedMs
	}
	it := &x.Packets[0]
	b := append(l.Encoded, it.Flags|byte(priority))
	b = binary.AppendUvarint(b, uint64(it.Seq))
	b = binary.AppendUvarint(b, x.Index)
	b = binary.AppendVarint(b, x.AcceptedMs-l.SinceMs)
	b = binary.AppendUvarint(b, uint64(it.Offset))
	l.N, l.Encoded = l.N+1, it.appendFields(b, x.AcceptedMs)
}

// Each visits the runs until visit returns false. An error means that the record is damaged.
func (l *InlineRuns) Each(visit func(*InlineRun) bool) error {
	d, n := decode.New(l.Encoded), 0
	for ; d.More(); n++ {
		if x := l.decodeNext(&d); d.Err() == nil && !visit(&x) {
			return nil
		}
	}
	if d.Err() == nil && n != l.N {
		return fmt.Errorf("found %d inline packets, expected %d", n, l.N)
	}
	return d.Err()
}

func (l *InlineRuns) decodeNext(d *decode.Decoder) (x InlineRun) {
	flags := d.Byte()
	x.Priority, x.Flags = Priority(flags&PacketPriorityMask), flags&^PacketPriorityMask
	x.Seq = Seq(d.Uvarint())
	x.Index, x.AcceptedMs = d.Uvarint(), l.SinceMs+d.Varint()
	x.Offset = uint32(d.Uvarint())
	x.decodeFields(d, x.AcceptedMs)
	return x
}

// Drop removes a packet's run, and reports whether it was inline.
func (l *InlineRuns) Drop(priority Priority, seq Seq) bool {
	for d := decode.New(l.Encoded); d.More(); {
		from := d.Offset()
		if x := l.decodeNext(&d); x.Priority == priority && x.Seq == seq && d.Err() == nil {
			l.N, l.Encoded = l.N-1, append(l.Encoded[:from], d.Rest()...)
			return true
		}
	}
	return false
}

// Find copies the priority's first run with a sequence >= seq into the given Run, and reports whether such a run exists.
func (l *InlineRuns) Find(priority Priority, seq Seq, to *Run) (found bool, err error) {
	err = l.Each(func(x *InlineRun) bool {
		if found = x.Priority == priority && x.Seq >= seq; found {
			x.CopyTo(to)
		}
		return !found
	})
	return found, err
}

// append encodes the runs. Their time is stored as a delta from sinceMs.
func (l *InlineRuns) append(b []byte, sinceMs int64) []byte {
	b = append(b, byte(l.N))
	return AppendBytes(binary.AppendVarint(b, l.SinceMs-sinceMs), l.Encoded)
}

func (l *InlineRuns) decode(d *decode.Decoder, sinceMs int64) {
	l.N, l.SinceMs = int(d.Byte()), sinceMs+d.Varint()
	l.Encoded = append(l.Encoded[:0], d.Bytes()...)
}
