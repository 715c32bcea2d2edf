package record

import (
	"encoding/binary"
	"slices"

	"github.com/waystation/waystation/internal/decode"
)

// Outcome is a stored result. It holds a worker's result, a pointer to another sequence's result, or the reason why a packet was skipped.
type Outcome struct {
	Flags     byte
	UntilMs   int64  // log time at which it expires
	To        Seq    // the sequence under which the result is stored, if ResultRedirect is set
	Skipped   byte   // the cause of the skip, if ResultSkipped is set
	Successor Seq    // the packet that superseded this packet, if any; requires ResultSkipped
	ID        IDHash // the hash of the packet's id, if ResultHasID is set
	Data      []byte // aliases the decoded record
}

// Append appends the encoding to b.
func (x *Outcome) Append(b []byte) []byte {
	b = binary.AppendUvarint(append(b, Version1, x.Flags), uint64(x.UntilMs))
	switch x.Flags {
	case ResultRedirect:
		return binary.AppendUvarint(b, uint64(x.To))
	case ResultSkipped:
		if b = append(b, x.Skipped); x.Successor != 0 {
			b = binary.AppendUvarint(b, uint64(x.Successor))
		}
		return b
	}
	if x.Flags&ResultHasID != 0 {
		b = binary.AppendUvarint(b, uint64(x.ID))
	}
	return append(b, x.Data...)
}

// Flags of a result.
const (
	ResultCompressed = 1 << 0
	ResultHasID      = 1 << 1
	ResultRedirect   = 1 << 2 // only in the state: the result is stored under another sequence
	ResultSkipped    = 1 << 3 // the record holds a SkipCause instead of a result; this flag never appears in the log
)

// DecodeOutcome decodes v, and reports whether v is valid. For an invalid record it returns the fields that it could read.
func DecodeOutcome(v []byte) (x Outcome, ok bool) {
	d := decode.New(v)
	version := d.Byte()
	x.Flags, x.UntilMs = d.Byte(), int64(d.Uvarint())
	switch x.Flags {
	case ResultRedirect:
		x.To = Seq(d.Uvarint())
	case ResultSkipped:
		if x.Skipped = d.Byte(); d.More() {
			x.Successor = Seq(d.Uvarint())
		}
	}
	if x.Flags&ResultHasID != 0 {
		x.ID = IDHash(d.Uvarint())
	}
	x.Data = d.Rest()
	return x, d.Err() == nil && version == Version1 && x.Flags&^(ResultCompressed|ResultHasID|ResultRedirect|ResultSkipped) == 0
}

// Cancellation records a cancel or erase for as long as the packet's id is known. It is stored under each sequence
// of the packet. Only the record of the original sequence lists the groups; the other records point to the
// original sequence. A redrive also writes such a pointer record.
type Cancellation struct {
	Seq       Seq     // under which the packet was published
	AtMs      int64   // the start of its id's dedup window
	ErasedAt  uint64  // the index of the entry that erased the packet; 0: not erased
	Cancelled bool    // false: the packet was erased after all groups had settled it
	Dropped   bool    // the packet was deleted together with a group that had not settled it
	LastGroup GroupID // the namespace's newest group then; later groups never had the packet
	// Groups lists the groups from which the packet was removed. Leased lists the groups in which it was in flight. Both are sorted.
	Groups, Leased []GroupID
}

// Append appends the encoding to b.
func (c *Cancellation) Append(b []byte) []byte {
	flags := byte(0)
	if c.Cancelled {
		flags = 1
	} else if c.Dropped {
		flags = 2
	}
	b = AppendUvarints(append(b, Version1, flags), uint64(c.Seq), uint64(c.AtMs), c.ErasedAt, uint64(c.LastGroup))
	return appendGroups(appendGroups(b, c.Groups), c.Leased)
}

// Decode reads what Append wrote.
func (c *Cancellation) Decode(b []byte) error {
	d := decode.New(b)
	d.Version(Version1)
	flags := d.Byte()
	*c = Cancellation{Cancelled: flags == 1, Dropped: flags == 2, Seq: Seq(d.Uvarint()), AtMs: int64(d.Uvarint()), ErasedAt: d.Uvarint(), LastGroup: GroupID(d.Uvarint())}
	c.Groups = readList[GroupID](&d, d.Uvarint())
	c.Leased = readList[GroupID](&d, d.Uvarint())
	return d.Err()
}

// Covers reports whether the packet counts as cancelled in a group. It returns false if the group had already
// settled the packet.
func (c *Cancellation) Covers(id GroupID) bool {
	return (c.Cancelled || c.Dropped) && (id > c.LastGroup || slices.Contains(c.Groups, id))
}
