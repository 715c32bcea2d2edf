package record

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/waystation/waystation/internal/decode"
	"github.com/waystation/waystation/internal/protocol/namespace"
)

// KeyEra is a stretch of a partition's log. The first begins when the partition reaches feature.KeyScopes, and each restore begins another.
type KeyEra struct {
	After uint64 // the index before its first entry
	Salt  uint64
}

// KeyEras lists the eras, oldest first. It is immutable.
type KeyEras []KeyEra

// Covers reports whether an entry lies in one of the eras.
func (x KeyEras) Covers(index uint64) bool { return len(x) > 0 && index > x[0].After }

// Scope returns the number that distinguishes a packet's key from those of other namespaces and clusters. The index is that of the
// packet's payload, which no redrive, split or restore changes. The result is 0 before the first era, and is exact in JavaScript.
func (x KeyEras) Scope(hashSeed uint64, ns namespace.ID, index uint64) uint64 {
	for i := len(x) - 1; i >= 0; i-- {
		if index > x[i].After {
			var b [20]byte
			binary.BigEndian.PutUint64(b[:], hashSeed)
			binary.BigEndian.PutUint64(b[8:], x[i].Salt)
			binary.BigEndian.PutUint32(b[16:], uint32(ns))
			return max(xxhash.Sum64(b[:])>>11, 1)
		}
	}
	return 0
}

// Append appends the encoding to b. The encodings of two lists can be joined.
func (x KeyEras) Append(b []byte) []byte {
	for _, era := range x {
		b = AppendUvarints(b, era.After, era.Salt)
	}
	return b
}

// Decode reads what Append wrote.
func (x *KeyEras) Decode(b []byte) error {
	d := decode.New(b)
	for *x = nil; d.More(); {
		*x = append(*x, KeyEra{d.Uvarint(), d.Uvarint()})
	}
	return d.Err()
}
