package record

import (
	"encoding/binary"

	"github.com/waystation/waystation/internal/decode"
)

// Finished is the one record of an unordered or ForgetIdle repository whose packets are settled. It replaces the
// repository's record and its lanes, and holds their encodings.
type Finished struct {
	Repo  []byte
	Lanes []FinishedLane // sorted by group
}

// FinishedLane is one encoded Lane of a Finished record.
type FinishedLane struct {
	Group GroupID
	Lane  []byte
}

// Append appends the encoding to b.
func (x *Finished) Append(b []byte) []byte {
	b = AppendBytes(append(b, Version1), x.Repo)
	for _, l := range x.Lanes {
		b = AppendBytes(binary.AppendUvarint(b, uint64(l.Group)), l.Lane)
	}
	return b
}

// Decode reads what Append wrote. x refers to b.
func (x *Finished) Decode(b []byte) error {
	d := decode.New(b)
	d.Version(Version1)
	x.Repo, x.Lanes = d.Bytes(), x.Lanes[:0]
	for d.More() {
		x.Lanes = append(x.Lanes, FinishedLane{GroupID(d.Uvarint()), d.Bytes()})
	}
	return d.Err()
}

// IdleNames covers the plain names of all ForgetIdle repositories that a namespace has ever had, by their longest common prefix.
// A forgotten repository leaves no other trace.
type IdleNames struct {
	Any    bool
	Prefix string
}

// Covers reports whether a ForgetIdle repository may have had this name.
func (x *IdleNames) Covers(plain []byte) bool {
	return x.Any && len(plain) >= len(x.Prefix) && string(plain[:len(x.Prefix)]) == x.Prefix
}

// Add makes x cover a name.
func (x *IdleNames) Add(plain []byte) {
	if !x.Any {
		*x = IdleNames{Any: true, Prefix: string(plain)}
	}
	for !x.Covers(plain) {
		x.Prefix = x.Prefix[:len(x.Prefix)-1]
	}
}
