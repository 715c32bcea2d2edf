package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"slices"

	"github.com/klauspost/compress/s2"
)

// A packed packet is a CodePacket whose content is compressed. Unpacking restores the same bytes.
//
//	offset  size  field
//	     0     1  0, which starts no protobuf message
//	     1     4  offset in the other fields at which the content's field belongs, little endian
//	     5     4  n, little endian
//	     9     n  the content as an S2 block, which starts with the content's length
//	   9+n        the other fields, unchanged
//
// With this layout, the other fields can be read, and new fields appended, without decompressing the content.
const packedHeader = 9

const contentKey = 2<<3 | bytes

const (
	// minPackedContent is the minimum size at which content is compressed. Shorter source code has too little repetition to shrink.
	minPackedContent = 512
	// Packing must save at least 1/minSavedDivisor of the content. A smaller saving is not worth the time to decompress.
	minSavedDivisor = 8
)

// ErrPacked means that a packed packet is malformed, or does not expand to the size that it states.
var ErrPacked = errors.New("packed packet is malformed")

// IsPacked reports whether b is a packed packet. It is false for every valid CodePacket.
func IsPacked(b []byte) bool { return len(b) > 0 && b[0] == 0 }

// MayPack reports whether content is large enough to be packed, and does not look random. It reads
// 64 bytes at most.
func MayPack(content []byte) bool {
	if len(content) < minPackedContent {
		return false
	}
	// A sample of 64 random bytes has about 57 different values, while 64 bytes of text have about 25.
	const sampleBytes, maxValues = 32, 48
	var seen [4]uint64
	for _, at := range [...]int{len(content) / 3, len(content) / 3 * 2} {
		for _, c := range content[at : at+sampleBytes] {
			seen[c>>6] |= 1 << (c & 63)
		}
	}
	return bits.OnesCount64(seen[0])+bits.OnesCount64(seen[1])+bits.OnesCount64(seen[2])+bits.OnesCount64(seen[3]) <= maxValues
}

// Pack appends the packed form of an encoded CodePacket to dst. If packing saves too little, it appends nothing and
// returns false. Call MayPack first, because it is much cheaper.
func Pack(dst, packet []byte) ([]byte, bool) {
	from, to, content := findContent(packet)
	room := s2.MaxEncodedLen(len(content))
	if to-from != sizeLen(len(content)) || room < 0 { // Unpack cannot restore a key or length that was encoded with extra bytes
		return dst, false
	}
	block := len(dst) + packedHeader
	dst = slices.Grow(dst, packedHeader+room)
	n := len(s2.Encode(dst[block:block+room], content))
	if packedHeader+n > len(content)-len(content)/minSavedDivisor {
		return dst, false
	}
	dst = binary.LittleEndian.AppendUint32(append(dst, 0), uint32(from))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(n))
	return append(append(dst[:block+n], packet[:from]...), packet[to:]...), true
}

// findContent returns the content of a CodePacket, and the byte range of that field. If the field is repeated, it uses
// the last occurrence, as Parse does.
func findContent(packet []byte) (from, to int, content []byte) {
	for s, at := scan(packet), 0; s.next(); at = len(packet) - len(s.rest) {
		if s.key == contentKey {
			from, to, content = at, len(packet)-len(s.rest), s.bytes
		}
	}
	return from, to, content
}

// PackedView holds the parts of a packed packet. Its slices alias the packet.
type PackedView struct {
	// Fields is the CodePacket without its content.
	Fields []byte
	// ContentSize is the declared size of the decompressed content. Check it before calling Unpack, which allocates this many bytes.
	ContentSize int

	block     []byte
	contentAt int // the offset in Fields at which the content field belongs
}

// ParsePacked splits a packed packet without decoding it. The error is ErrPacked.
func ParsePacked(b []byte) (PackedView, error) {
	if len(b) < packedHeader || !IsPacked(b) {
		return PackedView{}, ErrPacked
	}
	at, n, rest := binary.LittleEndian.Uint32(b[1:]), binary.LittleEndian.Uint32(b[5:]), b[packedHeader:]
	if uint64(at)+uint64(n) > uint64(len(rest)) {
		return PackedView{}, ErrPacked
	}
	size, err := s2.DecodedLen(rest[:n])
	if err != nil {
		return PackedView{}, ErrPacked
	}
	return PackedView{Fields: rest[n:], ContentSize: size, block: rest[:n], contentAt: int(at)}, nil
}

// Size returns the length of the unpacked CodePacket.
func (v *PackedView) Size() int { return len(v.Fields) + sizeLen(v.ContentSize) }

// Unpack appends the CodePacket to dst, which must not overlap the packed packet. It never appends
// more than Size bytes. The error wraps ErrPacked.
func (v *PackedView) Unpack(dst []byte) ([]byte, error) {
	b := append(slices.Grow(dst, v.Size()), v.Fields[:v.contentAt]...)
	b = appendLen(b, byte(contentKey), v.ContentSize)
	if _, err := s2.Decode(b[len(b):len(b):len(b)+v.ContentSize], v.block); err != nil {
		return dst, fmt.Errorf("%w: its content does not expand to %d bytes", ErrPacked, v.ContentSize)
	}
	return append(b[:len(b)+v.ContentSize], v.Fields[v.contentAt:]...), nil
}

// Unpack appends the CodePacket in b to dst. A packed packet is decompressed, with no limit on the size that it declares.
// The error wraps ErrPacked.
func Unpack(dst, b []byte) ([]byte, error) {
	if !IsPacked(b) {
		return append(dst, b...), nil
	}
	v, err := ParsePacked(b)
	if err != nil {
		return dst, err
	}
	return v.Unpack(dst)
}
