package record

import (
	"github.com/waystation/waystation/internal/decode"
)

// Handlers holds the settings about what a group's handlers may store and publish.
type Handlers struct {
	Stateful   bool   // cannot change
	StateTTLMs uint64 // 0: idle state is kept
	MaxDepth   uint64 // 0: no limit
}

// handlersSection tags Handlers in a group's settings. The number is stored.
const handlersSection = 33

func (h *Handlers) appendHandlers(b []byte) []byte {
	switch {
	case *h == Handlers{}:
		return b
	case h.Stateful:
		return AppendUvarints(append(b, handlersSection, 1), h.StateTTLMs, h.MaxDepth)
	}
	return AppendUvarints(append(b, handlersSection, 0), h.StateTTLMs, h.MaxDepth)
}

func (h *Handlers) decodeHandlers(d *decode.Decoder) {
	if d.Tag(handlersSection) {
		*h = Handlers{d.Byte() != 0, d.Uvarint(), d.Uvarint()}
	}
}

// Value is a repository's state in one group, or a packet's checkpoint.
type Value struct {
	Created uint64 // the index of the entry that stored the first version; an expiry check repeats it
	SetMs   int64
	Data    []byte // never empty
}

// Append appends the encoding to b.
func (v *Value) Append(b []byte) []byte {
	return append(AppendUvarints(append(b, Version1), v.Created, uint64(v.SetMs)), v.Data...)
}

// Decode reads what Append wrote. v.Data refers to b.
func (v *Value) Decode(b []byte) error {
	d := decode.New(b)
	d.Version(Version1)
	if *v = (Value{Created: d.Uvarint(), SetMs: int64(d.Uvarint())}); d.Err() == nil {
		v.Data = d.Rest()
	}
	return d.Err()
}

// Checkpoints lists the packets of a lane that have a checkpoint. It is immutable.
type Checkpoints struct{ Seqs []Seq }

// HeldBytes returns what a record of TableValue, TableTimer or TableSend adds to DiskUsage.Held. A nil value is no record.
func HeldBytes(key, value []byte) uint64 {
	if value == nil {
		return 0
	}
	return uint64(len(key) + len(value))
}
