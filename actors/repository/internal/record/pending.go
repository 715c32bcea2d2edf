package record

import (
	"encoding/binary"
	"slices"

	"github.com/waystation/waystation/internal/decode"
)

// Due is the place of a timer or a SendQueue in its index by time. Index and Number identify the command that has set it.
type Due struct {
	AtMs   int64
	Index  uint64
	Number uint32
}

// Append appends the encoding to b.
func (x Due) Append(b []byte) []byte {
	return AppendUvarints(b, uint64(x.AtMs), x.Index, uint64(x.Number))
}

// ReadDue reads what Due.Append wrote.
func ReadDue(d *decode.Decoder) Due { return Due{int64(d.Uvarint()), d.Uvarint(), uint32(d.Uvarint())} }

// SplitPending decodes a key of Keys.Pending.
func SplitPending(key []byte) (atMs int64, repo, name []byte, ok bool) {
	const repoAt = 3 + 8 + 8 + 4
	if len(key) < repoAt {
		return 0, nil, nil, false
	}
	repo, name, ok = SplitRepo(key[repoAt:])
	return int64(binary.BigEndian.Uint64(key[3:])), repo, name, ok
}

// Timer is a packet that enters its repository at a later time. A named timer keeps its record after that, without the payload,
// for as long as its packet waits.
type Timer struct {
	Due
	Fired Seq // the packet's sequence, or 0 while the timer is pending
	// Earlier lists the packets of this name's earlier timers that a group may still cancel. It requires feature.EarlierFirings.
	Earlier []Seq

	Priority           Priority
	RawCRC, ContentCRC uint32
	TTLMs              uint64
	ID, Payload        []byte
}

// Packets returns Earlier, and the timer's own packet if it has fired.
func (t *Timer) Packets() []Seq {
	if t.Fired == 0 {
		return t.Earlier
	}
	return append(slices.Clip(t.Earlier), t.Fired)
}

// Append appends the encoding to b.
func (t *Timer) Append(b []byte) []byte {
	if b = AppendUvarints(t.Due.Append(append(b, Version1)), t.Fired); t.Fired == 0 {
		b = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(append(b, byte(t.Priority)), t.RawCRC), t.ContentCRC)
		b = AppendBytes(AppendBytes(AppendUvarints(b, t.TTLMs), t.ID), t.Payload)
	}
	return AppendUvarints(b, t.Earlier...)
}

// Decode reads what Append wrote. t refers to b.
func (t *Timer) Decode(b []byte) error {
	d := decode.New(b)
	d.Version(Version1)
	if *t = (Timer{Due: ReadDue(&d), Fired: Seq(d.Uvarint())}); t.Fired == 0 {
		t.Priority, t.RawCRC, t.ContentCRC = Priority(d.Byte()), d.Little32(), d.Little32()
		t.TTLMs, t.ID, t.Payload = d.Uvarint(), d.Bytes(), d.Bytes()
	}
	for d.More() {
		t.Earlier = append(t.Earlier, Seq(d.Uvarint()))
	}
	if t.Priority >= Priorities {
		d.Fail()
	}
	return d.Err()
}

// SendQueue describes the packets that wait at one repository for another. They have the numbers in [First, Next). The record exists only
// while a packet waits.
type SendQueue struct {
	Due         // when the leader tries next
	First, Next uint64
	// The packet with the number Base+n is published at the position n of the epoch.
	Epoch, Base uint64
	// NewEpochAt, unless 0, is the first packet that was added after a restore. The target may know later positions of the old epoch.
	NewEpochAt uint64

	SinceMs int64  // when the queue was created, or last lost a packet
	Tries   uint64 // refusals since then
	Refusal string // the last of them
	Window  uint64 // how many packets the next try takes
}

// Append appends the encoding to b.
func (q *SendQueue) Append(b []byte) []byte {
	b = AppendUvarints(q.Due.Append(append(b, Version1)), q.First, q.Next, q.Epoch, q.Base, q.NewEpochAt, uint64(q.SinceMs), q.Tries)
	return AppendUvarints(AppendBytes(b, q.Refusal), q.Window)
}

// Decode reads what Append wrote.
func (q *SendQueue) Decode(b []byte) error {
	d := decode.New(b)
	d.Version(Version1)
	*q = SendQueue{ReadDue(&d), d.Uvarint(), d.Uvarint(), d.Uvarint(), d.Uvarint(), d.Uvarint(), int64(d.Uvarint()), d.Uvarint(), string(d.Bytes()), d.Uvarint()}
	if q.Window == 0 || q.Base >= q.First || q.First >= q.Next {
		d.Fail()
	}
	return d.Err()
}

// SendTotals counts the packets in all SendQueues of one source, and their HeldBytes. TableTimerTotals counts pending timers in the same way.
type SendTotals struct{ Packets, Bytes uint64 }

// Append appends the encoding to b.
func (t *SendTotals) Append(b []byte) []byte {
	return AppendUvarints(append(b, Version1), t.Packets, t.Bytes)
}

// Decode reads what Append wrote.
func (t *SendTotals) Decode(b []byte) error {
	d := decode.New(b)
	d.Version(Version1)
	*t = SendTotals{d.Uvarint(), d.Uvarint()}
	return d.Err()
}
