package record

import (
	"encoding/binary"
	"fmt"
	"sort"

	"github.com/waystation/waystation/internal/decode"
)

// Flags of a published packet, in entries and in runs. The low two bits are the priority.
const (
	PacketPriorityMask = 3
	PacketHasPosition  = 1 << 2
	PacketHasID        = 1 << 3
	PacketHasTTL       = 1 << 4
	PacketHasDelay     = 1 << 5
	PacketSameProducer = 1 << 6 // producer and epoch are those of the previous packet
	PacketNeedsRepo    = 1 << 7 // only in entries: see PublishPacket.RequireRepo
	// PacketIsTimer replaces the priority in an entry. The real priority and the timer then follow the flags.
	PacketIsTimer = PacketPriorityMask
	// PacketStartsLease occurs only in runs. Such a packet is never leased behind another one: see timer.go in package repository.
	PacketStartsLease = 1 << 6
	// PacketIsCopy occurs only in runs. It marks a mirror's copy that no group took when it arrived, and requires feature.UntakenStays.
	PacketIsCopy = 1 << 7
)

// This does not compile if the last priority reaches PacketIsTimer.
const _ = uint(PacketIsTimer - Priorities)

// Run describes the packets that one publish command added to one repository and priority. It holds
// references into the log, never the payloads.
type Run struct {
	Index      uint64 // raft index of the entry
	AcceptedMs int64
	Base, End  uint32 // the payloads are within [Base, End) of the entry
	Packets    []RunPacket
}

// RunPacket is one packet of a Run. Offset and Length locate its payload in the raft entry. Saved is the bytes saved by compression.
type RunPacket struct {
	Seq         Seq
	Offset      uint32
	Length      uint32
	Saved       uint32
	CRC         uint32
	Flags       byte
	ExpireMs    int64 // 0: never
	DeliverAtMs int64 // 0: at once
}

// Size returns the length of the packet as it was sent, before packing.
func (it *RunPacket) Size() uint32 { return it.Length + it.Saved }

// appendFields encodes the fields that follow a packet's flags, sequence and offset.
func (it *RunPacket) appendFields(b []byte, acceptedMs int64) []byte {
	b = appendLength(b, it.Length, it.Saved)
	b = binary.LittleEndian.AppendUint32(b, it.CRC)
	if it.Flags&PacketHasTTL != 0 {
		b = binary.AppendUvarint(b, uint64(it.ExpireMs-acceptedMs))
	}
	if it.Flags&PacketHasDelay != 0 {
		b = binary.AppendUvarint(b, uint64(it.DeliverAtMs-acceptedMs))
	}
	return b
}

func (it *RunPacket) decodeFields(d *decode.Decoder, acceptedMs int64) {
	it.Length, it.Saved = decodeLength(d)
	it.CRC = d.Little32()
	if it.Flags&PacketHasTTL != 0 {
		it.ExpireMs = acceptedMs + int64(d.Uvarint())
	}
	if it.Flags&PacketHasDelay != 0 {
		it.DeliverAtMs = acceptedMs + int64(d.Uvarint())
	}
}

// First returns the first sequence.
func (r *Run) First() Seq { return r.Packets[0].Seq }

// Last returns the last sequence.
func (r *Run) Last() Seq { return r.Packets[len(r.Packets)-1].Seq }

// IndexAbove returns the index of the run's first packet with a sequence above seq.
func (r *Run) IndexAbove(seq Seq) int {
	if r.Packets[0].Seq > seq {
		return 0
	}
	return sort.Search(len(r.Packets), func(i int) bool { return r.Packets[i].Seq > seq })
}

// Ref locates the payload of the packet at index i.
func (r *Run) Ref(i int) Ref {
	it := &r.Packets[i]
	return Ref{Index: r.Index, Base: r.Base, Offset: it.Offset, Length: it.Length, Saved: it.Saved, CRC: it.CRC}
}

