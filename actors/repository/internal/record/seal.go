package record

import (
	"encoding/binary"

	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/storage"
)

// Seal is the position of the entry that has ended a partition. The zero value means that there is none.
type Seal storage.LogPosition

// Append appends the encoding to b.
func (s *Seal) Append(b []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, s.Index), s.Term)
}

// Decode reads what Append wrote.
func (s *Seal) Decode(b []byte) error {
	d := decode.New(b)
	s.Index, s.Term = d.Uint64(), d.Uint64()
	return d.Err()
}
