package wire

import (
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// Each append function has a matching size function. A nested message starts with its length, and
// computing that first is cheaper than moving the bytes afterwards. A key is number<<3|type and
// must fit in one byte, so field numbers go up to 15.

func appendUint(b []byte, key byte, v uint64) []byte {
	if v == 0 {
		return b
	}
	return protowire.AppendVarint(append(b, key), v)
}

func sizeUint(v uint64) int {
	if v == 0 {
		return 0
	}
	return 1 + protowire.SizeVarint(v)
}

// appendWideUint appends an unsigned integer field whose number is above 15. The tag of such a field takes two bytes.
func appendWideUint(b []byte, key, v uint64) []byte {
	if v == 0 {
		return b
	}
	return protowire.AppendVarint(protowire.AppendVarint(b, key), v)
}

func sizeWideUint(v uint64) int {
	if v == 0 {
		return 0
	}
	return 2 + protowire.SizeVarint(v)
}

func appendWideBytes(b []byte, key uint64, v string) []byte {
	if v == "" {
		return b
	}
	return protowire.AppendString(protowire.AppendVarint(b, key), v)
}

func sizeWideBytes(v string) int {
	if v == "" {
		return 0
	}
	return 2 + protowire.SizeBytes(len(v))
}

func appendBool(b []byte, key byte, v bool) []byte {
	if !v {
		return b
	}
	return append(b, key, 1)
}

func sizeBool(v bool) int {
	if !v {
		return 0
	}
	return 2
}

// appendBytes omits an empty field.
func appendBytes[T string | []byte](b []byte, key byte, v T) []byte {
	if len(v) == 0 {
		return b
	}
	b = appendLen(b, key, len(v))
	return append(b, v...)
}

func sizeBytes(n int) int {
	if n == 0 {
		return 0
	}
	return sizeLen(n)
}

// appendLen appends the key and length of a field of n bytes, even if n is 0.
func appendLen(b []byte, key byte, n int) []byte {
	return protowire.AppendVarint(append(b, key), uint64(n))
}

// sizeLen is the size of a field of n bytes with its key and length.
func sizeLen(n int) int {
	return 1 + protowire.SizeVarint(uint64(n)) + n
}

func appendFixed32(b []byte, key byte, v uint32) []byte {
	return protowire.AppendFixed32(append(b, key), v)
}

const sizeFixed32 = 1 + 4

// appendTime appends a Timestamp or Duration; nanos must be within ±999,999,999.
func appendTime(b []byte, key byte, t protoTime) []byte {
	if t == (protoTime{}) {
		return b
	}
	return t.appendFields(appendLen(b, key, t.size()))
}

func appendWideDuration(b []byte, key uint64, d time.Duration) []byte {
	if d == 0 {
		return b
	}
	t := protoDuration(d)
	return t.appendFields(protowire.AppendVarint(protowire.AppendVarint(b, key), uint64(t.size())))
}

func sizeWideDuration(d time.Duration) int {
	if d == 0 {
		return 0
	}
	return 1 + sizeTime(protoDuration(d))
}

func (t protoTime) appendFields(b []byte) []byte {
	b = appendUint(b, 1<<3|byte(varint), uint64(t.seconds))
	return appendUint(b, 2<<3|byte(varint), uint64(int64(t.nanos)))
}

func (t protoTime) size() int {
	return sizeUint(uint64(t.seconds)) + sizeUint(uint64(int64(t.nanos)))
}

func sizeTime(t protoTime) int {
	if t == (protoTime{}) {
		return 0
	}
	return sizeLen(t.size())
}

// protoTimestamp converts Unix milliseconds to a Timestamp. Its nanos are never negative, even
// before 1970.
func protoTimestamp(ms int64) protoTime {
	s, rest := ms/1000, ms%1000
	if rest < 0 {
		s, rest = s-1, rest+1000
	}
	return protoTime{seconds: s, nanos: int32(rest) * 1e6}
}
