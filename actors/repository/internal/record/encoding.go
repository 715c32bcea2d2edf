package record

import (
	"encoding/binary"
	"fmt"

	"github.com/waystation/waystation/internal/decode"
)

// Version1 is the version of every command, and the first byte of most records.
const Version1 = 1

// Times are milliseconds.
const (
	Second = 1000
	Minute = 60 * Second
	Hour   = 60 * Minute
	Day    = 24 * Hour
)

// AppendBytes appends v with a length prefix.
func AppendBytes[T ~[]byte | ~string](b []byte, v T) []byte {
	b = binary.AppendUvarint(b, uint64(len(v)))
	return append(b, v...)
}

// AppendUvarints appends each number as a uvarint.
func AppendUvarints[T ~uint32 | ~uint64](b []byte, list ...T) []byte {
	for _, v := range list {
		b = binary.AppendUvarint(b, uint64(v))
	}
	return b
}

// readUvarints reads one uvarint into each element of the list.
func readUvarints[T ~uint64](d *decode.Decoder, list []T) {
	for i := range list {
		list[i] = T(d.Uvarint())
	}
}

// appendGroups appends a list of groups with a length prefix.
func appendGroups(b []byte, list []GroupID) []byte {
	return AppendUvarints(binary.AppendUvarint(b, uint64(len(list))), list...)
}

// readList reads n uvarints. It stops at the first error, because n may be damaged.
func readList[T ~uint32 | ~uint64](d *decode.Decoder, n uint64) (list []T) {
	for ; n > 0 && d.Err() == nil; n-- {
		list = append(list, T(d.Uvarint()))
	}
	return list
}

// AppendU32 appends v in big-endian order, which is the byte order of all keys.
func AppendU32(b []byte, v uint32) []byte { return binary.BigEndian.AppendUint32(b, v) }

// AppendU64 appends v in big-endian order.
func AppendU64(b []byte, v uint64) []byte { return binary.BigEndian.AppendUint64(b, v) }

// DecodeIndex decodes the stored applied index or spilled index.
func DecodeIndex(v []byte) (uint64, error) {
	if len(v) != 8 {
		return 0, fmt.Errorf("index has %d bytes, expected 8", len(v))
	}
	return binary.BigEndian.Uint64(v), nil
}
