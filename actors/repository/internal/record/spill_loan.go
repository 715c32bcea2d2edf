package record

import "encoding/binary"

// MinLoanBytes is the size from which a payload may have a SpillLoan. Smaller ones are cheap to copy, and looking for their loans
// would slow down the settling of a backlog.
const MinLoanBytes = 32 << 10

// SpillLoan replaces the bytes in a SpillSingle record, if the run's spill record holds only this payload. So a large packet
// becomes a dead letter without a copy, which a full disk has no room for.
type SpillLoan struct {
	Base      uint32 // of the run's record
	RunIsGone bool   // the run's record must be deleted with the loan
}

const spillLoanBytes = 5

// Append appends the encoding to b.
func (x SpillLoan) Append(b []byte) []byte {
	if b = AppendU32(b, x.Base); x.RunIsGone {
		return append(b, 1)
	}
	return append(b, 0)
}

// SpillLoanIn decodes the SpillSingle record of a payload of that length. ok is false if the record holds the payload itself.
func SpillLoanIn(record []byte, length uint32) (x SpillLoan, ok bool) {
	if length < MinLoanBytes || len(record) != spillLoanBytes {
		return x, false
	}
	return SpillLoan{binary.BigEndian.Uint32(record), record[4] != 0}, true
}

// HoldsOnly reports whether a spill record that contains a payload has no other bytes.
func HoldsOnly(record []byte, ref Ref) bool { return len(record) == 4+int(ref.Length) }
