package record

import "encoding/binary"

// MinSharedBytes is the size from which a payload may have a SharedSpill. Smaller ones are cheap to copy, and looking for their records
// would slow down the settling of a backlog.
const MinSharedBytes = 32 << 10

// SharedSpill replaces the bytes in a SpillSingle record, if the run's spill record holds only this payload. So a large packet
// becomes a dead letter without a copy, which a full disk has no room for.
type SharedSpill struct {
	Base      uint32 // of the run's record
	RunIsGone bool   // the run's record must be deleted with this one
}

const sharedSpillBytes = 5

// Append appends the encoding to b.
func (x SharedSpill) Append(b []byte) []byte {
	if b = AppendU32(b, x.Base); x.RunIsGone {
		return append(b, 1)
	}
	return append(b, 0)
}

// SharedSpillIn decodes the SpillSingle record of a payload of that length. ok is false if the record holds the payload itself.
func SharedSpillIn(record []byte, length uint32) (x SharedSpill, ok bool) {
	if length < MinSharedBytes || len(record) != sharedSpillBytes {
		return x, false
	}
	return SharedSpill{binary.BigEndian.Uint32(record), record[4] != 0}, true
}

// HoldsOnly reports whether a spill record that contains a payload has no other bytes.
func HoldsOnly(record []byte, ref Ref) bool { return len(record) == 4+int(ref.Length) }
