// Package decode reads the fields of a binary record in order, in place and without allocating.
// It is used for the state database, the meta group, gossip messages and staged snapshots.
package decode

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// ErrShort is reported after a read beyond the end of the record, and after a call of [Decoder.Fail].
var ErrShort = errors.New("unexpected end of data")

// Decoder reads one record. After the first error every read returns zero, so callers check Err
// once, at the end. Returned slices alias the record.
type Decoder struct {
	b   []byte
	off int
	err error
}

// New returns a Decoder that reads b from its first byte.
func New(b []byte) Decoder { return Decoder{b: b} }

// Err returns the first error.
func (d *Decoder) Err() error { return d.err }

// Fail marks the record as invalid, and skips the rest of it.
func (d *Decoder) Fail() {
	if d.err == nil {
		d.err = ErrShort
	}
	d.off = len(d.b)
}

// More reports whether unread bytes remain. It is false after an error.
func (d *Decoder) More() bool { return d.off < len(d.b) }

// Offset returns the number of bytes that were read or skipped.
func (d *Decoder) Offset() int { return d.off }

// Rest returns the unread bytes, and does not consume them.
func (d *Decoder) Rest() []byte { return d.b[d.off:] }

// Byte reads one byte.
func (d *Decoder) Byte() byte {
	if d.off >= len(d.b) {
		d.Fail()
		return 0
	}
	v := d.b[d.off]
	d.off++
	return v
}

// Version reads one byte, and fails unless it equals the given version.
func (d *Decoder) Version(known byte) {
	if !d.Tag(known) {
		d.failVersion()
	}
}

func (d *Decoder) failVersion() {
	if d.More() {
		d.err = fmt.Errorf("unknown version %d", d.Byte())
	}
	d.Fail()
}

// Tag consumes the next byte if it equals tag, and reports whether it did. It never fails.
func (d *Decoder) Tag(tag byte) bool {
	if d.off < len(d.b) && d.b[d.off] == tag {
		d.off++
		return true
	}
	return false
}

// Uvarint reads an unsigned integer in the format of binary.AppendUvarint.
func (d *Decoder) Uvarint() uint64 {
	if d.off < len(d.b) && d.b[d.off] < 0x80 { // fast path: most values take one byte
		v := d.b[d.off]
		d.off++
		return uint64(v)
	}
	v, n := binary.Uvarint(d.b[d.off:])
	if n <= 0 {
		d.Fail()
		return 0
	}
	d.off += n
	return v
}

// UvarintUpTo reads an unsigned varint, and fails if the value exceeds the limit.
func (d *Decoder) UvarintUpTo(limit uint64) uint64 {
	v := d.Uvarint()
	if v > limit {
		d.Fail()
		return 0
	}
	return v
}

// Varint reads a signed integer in the format of binary.AppendVarint.
func (d *Decoder) Varint() int64 {
	v, n := binary.Varint(d.b[d.off:])
	if n <= 0 {
		d.Fail()
		return 0
	}
	d.off += n
	return v
}

// Take reads n bytes. It returns nil if fewer remain.
func (d *Decoder) Take(n uint64) []byte {
	if uint64(len(d.b)-d.off) < n {
		d.Fail()
		return nil
	}
	v := d.b[d.off : d.off+int(n) : d.off+int(n)]
	d.off += int(n)
	return v
}

// Bytes reads a byte string with a uvarint length prefix.
func (d *Decoder) Bytes() []byte { return d.Take(d.Uvarint()) }

// Little32 reads four bytes, little endian.
func (d *Decoder) Little32() uint32 {
	if len(d.b)-d.off < 4 {
		d.Fail()
		return 0
	}
	v := binary.LittleEndian.Uint32(d.b[d.off:])
	d.off += 4
	return v
}

// Uint16 reads two bytes, big endian.
func (d *Decoder) Uint16() uint16 { return uint16(d.bigEndian(2)) }

// Uint32 reads four bytes, big endian.
func (d *Decoder) Uint32() uint32 { return uint32(d.bigEndian(4)) }

// Uint64 reads eight bytes, big endian.
func (d *Decoder) Uint64() uint64 { return d.bigEndian(8) }

func (d *Decoder) bigEndian(size uint64) (v uint64) {
	for _, b := range d.Take(size) {
		v = v<<8 | uint64(b)
	}
	return v
}