// Append appends the encoding to b.
func (r *Run) Append(b []byte) []byte {
	b = append(b, Version1)
	b = binary.AppendUvarint(b, r.Index)
	b = binary.AppendUvarint(b, uint64(r.AcceptedMs))
	b = binary.AppendUvarint(b, uint64(r.Base))
	b = binary.AppendUvarint(b, uint64(r.End-r.Base))
	b = binary.AppendUvarint(b, uint64(len(r.Packets)))
	seq, off := Seq(0), r.Base
	for i := range r.Packets {
		it := &r.Packets[i]
		b = append(b, it.Flags)
		b = binary.AppendUvarint(b, uint64(it.Seq-seq))
		b = binary.AppendUvarint(b, uint64(it.Offset-off))
		b = it.appendFields(b, r.AcceptedMs)
		seq, off = it.Seq, it.Offset+it.Length
	}
	return b
}

// Decode reads a run and reuses r's memory.
func (r *Run) Decode(b []byte) error {
	d := decode.New(b)
	if v := d.Byte(); d.Err() == nil && v != Version1 {
		return fmt.Errorf("unknown version %d", v)
	}
	r.Index, r.AcceptedMs = d.Uvarint(), int64(d.Uvarint())
	r.Base = uint32(d.Uvarint())
	r.End = r.Base + uint32(d.Uvarint())
	n := d.Uvarint()
	if n == 0 || n > uint64(len(b)/8) { // a packet takes at least eight bytes
		return fmt.Errorf("run of %d packets in %d bytes", n, len(b))
	}
	if r.Packets = r.Packets[:0]; uint64(cap(r.Packets)) < n {
		r.Packets = make([]RunPacket, 0, n)
	}
	seq, off := Seq(0), r.Base
	for range n {
		it := RunPacket{Flags: d.Byte()}
		it.Seq = seq + Seq(d.Uvarint())
		it.Offset = off + uint32(d.Uvarint())
		it.decodeFields(&d, r.AcceptedMs)
		if d.Err() != nil {
			return d.Err()
		}
		if it.Seq <= seq {
			return fmt.Errorf("packet %d follows packet %d", it.Seq, seq)
		}
		seq, off = it.Seq, it.Offset+it.Length
		r.Packets = append(r.Packets, it)
	}
	return nil
}

// Packet returns the packet at index i.
func (r *Run) Packet(i int) Packet {
	return Packet{Info: r.Packets[i], Ref: r.Ref(i), AcceptedMs: r.AcceptedMs}
}

// Packet is a published or redriven packet, with the data of its run.
type Packet struct {
	Info        RunPacket
	Ref         Ref
	AcceptedMs  int64
	RedriveOf   Seq   // the dead letter that it was redriven from; 0: never redriven
	EarlierSeqs []Seq // the packet's sequences before RedriveOf, newest first
}

// Seqs lists a packet's current and earlier sequences, newest first.
func (p *Packet) Seqs() []Seq { return AllSeqs(p.Info.Seq, p.RedriveOf, p.EarlierSeqs) }

// AppendTaken encodes the record that queues x for a group that filters by kind. Its format is a Run with a single packet.
func AppendTaken(b []byte, x *Packet) []byte {
	one := Run{Index: x.Ref.Index, AcceptedMs: x.AcceptedMs, Base: x.Ref.Base, End: x.Info.Offset + x.Info.Length, Packets: []RunPacket{x.Info}}
	return one.Append(b)
}

// KeptRange is a range of one priority's sequences in which every stored packet was settled.
type KeptRange struct {
	Repo        string
	Priority    Priority
	First, Last Seq
	Packets     int // while the range is being built
}

// AppendKey appends the suffix that Keys.Kept and Keys.KeptSince use for the range.
func (x *KeptRange) AppendKey(b []byte) []byte {
	return AppendU64(AppendU64(append(AppendRepo(b, x.Repo), byte(x.Priority)), uint64(x.Last)), uint64(x.First))
}

// DecodeKeptRange decodes a key suffix written by AppendKey.
func DecodeKeptRange(k []byte) (x KeptRange, ok bool) {
	name, rest, ok := SplitRepo(k)
	if !ok || len(rest) != 17 || rest[0] >= Priorities {
		return x, false
	}
	x = KeptRange{Repo: string(name), Priority: Priority(rest[0]), Last: Seq(binary.BigEndian.Uint64(rest[1:])), First: Seq(binary.BigEndian.Uint64(rest[9:]))}
	return x, 0 < x.First && x.First <= x.Last
}
