package record

import (
	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/enum"
)

// Output describes the live output of a packet's latest attempt in one group. The bytes are stored in pages of
// OutputPageBytes, so that many small writes do not become many records.
type Output struct {
	Run       Token // the lease token of the attempt that wrote the output
	Attempt   uint32
	Size      uint64
	Truncated bool
	TTLMs     uint64
	UntilMs   int64 // the output is kept at least until this log time
	ID        IDHash
}

// OutputPageBytes is the size of every page but the last.
const OutputPageBytes = 2 << 10

// Pages returns the number of stored pages.
func (x *Output) Pages() uint32 { return uint32((x.Size + OutputPageBytes - 1) / OutputPageBytes) }

// Append appends the encoding to b.
func (x *Output) Append(b []byte) []byte {
	b = AppendUvarints(append(b, Version1), uint64(x.Run), uint64(x.Attempt), x.Size, uint64(enum.Bit[int](x.Truncated)), x.TTLMs, uint64(x.UntilMs))
	if x.ID != 0 {
		b = AppendUvarints(b, uint64(x.ID))
	}
	return b
}

// MaxOutputBytes limits the output of one attempt.
const MaxOutputBytes = 1 << 20

// Decode reads what Append wrote.
func (x *Output) Decode(b []byte) error {
	d := decode.New(b)
	d.Version(Version1)
	if *x = (Output{Token(d.Uvarint()), uint32(d.Uvarint()), d.Uvarint(), d.Uvarint() != 0, d.Uvarint(), int64(d.Uvarint()), 0}); x.Size > MaxOutputBytes {
		d.Fail()
	}
	if d.More() {
		x.ID = IDHash(d.Uvarint())
	}
	return d.Err()
}
